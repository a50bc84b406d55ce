/** The event stream, and the in-process cache that depends on it. */

import { deepEqual, equal, ok, rejects } from 'node:assert/strict';
import { silence } from '../src/events.js';
import type { Key, LocalCacheOptions } from '../src/index.js';
import { clusterTest, type Fixture, gate, URL, until } from './harness.js';

/** A client with an in-process cache, which tells whether a read has left the process. */
function observed(fixture: Fixture, localCache: LocalCacheOptions = {}, urls = URL) {
  let reads = 0;
  const [held, resumed] = [gate(), gate()];
  const hook = async ({ url }: Response) => {
    if (url.includes('/get/')) reads++;
    if (!url.includes('/get/slow')) return;
    held.open();
    await resumed.opened;
  };
  const client = fixture.connect({ urls, hook, localCache, retries: 0, timeout: urls === URL ? 30 : 3 });
  const isLocal = async (key: Key) => {
    const before = reads;
    return client.get(key).then(
      () => reads === before,
      () => false,
    );
  };
  return { client, held, resumed, isLocal, warm: (key: Key) => until(() => isLocal(key)) };
}

clusterTest('events report changes until they are aborted', async ({ cache }) => {
  const controller = new AbortController();
  const events = cache.events({ pattern: 'user:*', kinds: ['set', 'clear'], signal: controller.signal });
  deepEqual((await events.next()).value, { kind: 'ready' });
  await cache.set('other', 1);
  for (const key of ['user:\u2028ü', Uint8Array.of(...new TextEncoder().encode('user:\n'), 255)]) {
    const version = await cache.set(key, 1);
    deepEqual((await events.next()).value, { kind: 'set', key, version });
    await cache.delete(key);
  }
  await cache.clear();
  deepEqual((await events.next()).value, { kind: 'clear' });
  const last = events.next();
  controller.abort();
  ok((await last).done);
});

clusterTest('events are refused for a wrong API key', async (fixture) => {
  await rejects(fixture.connect({ apiKey: 'wrong' }).events().next(), { status: 401 });
});

clusterTest('events resume at another router', async (fixture) => {
  const routers = await Promise.all([fixture.router(), fixture.router()]);
  const requests: { url: string; headers: Headers }[] = [];
  const hook = ({ url }: Response, init?: RequestInit) => requests.push({ url, headers: new Headers(init?.headers) });
  const events = fixture.connect({ urls: routers.map(({ url }) => url), hook }).events();
  const next = async () => (await events.next()).value;
  equal((await next()).kind, 'ready');
  await routers.find(({ url }) => requests[0].url.startsWith(url))?.kill();
  await fixture.cache.set('missed', 1);
  const event = await next();
  ok(event.key === 'missed' || (event.kind === 'reset' && (await next()).kind === 'ready'));
  await fixture.cache.set('later', 1);
  for await (const event of events) if ('key' in event && event.key === 'later') break;
  ok(requests[1].headers.has('Last-Event-ID'));
});

clusterTest('the local cache follows other clients', async (fixture) => {
  const { cache } = fixture;
  const { client, isLocal } = observed(fixture);
  for (const key of ['k', Uint8Array.of(255, 10)]) {
    for (const change of [
      () => cache.set(key, null),
      () => cache.delete(key),
      () => cache.invalidate({ tags: ['t'] }),
      () => cache.clear(),
    ]) {
      await cache.set(key, [1], { tags: ['t'] });
      await until(async () => (await client.get(key)) && isLocal(key));
      (await client.get<unknown[]>(key))?.push('changed by the caller');
      deepEqual(await client.getOrLoad(key, () => [], { ttl: 60 }), [1]);
      await change();
      await until(async () => !(await client.get(key)));
    }
  }
});

clusterTest('the local cache shows own writes at once', async (fixture) => {
  let reads = 0;
  const own = fixture.connect({
    localCache: {},
    // The events of these writes must not help.
    fetch: (url, init) => {
      if (`${url}`.includes('/get/')) reads++;
      return fetch(`${url}`.replace(/events$/, 'events?kinds=evict'), init);
    },
  });
  for (const [write, value] of [
    [() => own.set('k', 2), 2],
    [() => own.incr('k'), 2],
    [() => own.setMany([['k', 2]]), 2],
    [() => own.transact([{ op: 'incr', key: 'k' }]), 2],
    [() => own.delete('k'), undefined],
    [() => own.deleteMany(['k']), undefined],
    [() => own.invalidate({ pattern: 'k' }), undefined],
  ] as const) {
    await own.set('k', 1);
    await until(async () => reads === (await own.get('k').then(() => reads)));
    await write();
    equal(await own.get('k'), value);
  }
});

clusterTest('a response that an invalidation has overtaken is not kept', async (fixture) => {
  const { cache } = fixture;
  await cache.setMany(Object.entries({ slow: 'old', marker: 'old' }));
  const { client, held, resumed, warm } = observed(fixture);
  await warm('marker');
  const read = client.get('slow');
  await held.opened;
  await cache.set('slow', 'new');
  // Once the later change of the marker has arrived, this one almost certainly has too.
  await cache.set('marker', 'new');
  await until(async () => (await client.get('marker')) === 'new');
  resumed.open();
  equal(await read, 'old');
  await until(async () => (await client.get('slow')) === 'new');
});

clusterTest('the local cache is bounded', async (fixture) => {
  const values = { '[a]': 1, '[b]': 1, '[c]': 1, '[large]': 'x'.repeat(5000), '[half]': 'x'.repeat(3750), other: 1 };
  await fixture.cache.setMany(Object.entries(values));
  const { client, isLocal, warm } = observed(fixture, { maxItems: 2, maxBytes: 8000, prefix: '[' });
  for (const key of ['[a]', '[b]', '[a]', '[c]']) await warm(key);
  deepEqual([await isLocal('[a]'), await isLocal('[c]'), await isLocal('[b]')], [true, true, false]);
  for (const key of ['[large]', '[large]', 'other', 'other']) ok(!(await isLocal(key)));
  await warm('[half]');
  ok(!(await isLocal('[b]')));
  await fixture.cache.set('[b]', 2);
  await until(async () => (await client.get('[b]')) === 2);
});

clusterTest('local items end with their TTL or age', async (fixture) => {
  await fixture.cache.set('k', 1);
  const { isLocal, warm } = observed(fixture, { maxAge: 0.5 });
  await warm('k');
  await until(async () => !(await isLocal('k')));
  // The remaining TTL is known only to the second.
  await fixture.cache.set('short', 1, { ttl: 1 });
  deepEqual([await isLocal('short'), await isLocal('short')], [false, false]);
});

for (const fault of ['SIGKILL', 'SIGSTOP']) {
  clusterTest(`the local cache is emptied when its router gets ${fault}`, async (fixture) => {
    const { seconds } = silence;
    fixture.cleanups.push(async () => void Object.assign(silence, { seconds }));
    if (fault === 'SIGSTOP') silence.seconds = 1;
    const router = await fixture.router();
    await fixture.cache.set('k', 'old');
    const { client, isLocal, warm } = observed(fixture, {}, router.url);
    await warm('k');
    router.signal(fault);
    await fixture.cache.set('k', 'new');
    await until(async () => !(await isLocal('k')));
    if (fault === 'SIGKILL') return;
    router.signal('SIGCONT');
    await warm('k');
    equal(await client.get('k'), 'new');
  });
}
