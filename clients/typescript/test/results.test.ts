/** Which values and arguments are refused, and what the callers of a cached function get back. */

import { deepEqual, equal, ok, rejects, throws } from 'node:assert/strict';
import { deserialize, serialize } from 'node:v8';
import { Client } from '../src/index.js';
import { clusterTest, fail, URL, until } from './harness.js';

const ttl = 600;
const serializer = { stringify: serialize, parse: deserialize };

class Opaque {
  #content = 1;
  get content() {
    return this.#content;
  }
}

clusterTest('a value that JSON would empty or lose is refused at any depth', async ({ cache }) => {
  const circle: object[] = [];
  circle.push(circle);
  const lossy = [
    ...[new Map([[1, 2]]), new Set([1]), new WeakMap(), Promise.resolve(), new Response(''), /a/, [1].values()],
    ...[Object.assign(new Error('lost'), { code: 1 }), new Opaque(), new Float32Array(1), new ArrayBuffer(1)],
    ...[
      NaN,
      Infinity,
      new Date(NaN),
      1n,
      Symbol(),
      fail,
      [undefined],
      new Array(1),
      { toJSON: () => new Map() },
      circle,
    ],
  ];
  for (const part of lossy) await rejects(cache.set('k', part), TypeError);
  for (const part of [...lossy, Uint8Array.of(1), serialize(1)]) {
    const [value, error] = [{ a: [{ b: part }] }, { name: 'TypeError', message: /value\.a\[0\]\.b/ }];
    await rejects(cache.set('k', value), error);
    await rejects(cache.setMany([['k', value]]), error);
    await rejects(cache.transact([{ op: 'set', key: 'k', value }]), error);
    equal(await cache.getOrLoad('k', () => value, { ttl }), value);
  }
});

clusterTest('dates, instances and absent properties are converted', async ({ cache }) => {
  class Point {
    x = 1;
  }
  const twice = {
    1: new Date(0),
    absent: undefined,
    point: new Point(),
    url: new globalThis.URL('http://a/'),
    none: {},
  };
  await cache.set('k', [twice, twice]);
  deepEqual(
    await cache.get('k'),
    Array(2).fill({ 1: new Date(0).toJSON(), point: { x: 1 }, url: 'http://a/', none: {} }),
  );
});

clusterTest('an instance is stored if it hides nothing', async ({ cache }) => {
  class Preferences {
    declare theme?: string;
  }
  class Page {
    readonly #items: number[];
    constructor(
      readonly items: number[],
      hidden = items,
    ) {
      this.#items = hidden;
    }
    [Symbol.iterator]() {
      return this.#items.values();
    }
  }
  const rule = JSON.parse('{"then": "stop"}');
  await cache.set('k', [new (class extends Preferences {})(), new Page([1]), Object.assign(new Preferences(), rule)]);
  deepEqual(await cache.get('k'), [{}, { items: [1] }, rule]);
  for (const value of [new (class extends Opaque {})(), new Page([], [1])])
    await rejects(cache.set('k', value), TypeError);
});

clusterTest('a loaded Date warns once, unless a serializer restores it', async ({ cache, errors }) => {
  const load = () => ({ orders: [{ at: new Date(0) }] });
  deepEqual([await cache.getOrLoad('a', load, { ttl, serializer }), errors], [load(), []]);
  for (const key of ['b', 'c']) equal((await cache.getOrLoad(key, load, { ttl })).orders[0].at, new Date(0).toJSON());
  equal(errors.length, 1);
  ok(`${errors[0]}`.includes('value.orders[0].at is an instance of Date'));
});

clusterTest('JSON that the cache refuses reaches the caller', async ({ cache }) => {
  for (const value of ['\ud83d', JSON.parse('['.repeat(200) + ']'.repeat(200))]) {
    deepEqual(await cache.getOrLoad('k', () => value, { ttl }), value);
  }
});

