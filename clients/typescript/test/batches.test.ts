/** Batches that fail in part, warm-ups with tags, exported records, and requests that a proxy refuses. */

import { deepEqual, equal, ok, rejects } from 'node:assert/strict';
import { BatchError, UnavailableError } from '../src/index.js';
import { clusterTest, collect } from './harness.js';

/** Stands for a proxy that responds by itself whenever `statusOf` returns a status. */
const proxy =
  (statusOf: (body: string) => number | false): typeof fetch =>
  async (url, init) => {
    const status = statusOf(`${init?.body}`);
    return status ? new Response('<html>', { status }) : fetch(url, init);
  };

clusterTest('a read that fails in part offers the other values', async (fixture) => {
  await fixture.cache.setMany(Object.entries({ 0: null, 2000: 1 }));
  await rejects(fixture.cache.getMany(['0', 'x'.repeat(300), '2000', 'missing']), {
    values: [null, undefined, 1, undefined],
  });
  let requests = 0;
  const cache = fixture.connect({ retries: 0, fetch: proxy(() => ++requests > 1 && 503) });
  const keys = Array.from({ length: 2500 }, (_, at) => `${at}`);
  const error = await cache.getMany(keys).catch((error) => error);
  ok(error instanceof BatchError);
  deepEqual(
    [error.values, error.errors.map(({ key }) => key)],
    [[null, ...Array(2499).fill(undefined)], keys.slice(1000)],
  );
  await rejects(cache.getMany(keys), UnavailableError);
});

clusterTest('a batch is split to fit the size limit of a proxy', async (fixture) => {
  const cache = fixture.connect({ fetch: proxy((body) => body.length > 1000 && 413) });
  const keys = Array.from({ length: 30 }, (_, at) => `${at}`);
  await cache.setMany(keys.map((key) => [key, 'x'.repeat(100)]));
  deepEqual(await cache.getMany(keys), Array(30).fill('x'.repeat(100)));
  await rejects(cache.setMany([['large', 'x'.repeat(1000)]]), {
    message: /A proxy.*413.*Raise its limit/,
    outcome: undefined,
  });
});

clusterTest('the refusal of a proxy is named, and that of a router names none', async (fixture) => {
  for (const status of [302, 403, 407, 502]) {
    const expected = { message: RegExp(`A proxy.*HTTP ${status}`), outcome: status === 502 ? 'unknown' : undefined };
    await rejects(fixture.connect({ fetch: proxy(() => status) }).set('k', 1), expected);
  }
  await rejects(fixture.connect({ apiKey: 'wrong' }).get('k'), { message: /^(?!.*proxy)/ });
  await rejects(fixture.cache.get('x'.repeat(70_000)), { message: /^(?!.*proxy)/ });
});

clusterTest('a warm-up takes tags, and otherwise keeps those of an item', async ({ cache }) => {
  await cache.setMany(Object.entries({ kept: 0, replaced: 0 }), { tags: ['old'] });
  const result = { stored: 2, skipped: 0, evicted: 0 };
  deepEqual(await cache.warm({ replaced: 1, new: 1 }, { ttl: 0, tags: ['new'] }), result);
  deepEqual(await cache.warm({ kept: 1, plain: 1 }, { ttl: 0 }), result);
  const items = (await collect(cache.export())).filter(({ value, ttl }) => value === 1 && ttl === null);
  deepEqual(Object.fromEntries(items.map(({ key, tags }) => [key, tags])), {
    kept: ['old'],
    replaced: ['new'],
    new: ['new'],
    plain: [],
  });
  equal(await cache.invalidate({ tags: ['old', 'new'] }), 3);
});

clusterTest('a warm-up with tags fails for exactly the items that do not fit', async ({ cache }) => {
  await cache.updateConfig({ maxItems: 100 });
  const keys = Array.from({ length: 600 }, (_, at) => `${at}`);
  const error = await cache
    .warm(
      keys.map((key) => [key, 1] as const),
      { tags: ['t'] },
    )
    .catch((error) => error);
  ok(error instanceof BatchError);
  deepEqual([...error.errors.map(({ key }) => key), ...(await collect(cache.keys()))].sort(), keys.sort());
});

clusterTest('tagged items get past the popular ones of a full cache', async ({ cache }) => {
  const entries = (prefix: string, length: number) => Array.from({ length }, (_, at) => [prefix + at, 1] as const);
  await cache.updateConfig({ maxItems: 300, strategy: 'lfu' });
  const popular = entries('popular', 900);
  // One batch of all these items can leave a quarter of the cache empty, and the warm-up with nothing to evict.
  for (let start = 0; start < popular.length; start += 30) await cache.setMany(popular.slice(start, start + 30));
  for (let round = 0; round < 3; round++) await cache.getMany(popular.map(([key]) => key));
  ok((await cache.warm(entries('new', 100), { ttl: 0, tags: ['t'] })).evicted);
  const items = await collect(cache.export({ pattern: 'new*' }));
  deepEqual(
    items.map(({ tags, ttl }) => [tags, ttl]),
    Array(100).fill([['t'], null]),
  );
});

clusterTest('records survive JSON.stringify', async (fixture) => {
  const { cache } = fixture;
  const [name, bytes] = [Uint8Array.of(255), Uint8Array.of(254)];
  await cache.set(name, bytes, { tags: ['t'] });
  await cache.setRaw('raw', bytes, { contentType: 'image/png' });
  await cache.hset('hash', [[name, bytes]]);
  await cache.zadd('sorted', { a: Infinity });
  const records = (await collect(cache.export())).map(({ record }) => record);
  // `ringhold import` would take such a file for an export that lacks its summary.
  ok(!JSON.stringify(records[0]).startsWith('{"key":"'));
  await cache.clear();
  await fixture.api('POST', 'cache/import', records);
  const [item, raw] = [await cache.getItem(name), await cache.getRaw('raw')];
  deepEqual([item?.value, item?.tags, raw?.content, raw?.contentType], [bytes, ['t'], bytes, 'image/png']);
  deepEqual([await cache.hget('hash', name), await cache.zscore('sorted', 'a')], [bytes, Infinity]);
});

clusterTest('values that exceed the size limit of a response are read again', async (fixture) => {
  await fixture.cache.setMany(Object.entries({ a: 1, b: 2 }));
  const leftOut = { error: { code: 'too_large' } };
  const first = [new Response(JSON.stringify({ results: [leftOut, { result: { found: false } }, leftOut] }))];
  const cache = fixture.connect({ retries: 0, fetch: async (url, init) => first.pop() ?? fetch(url, init) });
  deepEqual(await cache.getMany(['a', 'missing', 'b']), [1, undefined, 2]);
});
