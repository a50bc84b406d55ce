/** A function in `apiKey` returns the current token. */

import { deepEqual, equal, ok, rejects } from 'node:assert/strict';
import { webcrypto as crypto } from 'node:crypto';
import { clusterTest, type Fixture, fail, until } from './harness.js';

const SECRET = 'a secret that only these tests sign with';
const ttl = 600;

async function token(lifetime: number): Promise<string> {
  const encode = (binary: string) => btoa(binary).replace(/=/g, '').replace(/\+/g, '-').replace(/\//g, '_');
  const bytes = (text: string) => new TextEncoder().encode(text);
  const parts = [{ alg: 'HS256' }, { scopes: ['read', 'write'], exp: Math.floor(Date.now() / 1000) + lifetime }];
  const content = parts.map((part) => encode(JSON.stringify(part))).join('.');
  const key = await crypto.subtle.importKey('raw', bytes(SECRET), { name: 'HMAC', hash: 'SHA-256' }, false, ['sign']);
  return `${content}.${encode(String.fromCharCode(...new Uint8Array(await crypto.subtle.sign('HMAC', key, bytes(content)))))}`;
}

/** A credential that ends when the test says so, as a token does when it expires. */
async function rotating(fixture: Fixture) {
  let count = 0;
  const create = () =>
    fixture.api('POST', 'keys', { name: `${fixture.namespace}-${++count}`, scopes: ['read', 'write'] });
  let current = await create();
  const rotate = async () => {
    const earlier = current;
    current = await create();
    await fixture.api('DELETE', `keys/${earlier.key.id}`);
  };
  return { apiKey: async () => current.api_key, rotate };
}

clusterTest('each request has the current token, or the next if it has expired', async (fixture) => {
  const urls = await fixture.routerWith({ CACHE_JWT_SECRET: SECRET });
  let [current, requests] = [`${await token(600)}\n`, 0];
  const cache = fixture.connect({ urls, apiKey: () => current, hook: () => requests++ });
  equal(await cache.getOrLoad('k', () => 1, { ttl }), 1);
  [current, requests] = [await token(-600), 0];
  await rejects(
    cache.getOrLoad('k', () => 2, { ttl }),
    { status: 401 },
  );
  equal(requests, 1);
  current = await token(700);
  equal(await cache.getOrLoad('k', fail, { ttl }), 1);
  const lifetimes = [-600, 600];
  equal(await fixture.connect({ urls, apiKey: () => token(lifetimes.shift() ?? 0) }).incr('n'), 1);
});

clusterTest('an event stream outlives its credential', async (fixture) => {
  const { apiKey, rotate } = await rotating(fixture);
  let streams = 0;
  const events = fixture.connect({ apiKey, hook: () => streams++ }).events();
  fixture.cleanups.push(async () => void (await events.return(undefined)));
  equal((await events.next()).value.kind, 'ready');
  const next = events.next();
  await rotate();
  await until(() => streams > 1);
  await fixture.cache.set('k', 1);
  equal((await next).value.key, 'k');
});

clusterTest('the in-process cache outlives its credential', async (fixture) => {
  const { apiKey, rotate } = await rotating(fixture);
  const urls: string[] = [];
  const count = (part: string) => urls.filter((url) => url.includes(part)).length;
  const cache = fixture.connect({ apiKey, localCache: {}, hook: ({ url }) => urls.push(url) });
  const isLocal = async (before = count('/get/')) => (await cache.get('k')) === 1 && count('/get/') === before;
  await cache.set('k', 1);
  await until(isLocal);
  const streams = count('/events');
  await rotate();
  await until(() => count('/events') > streams);
  await until(isLocal);
});

clusterTest('the loader stands in while there is no token', async (fixture) => {
  const functions = [
    () => BigInt('secret'),
    () => Promise.reject(),
    () => 'secret\nsecret',
    () => new Promise(() => {}),
  ];
  for (const apiKey of functions as (() => string)[]) {
    fixture.errors.length = 0;
    const cache = fixture.connect({ apiKey, retries: 0, timeout: 0.1 });
    deepEqual([await cache.getOrLoad('k', () => 1, { ttl }), await cache.getOrLoad('k', () => 2, { ttl })], [1, 2]);
    ok(fixture.errors.length === 1 && /^(?!.*secret).*apiKey/.test(`${fixture.errors}`), `${fixture.errors}`);
    await rejects(cache.incr('n'), { name: 'UnavailableError', code: 'no_token', outcome: 'not_applied' });
  }
});
