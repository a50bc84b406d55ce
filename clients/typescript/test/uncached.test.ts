/** A function that works without the cache works with it, even if its result cannot be stored. */

import { deepEqual, equal, ok, rejects } from 'node:assert/strict';
import { clusterTest, type Fixture, gate, until } from './harness.js';

const ttl = 600;

/** Runs a case with a client of its own, and checks that it causes one warning and leaves neither an item nor a lease. */
async function expectWarning(fixture: Fixture, remedy: RegExp, run: (cache: Fixture['cache']) => Promise<void>) {
  fixture.errors.length = 0;
  await run(fixture.connect());
  const warnings = fixture.errors.map(String);
  ok(warnings.length === 1 && /^Warning/.test(warnings[0]) && remedy.test(warnings[0]), `${warnings}`);
  ok(!warnings[0].includes('secret') && warnings[0].length < 600);
  equal(await fixture.cache.getOrLoad('k', () => 'next', { ttl, lease: 3600 }), 'next');
  ok(await fixture.cache.delete('k'));
}

clusterTest('a result of another type is returned as it is', async (fixture) => {
  const broken = { stringify: String, parse: BigInt };
  const cases = [
    [undefined],
    [{ at: new Date(0), all: new Map() }],
    [NaN],
    [new Response('')],
    ['secret', broken],
  ] as const;
  for (const [value, serializer] of cases) {
    await expectWarning(fixture, /serializer/, async (cache) => {
      for (const key of ['other', 'k']) equal(await cache.getOrLoad(key, () => value, { ttl, serializer }), value);
    });
  }
});

clusterTest('a result that is too large is returned', async (fixture) => {
  for (const size of [1_100_000, 20_000_000]) {
    await expectWarning(fixture, /CACHE_MAX_/, async (cache) => {
      for (const key of ['other', 'k'])
        equal((await cache.getOrLoad(key, () => 'x'.repeat(size), { ttl })).length, size);
    });
  }
});

clusterTest('a call without a usable key runs, and can be invalidated', async (fixture) => {
  for (const key of ['x'.repeat(300), 'ü'.repeat(3000), new Uint8Array(4000), 'x'.repeat(100_000), '\ud83d', '..']) {
    await expectWarning(fixture, /search.*CACHE_MAX_KEY_LENGTH/, async (cache) => {
      let loads = 0;
      const search = () => ++loads;
      const cached = cache.cached(search, { key: () => key, ttl });
      deepEqual([await cached(), await cached(), await cached.invalidate()], [1, 2, false]);
    });
  }
  await expectWarning(fixture, /return a string/, async (cache) => {
    equal(
      await cache.cached((id: string | undefined) => `${id}`, { key: (id) => id as string, ttl })(undefined),
      'undefined',
    );
  });
});

clusterTest('a result is never stored with fewer tags', async (fixture) => {
  const many = (count: number, size: number) => Array.from({ length: count }, (_, at) => `${at}`.padEnd(size));
  for (const wrong of [['x'.repeat(129)], [''], ['\ud83d'], [7], [undefined], many(129, 1), many(100, 100)]) {
    await expectWarning(fixture, /128 tags/, async (cache) => {
      let loads = 0;
      const cached = cache.cached(() => ++loads, { key: () => 'k', tags: () => ['good', ...(wrong as string[])], ttl });
      deepEqual([await cached(), await cached()], [1, 2]);
    });
  }
});

clusterTest('each function gets a warning of its own', async ({ cache, errors }) => {
  for (const load of [() => new Map(), () => new Set()])
    await cache.cached<[], unknown>(load, { key: () => 'k', ttl })();
  equal(errors.length, 2);
});

clusterTest('other invalid options and set still throw', async ({ cache }) => {
  const tags = ['x'.repeat(129)];
  await rejects(
    cache.getOrLoad('k', () => 1, { ttl: 1e15, tags }),
    { status: 422, message: /ttl/ },
  );
  await rejects(
    cache.getOrLoad('..', () => 1, { ttl: -1 }),
    RangeError,
  );
  await rejects(cache.set('k', 1, { tags }), { status: 422 });
  await rejects(cache.set('x'.repeat(300), 1), { status: 422 });
});

clusterTest('waiting callers load their own results at the same time', async (fixture) => {
  let [responses, loads] = [0, 0];
  const cache = fixture.connect({ hook: () => responses++ });
  const together = gate();
  const load = async () => {
    if (++loads === 4) together.open();
    await (loads === 1 ? until(() => responses >= 5) : together.opened);
    return new Map();
  };
  const results = await Promise.all([0, 1, 2, 3].map(() => cache.getOrLoad('k', load, { ttl, lease: 3600 })));
  equal(new Set(results).size, 4);
});

clusterTest('a key whose result could not be encoded waits for no lease', async (fixture) => {
  const { cache } = fixture;
  await cache.getOrLoad('k', () => undefined, { ttl });
  ok((await fixture.api('GET', 'cache/get/k?lease=3600')).token);
  equal(await cache.getOrLoad('k', () => undefined, { ttl, lease: 3600 }), undefined);
  await cache.delete('k');
  deepEqual([await cache.getOrLoad('k', () => 1, { ttl }), await cache.get('k')], [1, 1]);
});

clusterTest('a refresh that cannot be stored removes the stale result', async (fixture) => {
  const { cache } = fixture;
  const options = { ttl: 1, staleTtl: 600 };
  await cache.getOrLoad('k', () => 'old', options);
  await until(async () => (await cache.get('k')) === undefined);
  equal(await cache.getOrLoad('k', () => undefined, options), 'old');
  await until(async () => !(await fixture.api('GET', 'cache/get/k?stale=true')).found);
});
