/** A program for the TypeScript client 0.2.0. It must keep compiling and working without any change. */

import { deepEqual, equal, rejects } from 'node:assert/strict';
import { Client, ConflictError } from 'ringhold-client';

class Preferences {
  declare theme?: string;
}

const namespace = Math.random().toString(36).slice(2);
const settings = { url: process.env.RINGHOLD_URL, apiKey: process.env.CACHE_API_KEY, namespace, timeout: 30 };
const policy = { prefix: 'user:', ttl: 600, tags: ['users'] };
const cache = new Client(settings.url, settings);

const version = await cache.set(`${policy.prefix}1`, { name: 'Ann' }, policy);
await rejects(cache.set('user:1', null, { ifAbsent: true }), ConflictError);
for await (const key of cache.keys({ pattern: 'user:*' })) equal(key, 'user:1');
equal(await cache.delete('user:1', { ifVersion: version }), true);
await cache.setMany(new Map([['a', Uint8Array.of(255)]]));
deepEqual(await cache.getMany(['a', 'b']), [Uint8Array.of(255), undefined]);
deepEqual(await cache.transact([{ op: 'incr', key: 'visits' }]), [1]);
await cache.zadd('scores', { ann: 12, bob: 7 });
deepEqual(await cache.zrange('scores', { limit: 1, reverse: true }), [['ann', 12]]);

let loads = 0;
const query = (id: number) => ({ id, load: ++loads, preferences: new Preferences() });
const loadUser = cache.cached(query, { ...policy, key: (id) => policy.prefix + id });
deepEqual([await loadUser(2), await loadUser(2)], Array(2).fill({ id: 2, load: 1, preferences: {} }));
equal(await loadUser.invalidate(2), true);
equal((await loadUser(2)).load, 2);
equal(await cache.invalidate({ tags: policy.tags }), 1);
await cache.close();
