/** Removals that exceed a limit of the routers, or reach several backends. */

import { deepEqual, equal, rejects } from 'node:assert/strict';
import { clusterTest } from './harness.js';

const numbers = (count: number) => Array.from({ length: count }, (_, at) => `${at}`);

clusterTest('an invalidation takes any number of tags', async ({ cache }) => {
  const tags = numbers(300).map((tag) => tag.padEnd(128));
  const items = { first: [tags[0]], both: tags.slice(127, 129), last: [tags[299]], matched: [], other: ['other'] };
  for (const [key, own] of Object.entries(items)) await cache.set(key, 1, { tags: own });
  equal(await cache.invalidate({ tags: [...tags, ...tags], pattern: 'match*' }), 4);
  equal(await cache.clear(), 1);
});

clusterTest('a tag that no item can have does not stop an invalidation', async ({ cache }) => {
  const tags = ['ü'.repeat(65), '', '\ud83d'];
  await cache.set('k', 1, { tags: ['t'] });
  deepEqual([await cache.invalidate({ tags }), await cache.invalidate({ tags: [...tags, 't'] })], [0, 1]);
});

clusterTest('removals fit the batch size of the router', async (fixture) => {
  const { cache } = fixture;
  const strict = fixture.connect({ urls: await fixture.routerWith({ CACHE_MAX_BATCH_SIZE: '10' }) });
  const names = numbers(25);
  const pairs = <V>(value: V) => names.map((name) => [name, value] as const);
  await Promise.all([
    cache.setMany(pairs(1)),
    cache.hset('h', pairs('x')),
    cache.sadd('s', names),
    cache.zadd('z', pairs(1)),
  ]);
  const removals = [
    strict.deleteMany(names),
    strict.hdel('h', names),
    strict.srem('s', names),
    strict.zrem('z', names),
  ];
  deepEqual(await Promise.all(removals), [25, 25, 25, 25]);
  equal(await cache.clear(), 0);
});

clusterTest('a removal that fails halfway may have been applied', async (fixture) => {
  let requests = 0;
  const refusal = () => new Response('{"code": "rate_limited", "request_id": "1"}', { status: 429 });
  const cache = fixture.connect({
    retries: 0,
    fetch: async (url, init) => (requests++ ? refusal() : fetch(url, init)),
  });
  await rejects(cache.invalidate({ tags: numbers(200) }), { status: 429, outcome: 'unknown' });
});

clusterTest('removals and exports cover all backends', async (fixture) => {
  const { cache } = fixture;
  for (const key of 'abc') await fixture.api('POST', 'cache/set', { key, value: 1, backend: 'file' });
  const exported = [];
  for await (const { key, backend } of cache.export()) exported.push(`${key} ${backend}`);
  deepEqual(exported.sort(), ['a file', 'b file', 'c file']);
  deepEqual([await cache.delete('a'), await cache.deleteMany(['b']), await cache.clear()], [true, 1, 1]);
  equal(await cache.invalidate({ pattern: '*' }), 0);
});
