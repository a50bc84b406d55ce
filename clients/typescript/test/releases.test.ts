/** Releases of an application whose cached functions have the same key. */

import { deepEqual, equal, ok } from 'node:assert/strict';
import { deserialize, serialize } from 'node:v8';
import { clusterTest, collect, fail, gate, until } from './harness.js';

const ttl = 600;
const options = { key: () => 'k', ttl, tags: ['t'] };

for (const key of ['k', 'ü'.repeat(125), Uint8Array.of(255)]) {
  clusterTest(`releases load once each and are invalidated together: ${key.length}`, async (fixture) => {
    let loads = 0;
    const [cache, own] = [fixture.connect({ localCache: {} }), { ...options, key: () => key }];
    const releases = [
      cache.cached(() => loads++, own),
      cache.cached(() => 0 + loads++, own),
      cache.cached(() => loads++, { ...own, serializer: JSON }),
      cache.cached(() => loads++, { ...own, serializer: { stringify: serialize, parse: deserialize } }),
    ];
    const removals = [releases[0].invalidate, releases[3].invalidate, () => cache.invalidate({ tags: ['t'] })];
    for (const [round, remove] of [...removals, () => cache.delete(key), () => true].entries()) {
      for (const [at, release] of [...releases, ...releases].entries()) equal(await release(), 4 * round + (at % 4));
      ok(await remove());
    }
    deepEqual(fixture.errors, []);
  });
}

clusterTest('copies of the same code share their results, and what set has stored', async ({ cache }) => {
  const copy = (end: string) =>
    cache.cached(new Function(`const id = Math.random();${end}return id`) as () => number, options);
  equal(await copy('\n')(), await copy('\r\n')());
  await cache.set('k', 7);
  deepEqual([await copy('\n')(), await copy(' ')()], [7, 7]);
});

clusterTest('releases that miss at the same time get their own results', async ({ cache }) => {
  const releases = [cache.cached(() => 'old', options), cache.cached(() => 'new', options)];
  deepEqual(await Promise.all([...releases, ...releases].map((release) => release())), ['old', 'new', 'old', 'new']);
});

clusterTest('a second result that is invalidated during its load is not stored', async ({ cache }) => {
  const [started, finish, first] = [gate(), gate(), cache.cached(() => 'first', options)];
  await first();
  const load = () => {
    started.open();
    return finish.opened.then(() => 'outdated');
  };
  const call = cache.cached(load, options)();
  await Promise.race([started.opened, call]);
  ok((await first.invalidate()) && (await first()));
  finish.open();
  deepEqual([await call, await collect(cache.keys())], ['outdated', ['k']]);
});

clusterTest('a refresh keeps the results of other releases', async ({ cache }) => {
  let loads = 0;
  const first = cache.cached(() => loads++, { ...options, ttl: 1, staleTtl: 600 });
  const second = cache.cached(() => 0 + loads++, { ...options, staleTtl: 600 });
  deepEqual([await first(), await second()], [0, 1]);
  await until(first);
  equal(await second(), 1);
});

clusterTest('without a second key, a result replaces the other', async (fixture) => {
  const credential = { name: fixture.namespace, scopes: ['read', 'write'], key_patterns: ['k'] };
  const cache = fixture.connect({ apiKey: (await fixture.api('POST', 'keys', credential)).api_key });
  await cache.set('k', 1);
  for (const loader of [() => 2, fail]) equal(await cache.getOrLoad('k', loader, { ttl, serializer: JSON }), 2);
  ok(fixture.errors.length === 1 && `${fixture.errors}`.includes('a second key was refused'));
});
