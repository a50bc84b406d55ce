/** Which values and arguments are refused, and what the callers of a cached function get back. */

import { deepEqual, equal, ok, rejects, throws } from 'node:assert/strict';
import { deserialize, serialize } from 'node:v8';
import { Client } from '../src/index.js';
import { clusterTest, collect, fail, URL, until } from './harness.js';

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

clusterTest('a loaded result with dates comes back unchanged', async ({ cache, errors }) => {
  const at = new Date(0);
  const bare = Object.assign(Object.create(null), { at });
  const mixed = Array.from({ length: 2000 }, (_, number) => [at, null, [at]][number % 3]);
  const values = [at, { orders: [{ at }, { at }, { at: at.toJSON() }], absent: undefined, zero: -0 }, bare, mixed];
  for (const [key, value] of [...values, serialize(1), 2 ** 60].entries()) {
    for (const loader of [() => value, fail]) deepEqual(await cache.getOrLoad(`${key}`, loader, { ttl }), value);
  }
  deepEqual([await cache.get('0'), errors], [at.toJSON(), []]);
});

clusterTest('a large map with dates is cached, and plain reads get it as JSON', async ({ cache, errors }) => {
  const at = new Date(0);
  const users = Array.from({ length: 5000 }, (_, id) => [`u${id}`, { createdAt: at, orders: { [`o${id}`]: at } }]);
  const odd = { absent: undefined, text: at.toJSON(), 7: at, 3: null, ['__proto__']: at };
  const value = { ...odd, ...Object.fromEntries(users), last: -0 };
  for (const loader of [() => value, fail]) deepEqual(await cache.getOrLoad('k', loader, { ttl }), value);
  const reads = [await cache.get('k'), ...(await cache.getMany(['k'])), (await collect(cache.export()))[0].value];
  ok(reads.every((read) => JSON.stringify(read) === JSON.stringify(value)));
  deepEqual(errors, []);
});

clusterTest('a result whose plan does not fit is returned uncached, with one warning', async ({ cache, errors }) => {
  const value = Array.from({ length: 20_000 }, (_, number) => (number % 2 ? new Date(0) : null));
  for (const key of ['a', 'b']) {
    const result = await cache.getOrLoad(key, () => value, { ttl });
    ok((await cache.get(key)) === undefined && result === value);
  }
  ok(errors.length === 1 && /16 KiB.*serializer/.test(`${errors}`), `${errors}`);
});

clusterTest('any other result that would change is returned uncached, with one warning', async (fixture) => {
  class Point {
    x = 1;
  }
  const instances = [new Point(), new globalThis.URL('http://a/'), new (class extends Date {})(0), Object(1)];
  for (const part of [...instances, { toJSON: () => 1 }, { [Symbol()]: 1 }, /a/.exec('a'), 1n]) {
    const [value, errors] = [{ a: [part] }, [] as unknown[]];
    const cache = fixture.connect({ onError: (error) => errors.push(error) });
    for (const key of ['a', 'b']) equal(await cache.getOrLoad(key, () => value, { ttl }), value);
    ok(
      errors.length === 1 && /value\.a\[0\].*serializer/.test(`${errors}`) && !(await cache.getItem('a')),
      `${errors}`,
    );
  }
});

clusterTest('an integer beyond 2^53 is read exactly, or is an error', async (fixture) => {
  const cache = fixture.connect({ localCache: {} });
  const text = '{"id":9007199254740993,"ids":[-1234567890123456800,9007199254740991],"text":"\\":9007199254740993"}';
  const value = { id: 2n ** 53n + 1n, ids: [-1234567890123456800n, 2 ** 53 - 1], text: '":9007199254740993' };
  await fixture.api('POST', 'cache/set', `{"key":"k","value":${text}}`);
  const [exported] = await collect(cache.export());
  const reads = [cache.get('k'), cache.getOrLoad('k', fail, { ttl }), cache.getItem('k').then((item) => item?.value)];
  const batches = [(await cache.getMany(['k']))[0], (await cache.transact([{ op: 'get', key: 'k' }]))[0]?.value];
  deepEqual([...(await Promise.all(reads)), ...batches, exported.value], Array(6).fill(value));
  ok(exported.line.includes(text));
  throws(() => JSON.stringify(exported.record), TypeError);

  const numbers = [2 ** 53, -(2 ** 60), 1e20, 1e300, 0.1234567890123456];
  await Promise.all([cache.set('a', numbers), cache.setMany([['b', numbers]]), cache.warm({ c: numbers })]);
  deepEqual(await cache.getMany(['a', 'b', 'c']), Array(3).fill(numbers));

  const safe = Number.MAX_SAFE_INTEGER;
  deepEqual(
    [await cache.incr('n', safe), await cache.hincr('h', 'n', safe), await cache.zincr('z', 'n', 1e18)],
    [safe, safe, 1e18],
  );
  await rejects(cache.incr('n', 2), { name: 'RangeError', message: /applied.*9007199254740993/ });
  await rejects(cache.hincr('h', 'n', 2), RangeError);
  await rejects(cache.transact([{ op: 'incr', key: 'n' }]), RangeError);
});

clusterTest('JSON that the cache refuses reaches the caller', async ({ cache }) => {
  for (const value of ['\ud83d', JSON.parse('['.repeat(200) + ']'.repeat(200))]) {
    deepEqual(await cache.getOrLoad('k', () => value, { ttl }), value);
  }
});

clusterTest('a serializer takes other results, and is not served items of another format', async ({ cache }) => {
  const value = { prices: new Map([[1n, new Date(0)]]) };
  await cache.set('k', 'stale', { ttl: 1, staleTtl: 600 });
  await until(async () => (await cache.get('k')) === undefined);
  for (const options of [{ serializer, staleTtl: 600 }, { serializer: JSON }, {}, { serializer }]) {
    const expected = options.serializer === serializer ? value : [1];
    for (const loader of [() => expected, fail])
      deepEqual(await cache.getOrLoad('k', loader, { ttl, ...options }), expected);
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
