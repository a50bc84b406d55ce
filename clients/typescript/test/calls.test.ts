/** Each call of the client, and how it encodes keys and values. */

import { deepEqual, equal, ok, rejects, throws } from 'node:assert/strict';
import { BatchError, Client, type Key } from '../src/index.js';
import { clusterTest, collect, URL } from './harness.js';

const BYTES = Uint8Array.of(255, 0, 37);
const KEYS: Key[] = [
  'a/b?c#d %41+ü😀',
  'a/../b',
  '...',
  '%2e',
  '',
  'line\nbreak',
  '\x10%41',
  '\x85',
  '\ufeff\n',
  '__proto__',
  BYTES,
];

clusterTest('values come back as they were stored', async ({ cache }) => {
  const large = Uint8Array.from({ length: 300_000 }, (_, at) => at);
  for (const value of [null, false, 1.5, '', 'ü', [1, { a: null }], new Uint8Array(), large]) {
    await cache.set('k', value);
    deepEqual(await cache.get('k'), value);
  }
  equal(await cache.get('other'), undefined);
  for (const value of [undefined, new Map(), 1n]) await rejects(cache.set('k', value), TypeError);
  await rejects(cache.incr('n', NaN), RangeError);
});

clusterTest('keys may have any bytes', async ({ cache }) => {
  for (const [at, key] of KEYS.entries()) {
    await cache.set(key, at);
    deepEqual([await cache.incr(key), await cache.touch(key, 60), await cache.get(key)], [at + 1, true, at + 1]);
  }
  deepEqual(await collect(cache.keys()), [...KEYS].sort());
  deepEqual(
    await cache.getMany(KEYS),
    KEYS.map((_, at) => at + 1),
  );
  for (const key of KEYS) ok(await cache.delete(key));
  for (const key of ['.', '..', '\ud800']) await rejects(cache.delete(key), TypeError);
});

clusterTest('conditions', async ({ cache }) => {
  const version = await cache.set('k', 1, { ttl: 0, tags: ['t'], ifAbsent: true });
  deepEqual(await cache.getItem('k'), { value: 1, version, ttl: null, tags: ['t'] });
  await rejects(cache.set('k', 2, { ifAbsent: true }), { name: 'ConflictError', code: 'condition_not_met' });
  const newer = await cache.set('k', 2, { ifVersion: version });
  await rejects(cache.delete('k', { ifVersion: version }), { name: 'ConflictError' });
  deepEqual([await cache.delete('k', { ifVersion: newer }), await cache.delete('k')], [true, false]);
});

clusterTest('large batches are split, and keys are paged', async ({ cache }) => {
  const keys = Array.from({ length: 1100 }, (_, at) => `k:${at}`);
  await cache.setMany(keys.map((key) => [key, key]));
  deepEqual(await cache.getMany([...keys, 'missing']), [...keys, undefined]);
  deepEqual(await collect(cache.keys({ pattern: 'k:*' })), [...keys].sort());
  equal(await cache.deleteMany([...keys, 'missing']), 1100);
  await cache.setMany(keys.slice(0, 9).map((key) => [key, 'x'.repeat(1_000_000)]));
  equal(await cache.clear(), 9);
});

clusterTest('a batch names the keys that fail', async ({ cache }) => {
  const long = 'x'.repeat(300);
  const error = await cache.setMany(Object.entries({ good: 1, [long]: 2 })).catch((error) => error);
  ok(error instanceof BatchError && error.message.includes('CACHE_MAX_KEY_LENGTH'));
  deepEqual([error.errors.map(({ key }) => key), await cache.get('good')], [[long], 1]);
});

clusterTest('tags and patterns', async ({ cache }) => {
  await cache.setMany(Object.entries({ a: 1, b: 2 }), { tags: ['t', 't'] });
  await cache.setMany(Object.entries({ 'user:1': 1, other: 2 }));
  deepEqual(await collect(cache.keys({ tag: 't' })), ['a', 'b']);
  await rejects(cache.invalidate({ tags: [] }), { code: 'validation_error' });
  deepEqual([await cache.invalidate({ tags: ['t'] }), await cache.invalidate({ pattern: 'user:*' })], [2, 1]);
  deepEqual(await collect(cache.keys()), ['other']);
});

