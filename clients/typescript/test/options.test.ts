/** Which unknown options are ignored with a warning, and which are refused. */

import { deepEqual, equal, rejects, throws } from 'node:assert/strict';
import { clusterTest, URL } from './harness.js';

const ttl = 600;

clusterTest('an unrelated option warns once and is ignored', async (fixture) => {
  const settings = { url: URL, timeout: 30 };
  const policy = { prefix: 'secret', version: 2, namespace: fixture.namespace, ttl, tags: ['t'] };
  const board = { name: 'z', limit: 1 };
  const group = { ttl, tags: ['t'] };
  const cache = fixture.connect(settings);
  await cache.set('a', 1, policy);
  await cache.setMany([['b', 1]], policy);
  await cache.transact([{ op: 'set', key: 'c', value: 1, ...policy }]);
  await cache.getOrLoad('d', () => 1, policy);
  await cache.cached(() => 1, { key: () => 'e', ...policy })();
  await cache.zadd('z', { a: 1, b: 2 }, policy);
  deepEqual([await cache.zrange(board.name, board), await cache.invalidate(group)], [[['a', 1]], 5]);
  deepEqual(
    fixture.errors.map((error) => /^Warning: (?!.*secret).* option (\w+), which is ignored/.exec(`${error}`)?.[1]),
    ['url', 'prefix', 'version', 'namespace', 'tags', 'name', 'ttl'],
  );
});

clusterTest('an unknown option that is meant to have an effect is refused', async (fixture) => {
  const { cache } = fixture;
  const version = await cache.set('k', 1, { tags: ['t'] });
  const misspelt = ['tll', 'tlt', 'tag', 'tagss', 'stale_ttl', 'ttlMs', 'EX', 'expiresIn', 'keepTtl'];
  for (const name of [...misspelt, 'NX', 'ifExists', 'onlyIfNew', 'version', 'namespace'])
    await rejects(cache.set('k', 2, { [name]: version }), { name: 'TypeError', message: RegExp(`option ${name},`) });
  for (const name of ['prefix', 'match', 'olderThan', 'dryRun', 'namespace', 'count', 'tenant']) {
    const filter = { [name]: 'x' };
    await rejects(cache.invalidate({ tags: ['t'], ...filter }), TypeError);
    await rejects(cache.transact([{ op: 'delete', key: 'k', ...filter }]), TypeError);
    for (const method of ['delete', 'pop', 'zrange', 'lrange'] as const)
      await rejects(cache[method]('k', filter), TypeError);
    for (const method of ['keys', 'events'] as const) throws(() => cache[method](filter), TypeError);
  }
  await rejects(cache.incr('k', 1, { ifVersion: version } as object), TypeError);
  for (const name of ['nameSpace', 'timeoutMs', 'retry']) throws(() => fixture.connect({ [name]: 1 }), TypeError);
  deepEqual([await cache.get('k'), fixture.errors], [1, []]);
});

clusterTest('options may be static fields', async ({ cache }) => {
  class User {
    static tags = ['users'];
    name = 'Ann';
  }
  await cache.set('a', new User(), User);
  equal(await cache.invalidate(User), 1);
});
