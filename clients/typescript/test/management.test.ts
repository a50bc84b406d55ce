/** Statistics, configuration, warming and export. */

import { deepEqual, equal, rejects } from 'node:assert/strict';
import { BatchError, type Key, UnavailableError } from '../src/index.js';
import { clusterTest, collect } from './harness.js';

const file = { backend: 'file' } as const;

clusterTest('the statistics are those of one backend', async ({ cache }) => {
  await cache.set('k', 1, file);
  await cache.getMany(['k', 'missing'], file);
  const { statistics, rawStats, nodes, coverage } = await cache.stats(file);
  deepEqual([statistics.hitRate, rawStats.totalItems, coverage.nodesTotal], [50, 1, nodes.length]);
  equal((await cache.stats()).statistics.totalItems, 0);
});

clusterTest('an update changes only the given fields', async ({ cache }) => {
  const [before, ofMemory] = [await cache.getConfig(file), await cache.getConfig()];
  await cache.updateConfig({ ...file, defaultTtl: 77 });
  deepEqual(await cache.updateConfig({ ...file, strategy: 'fifo' }), { ...before, defaultTtl: 77, strategy: 'fifo' });
  deepEqual(await cache.getConfig(), ofMemory);
  deepEqual(await cache.updateConfig({ ...file, unset: ['defaultTtl', 'strategy'] }), before);
  await rejects(cache.updateConfig({ maxItem: 1 } as object), { status: 422 });
});

clusterTest('what was warmed is exported', async ({ cache }) => {
  const values = new Map<Key, unknown>(Array.from({ length: 1100 }, (_, at) => [`${1100 - at}`, [at]]));
  values.set(Uint8Array.of(255, 10), null).set('__proto__', { success: false }).set('long', 'ü'.repeat(200_000));
  deepEqual(await cache.warm(values, { ttl: 0 }), { stored: values.size, skipped: 0, evicted: 0 });
  const items = (await collect(cache.export())).filter(({ ttl }) => ttl === null);
  deepEqual(new Map(items.map(({ key, value }) => [key, value])), values);
  await rejects(cache.warm({ ['k'.repeat(300)]: 1, good: 1 }), BatchError);
  await rejects(cache.warm({ k: Uint8Array.of(1) }), TypeError);
  await rejects(cache.warm({ k: 1 }, { staleTtl: 1 } as object), TypeError);
});

clusterTest('items are copied between backends, and their export can be imported', async (fixture) => {
  const { cache } = fixture;
  const [database, bytes] = [{ backend: 'database' } as const, Uint8Array.of(255)];
  await cache.warm({ a1: 1, b: 1 }, file);
  await cache.set('a2', bytes, { ...file, tags: ['t'] });
  await cache.set('a1', 0, database);
  const result = await cache.warmFrom('file', { ...database, pattern: 'a*', itemsPerSecond: 100 });
  deepEqual(result, { stored: 1, skipped: 1, evicted: 0 });
  const [item, ...others] = await collect(cache.export({ pattern: '*2', ...database }));
  deepEqual([item.key, item.value, item.tags, item.backend, others], ['a2', bytes, ['t'], 'database', []]);
  await cache.clear(database);
  await fixture.api('POST', 'cache/import', [item.record]);
  deepEqual(await cache.get('a2', database), bytes);
});

clusterTest('a stream that loses its last line throws', async (fixture) => {
  const cut: typeof fetch = async (...request) => {
    const response = await fetch(...request);
    return new Response((await response.text()).slice(0, -5), response);
  };
  const cache = fixture.connect({ fetch: cut });
  await fixture.cache.set('k', 1, file);
  await rejects(collect(cache.export(file)), UnavailableError);
  await rejects(cache.warmFrom('file'), UnavailableError);
});

clusterTest('a warm-up fails for exactly the items that do not fit', async ({ cache }) => {
  const values = new Map(Array.from({ length: 3000 }, (_, n) => [`k${n}`, n]));
  await cache.updateConfig({ maxItems: 1200 });
  const error = await cache.warm(values).catch((error) => error);
  equal(error instanceof BatchError && error.errors.length, 3000 - (await collect(cache.export())).length);
});