clusterTest('a serializer takes other results, and replaces items of another format', async ({ cache }) => {
  const value = { prices: new Map([[1n, new Date(0)]]) };
  await cache.set('k', 'stale', { ttl: 1, staleTtl: 600 });
  await until(async () => (await cache.get('k')) === undefined);
  for (const options of [{ serializer, staleTtl: 600 }, { serializer: JSON }, {}, { serializer }]) {
    const expected = options.serializer === serializer ? value : [1];
    deepEqual(await cache.cached(() => expected, { key: () => 'k', ttl, ...options })(), expected);
    deepEqual(await cache.getOrLoad('k', fail, { ttl, ...options }), expected);
  }
});

clusterTest('a cached method keeps its object', async ({ cache }) => {
  let loads = 0;
  class Table {
    constructor(readonly name: string) {}
    find = cache.cached(
      function (this: Table, id: number) {
        return `${this.name} ${id} ${++loads}`;
      },
      {
        key(id) {
          return `${this.name}:${id}`;
        },
        ttl,
      },
    );
  }
  const [users, orders] = [new Table('users'), new Table('orders')];
  deepEqual([await users.find(1), await orders.find(1), await users.find(1)], ['users 1 1', 'orders 1 2', 'users 1 1']);
  await rejects(users.find.invalidate(1), { name: 'TypeError', message: /invalidate\.call/ });
  deepEqual([await users.find.invalidate.call(users, 1), await users.find(1)], [true, 'users 1 3']);
});

clusterTest('a loader that meets its own key does not wait for itself', async ({ cache }) => {
  const outer = async () => [await cache.get('other'), await cache.getOrLoad('k', () => 'inner', { ttl, lease: 3600 })];
  await cache.set('other', 'outer');
  deepEqual(await cache.getOrLoad('k', outer, { ttl, lease: 3600 }), ['outer', 'inner']);
  deepEqual(await cache.getOrLoad('k', fail, { ttl }), ['outer', 'inner']);
});

clusterTest('wrong arguments throw and change nothing', async ({ cache }) => {
  const untyped = cache as unknown as Record<string, (...args: unknown[]) => Promise<unknown>>;
  await cache.set('k', 1);
  const calls: [string, ...unknown[]][] = [
    ['clear', 'user:*'],
    ['invalidate', 'user:*'],
    ['invalidate', { pattern: '*', tag: 't' }],
    ['set', 'k', 2, 60],
    ['set', 'k', 2, { TTL: 60 }],
    ['set', 'k', 2, { ttl: NaN }],
    ['get', 'k', 'default'],
    ['delete', 'k', 'other'],
    ['setMany', ['k2']],
    ['setMany', [['k', 2]], { ifAbsent: true }],
    ['transact', [{ op: 'delete', key: 'k', if_version: '1-1' }]],
    ['transact', [{ op: 'del', key: 'k' }]],
    ['getOrLoad', 'k', Promise.resolve(1), { ttl }],
    ['getOrLoad', 'k', fail, { ttl, stale_ttl: 60 }],
    ['hget', 'h'],
    ['hset', 'h', ['ab']],
    ['sadd', 's', ['a'], 'b'],
    ['zrange', 'z', 0, -1],
    ['pop', 'l', 'right'],
  ];
  for (const [name, ...args] of calls)
    await rejects(untyped[name](...args), { name: 'TypeError', message: RegExp(name) });
  for (const name of ['keys', 'events']) throws(() => untyped[name]('user:*'), { message: /such as { pattern/ });
  throws(() => untyped.cached(fail, { ttl }), { message: /option key/ });
  for (const options of ['secret', { api_key: 'secret' }, { timeout: 'secret' }, { localCache: { max: 1 } }]) {
    throws(() => new Client(URL, options as object), { name: 'TypeError', message: /^(?!.*secret)/ });
  }
  equal(await cache.get('k'), 1);
});

clusterTest('harmless arguments are accepted', async (fixture) => {
  const cache = fixture.connect({ timeout: '30', localCache: false, other: undefined } as object);
  await cache.set('k', null, { ttl: null, tags: 'one' } as object);
  await cache.transact([{ op: 'set', key: 'other', value: null }]);
  deepEqual(await Promise.all(['k', 'other'].map(cache.get, cache)), [null, null]);
  deepEqual([await cache.zadd('z', [['a', 1]]), await cache.hset('h', [[Uint8Array.of(255), 'x']])], [1, 1]);
  ok(await cache.hset('h', Object.fromEntries([['then', 'a field']])));
});