clusterTest('transactions', async ({ cache }) => {
  const [version, sum, item, found] = await cache.transact([
    { op: 'set', key: 'a', value: BYTES, ttl: 0 },
    { op: 'incr', key: 'n', by: 5 },
    { op: 'get', key: 'a' },
    { op: 'delete', key: 'none' },
  ]);
  deepEqual([sum.toFixed(), item?.version, item?.value, found], ['5', version, BYTES, false]);
  const refused = cache.transact([
    { op: 'incr', key: 'n' },
    { op: 'get', key: 'a', ifAbsent: true },
  ]);
  await rejects(refused, { name: 'ConflictError', message: /Operation 1/ });
  equal(await cache.get('n'), 5);
});

clusterTest('counters stay within their bounds', async ({ cache }) => {
  deepEqual([await cache.incr('stock', 3, { max: 3 }), await cache.incr('stock', -2, { min: 0 })], [3, 1]);
  const beyond = { name: 'ConflictError', code: 'out_of_bounds' };
  await rejects(cache.incr('stock', -2, { min: 0 }), beyond);
  await rejects(cache.incr('stock', 3, { max: 3 }), beyond);
  await rejects(cache.transact([{ op: 'incr', key: 'stock', by: -2, min: 0 }]), beyond);
  await rejects(cache.incr('stock', -2, { min: NaN }), RangeError);
  equal(await cache.get('stock'), 1);
});

clusterTest('hashes and sets', async ({ cache }) => {
  const fields = new Map(KEYS.map((key) => [key, key]));
  equal(await cache.hset('h', fields, { ttl: 600 }), KEYS.length);
  deepEqual(await cache.hgetall('h'), fields);
  deepEqual(await Promise.all(KEYS.map((key) => cache.hget('h', key))), KEYS);
  deepEqual(
    [await cache.hincr('h', 'n', 2.5), await cache.hdel('h', ['n', 'none']), await cache.hget('h', 'n')],
    [2.5, 1, undefined],
  );
  deepEqual([await cache.sadd('s', ['a', BYTES, 'a']), await cache.srem('s', ['a'])], [2, 1]);
  deepEqual(
    [await cache.smembers('s'), await cache.sismember('s', BYTES), await cache.sismember('s', 'a')],
    [new Set([BYTES]), true, false],
  );
  await rejects(cache.smembers('h'), { name: 'ConflictError', code: 'wrong_type' });
  await rejects(cache.sadd('h', ['a']), { name: 'ConflictError', code: 'wrong_type' });
});

clusterTest('sorted sets and lists', async ({ cache }) => {
  deepEqual(
    [
      await cache.zadd('z', { low: -Infinity, a: 1, b: 2 }),
      await cache.zincr('z', 'a', 1.5),
      await cache.zrem('z', ['b']),
    ],
    [3, 2.5, 1],
  );
  deepEqual(await cache.zrange('z'), Object.entries({ low: -Infinity, a: 2.5 }));
  deepEqual(await cache.zrange('z', { limit: 1, reverse: true }), [['a', 2.5]]);
  deepEqual([await cache.zscore('z', 'a'), await cache.zscore('z', 'b')], [2.5, undefined]);
  const values = Array.from({ length: 1100 }, (_, at) => `${at}`);
  deepEqual([await cache.push('l', values.slice(0, 600)), await cache.push('l', values.slice(600))], [600, 1100]);
  await cache.push('l', [BYTES], { side: 'left' });
  deepEqual([await cache.pop('l'), await cache.pop('none'), await cache.size('l')], [BYTES, undefined, 1100]);
  deepEqual(
    [await cache.lrange('l'), await cache.lrange('l', { limit: 2, reverse: true })],
    [values, ['1099', '1098']],
  );
});

clusterTest('API keys and namespaces', async (fixture) => {
  const { cache, namespace } = fixture;
  await cache.set('k', 1);
  equal(await fixture.connect({ namespace: `${namespace}-other` }).get('k'), undefined);
  const { api_key: key } = await fixture.api('POST', 'keys', {
    name: namespace,
    scopes: ['read'],
    namespaces: [namespace],
  });
  const reader = fixture.connect({ apiKey: key });
  equal(await reader.getOrLoad('k', () => 2, { ttl: 60 }), 1);
  await rejects(reader.set('k', 2), { status: 403 });
  await rejects(
    fixture.connect({ apiKey: 'wrong' }).getOrLoad('k', () => 2, { ttl: 60 }),
    { status: 401 },
  );
  for (const urls of [[], 'localhost:8000']) throws(() => new Client(urls), TypeError);
  throws(() => new Client(URL, { apiKey: 'sec\nret' }), { message: /printable ASCII$/ });
});
