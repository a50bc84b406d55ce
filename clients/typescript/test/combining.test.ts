/** Concurrent calls share requests, and each keeps its own result. */

import { deepEqual, equal, ok } from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Client, ClientOptions, RingholdError } from '../src/index.js';
import { API_KEY, clusterTest, type Fixture, fail, gate, URL, until } from './harness.js';

type Respond = (url: string) => Response | undefined | Promise<Response | undefined>;

/** Returns a client that combines reads, and counts its requests. `respond` may answer in place of the router. */
function observe(
  fixture: Fixture,
  { respond, ...options }: ClientOptions & { respond?: Respond; urls?: string[] } = {},
) {
  const urls: string[] = [];
  const count = (text: string) => urls.filter((url) => url.includes(text)).length;
  const send: typeof fetch = async (url, init) => {
    urls.push(`${url}`);
    return (await respond?.(`${url}`)) ?? fetch(url, init);
  };
  const cache = fixture.connect({ combine: 'reads', fetch: send, ...options });
  return { cache, count, counts: () => [count('get-batch'), count('/get/')] };
}

/** The type suits the errors, whose properties the tests look at. */
const reads = (cache: Client, ...keys: string[]) =>
  Promise.all(keys.map((key) => cache.get(key).catch((error) => error))) as Promise<RingholdError[]>;
const json = (body: object, init?: ResponseInit) => new Response(JSON.stringify(body), init);

clusterTest('each read gets its own value, error and count', async (fixture) => {
  await fixture.cache.setMany(Object.entries({ list: [1], bytes: new Uint8Array([255]), null: null }));
  const { cache, counts } = observe(fixture);
  const [refused, ...values] = await reads(cache, 'k'.repeat(300), 'list', 'list', 'bytes', 'null', 'missing');
  deepEqual(values, [[1], [1], new Uint8Array([255]), null, undefined]);
  ok(values[0] !== values[1]);
  const { hits, misses } = (await cache.stats()).rawStats;
  deepEqual([refused.status, counts(), hits, misses], [422, [1, 1], 4, 1]);
});

clusterTest('reads share a request by default, also from separate callbacks', async (fixture) => {
  await fixture.cache.set('k', 1);
  const limit = { RATE_LIMIT_PER_MINUTE: '1' };
  const { api_key: apiKey } = await fixture.api('POST', 'keys', { name: fixture.namespace, scopes: ['read'] });
  const cache = fixture.connect({ urls: await fixture.routerWith(limit), apiKey, retries: 0 });
  const later = () => new Promise((resolve) => setImmediate(() => resolve(cache.get('k'))));
  deepEqual(await Promise.all([later(), later(), later()]), [1, 1, 1]);
  equal((await reads(cache, 'k'))[0].status, 429);
});

clusterTest('a read goes alone without others, on request, and with a fetch of its own', async (fixture) => {
  for (const [combine, keys] of [
    ['reads', 'a'],
    ['none', 'ab'],
    [undefined, 'ab'],
  ] as const) {
    const { cache, counts } = observe(fixture, { combine });
    await reads(cache, ...keys);
    deepEqual(counts(), [0, keys.length]);
  }
});

clusterTest('only reads with the same options share a request', async (fixture) => {
  const backends = ['memory', 'file', 'memory', 'file'] as const;
  for (const backend of backends) await fixture.cache.set('k', backend, { backend });
  const { cache, counts } = observe(fixture);
  deepEqual([await Promise.all(backends.map((backend) => cache.get('k', { backend }))), counts()], [backends, [2, 0]]);
});

clusterTest('each read is sent with the token of its caller', async (fixture) => {
  await fixture.cache.set('secret', 1);
  const guest = await fixture.api('POST', 'keys', { name: fixture.namespace, scopes: ['read'], key_patterns: ['p*'] });
  const token = new AsyncLocalStorage<string>();
  const { cache, count } = observe(fixture, { apiKey: async () => token.getStore() });
  const tokens = [API_KEY, guest.api_key, 'expired'];
  const read = (own: string) => token.run(own, () => cache.get('secret').catch((error) => error.status));
  deepEqual([await Promise.all([...tokens, ...tokens].map(read)), count('get-batch')], [[1, 403, 401, 1, 403, 401], 3]);
});

clusterTest('a read does not join a batch from before its write', async (fixture) => {
  const { open, opened } = gate();
  const respond: Respond = (url) =>
    url.includes('get-batch') ? opened.then(() => json({ items: [null, null] })) : undefined;
  const { cache, count } = observe(fixture, { respond });
  const early = reads(cache, 'k', 'k');
  await until(() => count('get-batch'));
  await cache.set('k', 1);
  equal(await cache.get('k'), 1);
  open();
  deepEqual(await early, [undefined, undefined]);
});

clusterTest('batches stay within their limits, and what does not fit is read alone', async (fixture) => {
  const { cache, count, counts } = observe(fixture);
  await reads(cache, ...Array(2000).fill('k'));
  deepEqual(counts(), [2, 0]);
  await reads(cache, ...Array(300).fill('"'.repeat(250)));
  deepEqual(counts(), [4, 0]);
  const value = 'v'.repeat(1_000_000);
  await cache.set('k', value);
  ok((await reads(cache, ...Array(40).fill('k'))).every((one) => Object.is(one, value)));
  ok(count('/get/') > 0 && count('/get/') < 40);
  equal((await cache.stats()).rawStats.hits, 40);
});

