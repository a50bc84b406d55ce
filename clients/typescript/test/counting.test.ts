/** Each call counts as one hit or one miss, whatever requests it takes. */

import { deepEqual, equal, rejects } from 'node:assert/strict';
import type { Backend, RawStats } from '../src/index.js';
import { clusterTest, collect, type Fixture, fail, gate, until } from './harness.js';

const ZEROS = { hits: 0, misses: 0, sets: 0, deletes: 0, evictions: 0, expired: 0, invalidated: 0, totalItems: 0 };
const ttl = 600;

/** The counters that are not named must be 0. `uses` are the reads and writes of each key. */
async function assertCounted(
  fixture: Fixture,
  expected: Partial<RawStats>,
  uses?: object,
  backend: Backend = 'memory',
) {
  const { rawStats } = await fixture.cache.stats({ backend });
  deepEqual(rawStats, { ...rawStats, ...ZEROS, ...expected });
  const report: { hot_keys: { key: string; count: number }[] } = await fixture.api(
    'GET',
    `cache/analytics/hot-keys?backend=${backend}`,
  );
  if (uses) deepEqual(Object.fromEntries(report.hot_keys.map(({ key, count }) => [key, count])), uses);
}

function countingTest(name: string, body: (fixture: Fixture) => Promise<void>): void {
  clusterTest(`${name} are counted exactly`, async (fixture) => {
    // The nodes count nothing for a namespace that does not exist yet.
    await fixture.cache.updateConfig({ defaultTtl: ttl });
    await body(fixture);
  });
}

for (const backend of ['memory', 'file'] as const) {
  countingTest(`single calls and batches in ${backend}`, async (fixture) => {
    const { cache } = fixture;
    const cached = cache.cached(() => 1, { key: () => 'a', ttl, backend });
    for (let round = 0; round < 4; round++) await cached();
    await cache.setMany(Object.entries({ b: 1, c: 1 }), { backend });
    await cache.getMany(['a', 'b', 'd'], { backend });
    await cache.getRaw('b', { backend });
    await cache.getItem('d', { backend });
    await collect(cache.export({ backend }));
    const counted = { hits: 6, misses: 3, sets: 3 };
    await assertCounted(fixture, { ...counted, totalItems: 3 }, { a: 6, b: 3, c: 1, d: 2 }, backend);
    await cache.deleteMany(['b', 'd'], { backend });
    await cache.invalidate({ pattern: 'c' });
    await assertCounted(fixture, { ...counted, deletes: 1, invalidated: 1, totalItems: 1 }, undefined, backend);
  });
}

countingTest('callers that wait for a flight or a lease', async (fixture) => {
  const urls: string[] = [];
  const { open, opened } = gate();
  const clients = [0, 1].map(() => fixture.connect({ hook: ({ url }) => urls.push(url) }));
  const calls = [0, 0, 0, 1, 1, 1].map((at) => clients[at].getOrLoad('k', () => opened.then(() => 1), { ttl }));
  // All six have missed, one client has the lease, and the other has waited for it once.
  await until(() => urls.length >= 8);
  open();
  await Promise.all(calls);
  await assertCounted(fixture, { misses: 6, sets: 1, totalItems: 1 }, { k: 7 });
});

countingTest('a stale hit and its refresh', async (fixture) => {
  const cache = fixture.connect();
  await cache.set('k', 1, { ttl: 1, staleTtl: ttl });
  await until(async () => (await collect(cache.keys())).length === 0);
  equal(await cache.getOrLoad('k', () => 2, { ttl, staleTtl: ttl }), 1);
  await cache.close();
  await assertCounted(fixture, { hits: 1, sets: 2, expired: 1, totalItems: 1 }, { k: 3 });
});

countingTest('a released lease and an item of another format', async (fixture) => {
  const { cache } = fixture;
  await rejects(cache.getOrLoad('k', fail, { ttl }), RangeError);
  await cache.set('k', 1);
  await assertCounted(fixture, { misses: 1, sets: 1, totalItems: 1 });
  equal(await cache.getOrLoad('k', () => 2, { ttl, serializer: JSON }), 2);
  await assertCounted(fixture, { hits: 1, misses: 2, sets: 2, totalItems: 2 });
});
