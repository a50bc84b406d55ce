/** An argument of the wrong type is an error, and never means "everything". */

import { deepEqual, equal, rejects, throws } from 'node:assert/strict';
import { clusterTest, collect } from './harness.js';

type Untyped = Record<string, (...args: unknown[]) => Promise<unknown>>;

class Glob {
  readonly #text = 'user:*';
  matches(key: string): boolean {
    return key === this.#text;
  }
}

const BUILT_IN = [
  ...[/^user:/, new Date(0), new Map([['pattern', 'user:*']]), new Set(['user:1']), ['user:*'], [], new WeakMap()],
  ...[Promise.resolve({}), new Error('user:*'), new URL('http://localhost/'), new ArrayBuffer(1), Object(7)],
];

clusterTest('a removal that names no valid selection removes nothing', async ({ cache }) => {
  const untyped = cache as unknown as Untyped;
  await cache.set('k', 1, { tags: ['t'] });
  const criteria = [undefined, null, /^user:/, [], ['user:*'], false].map((pattern) => ({ pattern }));
  const others = [new Glob(), { prefix: undefined }, { tags: [] }, { pattern: undefined, backend: 'memory' }];
  for (const argument of [...BUILT_IN, ...criteria, ...others, null, undefined, () => true, '', 0])
    await rejects(untyped.clear(argument), { name: 'TypeError', message: /clear/ });
  for (const argument of [...BUILT_IN, new Glob()]) {
    await rejects(untyped.invalidate(argument), TypeError);
    await rejects(untyped.delete('k', argument), TypeError);
    for (const name of ['keys', 'export', 'events']) throws(() => untyped[name](argument), TypeError);
  }
  for (const empty of [{}, { tags: [] }, { pattern: '' }]) await rejects(cache.invalidate(empty), { status: 422 });
  await rejects(cache.clear({ pattern: '' }), { status: 422 });
  equal(await cache.get('k'), 1);
});

clusterTest('an object that has no fields to offer is refused', async ({ cache }) => {
  const untyped = cache as unknown as Untyped;
  for (const argument of [/a/, new Date(0), new Error('a'), new Glob()]) {
    for (const name of ['hset', 'zadd']) await rejects(untyped[name]('k', argument), TypeError);
    for (const name of ['warm', 'updateConfig']) await rejects(untyped[name](argument), TypeError);
    await rejects(untyped.set('k', 1, argument), TypeError);
  }
  await rejects(cache.hincr('k', 'field', Infinity), TypeError);
  for (const limit of [-1, 0.5]) await rejects(cache.zrange('k', { limit }), TypeError);
  deepEqual(await collect(cache.keys()), []);
});

clusterTest('a selection may be any object with its options, and clear() still removes all', async ({ cache }) => {
  class Users {
    get pattern() {
      return 'user:*';
    }
  }
  for (const selection of [new Users(), Object.assign(Object.create(null), { pattern: 'user:*' })]) {
    await cache.setMany(Object.entries({ 'user:1': 1, other: 1 }));
    equal(await cache.clear(selection), 1);
  }
  await cache.clear();
  deepEqual(await collect(cache.keys({ pattern: undefined })), []);
});