clusterTest('reads go alone after a batch was refused', async (fixture) => {
  await fixture.cache.set('k', 1);
  const refusal = () =>
    json({ code: 'quota_exceeded', request_id: '1' }, { status: 429, headers: { 'Retry-After': '3600' } });
  for (const options of [
    { urls: [await fixture.routerWith({ CACHE_MAX_BATCH_SIZE: '2' })] },
    { respond: (url: string) => (url.includes('get-batch') ? refusal() : undefined) },
  ]) {
    const { cache, counts } = observe(fixture, { ...options, retries: 0 });
    for (const _ of [1, 2]) deepEqual(await reads(cache, 'k', 'k', 'k'), [1, 1, 1]);
    deepEqual(counts(), [1, 6]);
  }
});

clusterTest('a rate limit is waited for', async (fixture) => {
  const respond = () =>
    json({ code: 'rate_limited', request_id: '1' }, { status: 429, headers: { 'Retry-After': '3600' } });
  const { cache, counts } = observe(fixture, { respond, urls: [URL, URL] });
  deepEqual(
    [(await reads(cache, 'k', 'k')).map(({ retryAfter }) => retryAfter), counts()],
    [
      [3600, 3600],
      [1, 0],
    ],
  );
});

clusterTest('a failed key counts as one attempt', async (fixture) => {
  const failed = { error: { code: 'unavailable', detail: 'no primary' } };
  const { cache, counts } = observe(fixture, {
    retries: 0,
    respond: () => json({ items: [failed, { value: 1 }, failed] }),
  });
  const [first, value, second] = await reads(cache, 'a', 'b', 'c');
  deepEqual([first.name, first.status, value, second.status, counts()], ['UnavailableError', 503, 1, 503, [1, 0]]);
  ok(first !== second);
});

clusterTest('the reads of a failed batch go to the next router', async (fixture) => {
  await fixture.cache.set('k', 1);
  const router = await fixture.router();
  const cache = fixture.connect({ urls: [router.url, URL], retries: 0 });
  for (const _ of [1, 2]) deepEqual(await reads(cache, 'k', 'k'), [1, 1]);
  await router.kill();
  for (const _ of [1, 2]) deepEqual(await reads(cache, 'k', 'k'), [1, 1]);
  const [first, second] = await reads(fixture.connect({ urls: router.url, retries: 0 }), 'k', 'k');
  deepEqual([first.code, second.code, first === second], ['unreachable', 'unreachable', false]);
});

clusterTest('the whole responses of the previous release are read', async (fixture) => {
  const results = [{ result: { found: true, cache_item: { value: 1 } } }, { result: { found: false } }];
  const { cache, counts } = observe(fixture, { respond: () => json({ found_count: 1, results }) });
  deepEqual(
    [await reads(cache, 'a', 'b'), counts()],
    [
      [1, undefined],
      [1, 0],
    ],
  );
});

clusterTest('the first reads of loads share a request, and fill the in-process cache exactly', async (fixture) => {
  await fixture.api('POST', 'cache/warm', '{"a": [12345678901234567890, -0.0, 1e999, 1e20, "number 1 2"], "b": 2}');
  const { cache, count } = observe(fixture, { localCache: {} });
  await until(async () => {
    const batches = count('get-batch');
    const values = await Promise.all(['a', 'b'].map((key) => cache.getOrLoad(key, fail, { ttl: 600 })));
    deepEqual(values, [[12345678901234567890n, -0, Infinity, 1e20, 'number 1 2'], 2]);
    return count('get-batch') === batches;
  });
  equal(count('/get/'), 0);
});

clusterTest('plain writes share a request only on request', async (fixture) => {
  await fixture.cache.set('taken', 0);
  for (const [combine, batches, requests] of [
    ['reads', 0, 4],
    ['all', 1, 3],
  ] as const) {
    const { cache, count } = observe(fixture, { combine });
    const writes = [
      cache.set('a', 1),
      cache.set('b', 2),
      cache.set('c', 3, { ttl: -1 }),
      cache.set('taken', 4, { ifAbsent: true }),
    ];
    const [version, , invalid, conflict] = await Promise.all(
      writes.map((write) => write.catch((error) => error.status)),
    );
    deepEqual([version, invalid, conflict], [(await cache.getItem('a'))?.version, 422, 409]);
    deepEqual([count('set-batch'), count('/set')], [batches, requests]);
  }
});

clusterTest('combined writes whose response is lost are not repeated', async (fixture) => {
  const { cache, count } = observe(fixture, { combine: 'all', respond: fail });
  const outcomes = await Promise.all(['a', 'b'].map((key) => cache.set(key, 1).catch((error) => error.outcome)));
  deepEqual([outcomes, count('/set')], [['unknown', 'unknown'], 1]);
});
