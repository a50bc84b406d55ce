/** Bytes that are stored and read as they are. */

import { deepEqual, equal, ok, rejects } from 'node:assert/strict';
import { createServer } from 'node:net';
import { PROGRESS } from '../src/http.js';
import { clusterTest, URL, until } from './harness.js';

const bytes = (text: string) => new TextEncoder().encode(text);

clusterTest('bytes come back with their type', async ({ cache }) => {
  const cases = [
    ['images/../logo?.png', Uint8Array.from({ length: 1_000_000 }, (_, at) => at), 'image/png'],
    ['empty', bytes(''), 'text/plain; charset=utf-8'],
    [Uint8Array.of(255, 10), bytes('\ufeff{not JSON'), 'application/json'],
    ['progress', bytes('a\nb'), PROGRESS],
  ] as const;
  for (const [key, content, contentType] of cases) {
    equal(await cache.getRaw(key), undefined);
    const version = await cache.setRaw(key, content, { contentType });
    deepEqual(await cache.getRaw(key), { content, contentType, version });
    ok(await cache.delete(key));
  }
});

clusterTest('a raw value is an ordinary item', async ({ cache }) => {
  const tags = ['a&b=c', 'ü +'];
  let version = await cache.setRaw('k', bytes('(text)').subarray(1, 5), { ttl: 0, tags });
  deepEqual(await cache.getItem('k'), { value: 'text', version, ttl: null, tags });
  equal(await cache.invalidate({ tags: ['ü +'] }), 1);
  const content = Uint8Array.of(255);
  version = await cache.set('k', content);
  deepEqual(await cache.getRaw('k'), { content, contentType: 'application/octet-stream', version });
});

clusterTest('conditions and limits hold', async ({ cache }) => {
  const first = await cache.setRaw('k', bytes('1'), { ifAbsent: true });
  await cache.setRaw('k', bytes('2'), { ifVersion: first });
  for (const condition of [{ ifAbsent: true }, { ifVersion: first }])
    await rejects(cache.setRaw('k', bytes('3'), condition), { name: 'ConflictError' });
  await rejects(cache.setRaw('k', new Uint8Array(1_100_000)), { message: /CACHE_MAX_VALUE_SIZE/ });
  await rejects(cache.setRaw('k', 3 as never), TypeError);
  for (const options of [{ contentType: 'a/b\nX: y' }, { type: 'a/b' }, { tags: ['\ud83d'] }])
    await rejects(cache.setRaw('k', bytes('3'), options), TypeError);
  equal(await cache.get('k'), '2');
  await cache.sadd('set', ['a']);
  await rejects(cache.getRaw('set'), { name: 'ConflictError', code: 'wrong_type' });
});

clusterTest('a raw value is in the namespace of its client', async (fixture) => {
  const key = fixture.namespace;
  for (const namespace of [undefined, '.', '..']) {
    const other = fixture.connect({ namespace });
    await other.setRaw(key, bytes('text'));
    deepEqual([await other.get(key), await fixture.cache.getRaw(key)], ['text', undefined]);
  }
});

clusterTest('raw calls follow the rules for retries', async (fixture) => {
  const dead = await fixture.router();
  await dead.kill();
  const lose: unknown[] = [];
  const hook = (_: Response, init?: RequestInit) => {
    if (init?.method === lose[0]) throw new Error(`The response to ${lose.shift()} is lost`);
  };
  const cache = fixture.connect({ urls: [dead.url, URL], hook });
  for (const text of ['0', '1']) await cache.setRaw('k', bytes(text));
  lose.push('PUT', 'GET');
  await rejects(cache.setRaw('k', bytes('2')), { name: 'UnavailableError', outcome: 'unknown' });
  deepEqual([(await cache.getRaw('k'))?.content, lose], [bytes('2'), []]);
});

clusterTest('the page of another server is neither a value nor a miss', async (fixture) => {
  for (const status of [200, 404]) {
    const cache = fixture.connect({ fetch: async () => new Response('<html>', { status }) });
    await rejects(cache.getRaw('k'), { code: 'http_error' });
  }
});

clusterTest('the in-process cache keeps raw values until they change', async (fixture) => {
  let reads = 0;
  const cache = fixture.connect({ localCache: {}, hook: ({ url }) => url.includes('/raw/') && reads++ });
  const isLocal = async (key: string, text: string, before = reads) =>
    `${(await cache.getRaw(key))?.content}` === `${bytes(text)}` && reads === before;
  const version = await fixture.cache.setRaw('k', bytes('a'), { contentType: 'text/csv', ttl: 0 });
  await until(() => isLocal('k', 'a'));
  (await cache.getRaw('k'))?.content.fill(0);
  const item = { content: bytes('a'), contentType: 'text/csv', version };
  deepEqual([await cache.getRaw('k'), await cache.get('k'), await cache.getRaw('k')], [item, 'a', item]);
  await fixture.cache.setRaw('k', bytes(''));
  await until(() => isLocal('k', ''));
  await cache.setRaw('k', bytes('own'));
  deepEqual((await cache.getRaw('k'))?.content, bytes('own'));
  await fixture.cache.setRaw('brief', bytes('1'), { ttl: 1 });
  for (let round = 0; round < 3; round++) ok(!(await isLocal('brief', '1')));
});

clusterTest('a body that stalls before its connection ends is not returned in part', async (fixture) => {
  const server = createServer((socket) =>
    socket.on('error', () => {}).write('HTTP/1.0 200 OK\r\nETag: "1-1"\r\n\r\nhalf'),
  );
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  fixture.cleanups.push(async () => server.close());
  const cache = fixture.connect({ urls: `http://127.0.0.1:${server.address().port}`, timeout: 0.5, retries: 0 });
  await rejects(cache.getRaw('k'), { code: 'unreachable' });
});
