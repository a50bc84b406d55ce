/** How the client goes on while the cache is sick or a proxy misbehaves, and how it comes back. */

import { deepEqual, equal, ok, rejects } from 'node:assert/strict';
import { clusterTest, fail, URL, until } from './harness.js';

const ttl = 600;

/** A load balancer that may respond in place of the router, and that hides `/readyz`. */
function balancer() {
  const proxy = {
    requests: [] as string[],
    respond: undefined as ((url: string) => Promise<Response | undefined>) | undefined,
    fetch: (async (url, init): Promise<Response> => {
      if (`${url}`.includes('/readyz')) return new Response('', { status: 503 });
      proxy.requests.push(`${init?.method} ${url}`);
      return (await proxy.respond?.(`${url}`)) ?? fetch(url, init);
    }) as typeof fetch,
  };
  return proxy;
}

clusterTest('the loader stands in while a router has no cluster', async (fixture) => {
  const node = await fixture.loneNode();
  // A request that waited for this router's own timeout would outlast the test.
  const router = await fixture.router(node.address, 60_000);
  const isReady = async () => (await fetch(`${router.url}/readyz`)).ok;
  await until(isReady);
  const cache = fixture.connect({ urls: router.url, timeout: 90 });
  await cache.set('k', 'cached');
  node.signal('SIGSTOP');
  await until(async () => !(await isReady()));
  for (let call = 0; call < 20; call++) equal(await cache.getOrLoad('k', () => 'loaded', { ttl }), 'loaded');
  equal(fixture.errors.length, 1);
  node.signal('SIGCONT');
  await until(async () => (await cache.getOrLoad('k', () => 'loaded', { ttl })) === 'cached');
});

clusterTest('one slow failure is enough where readiness is hidden', async (fixture) => {
  const proxy = balancer();
  const cache = fixture.connect({ fetch: proxy.fetch });
  await cache.set('k', 'cached');
  for (const outage of [1, 2]) {
    proxy.respond = () => new Promise((resolve) => setTimeout(() => resolve(new Response('', { status: 504 })), 1100));
    proxy.requests.length = 0;
    for (let call = 0; call < 20; call++) equal(await cache.getOrLoad(`k${call}`, () => 1, { ttl }), 1);
    ok(proxy.requests.length < 20, 'beside the first read, there are only probes');
    proxy.respond = undefined;
    await until(async () => (await cache.getOrLoad('k', () => 'loaded', { ttl })) === 'cached');
    equal(fixture.errors.length, outage);
  }
});

clusterTest('after one closed connection a read is repeated, and the router stays in use', async (fixture) => {
  const losses: string[] = [];
  const hook = ({ url }: Response) =>
    losses.length && url.includes(losses[0]) && Promise.reject(new Error(losses.pop()));
  const cache = fixture.connect({ hook, retries: 0 });
  await cache.set('k', 1);
  for (let round = 0; round < 3; round++) {
    losses.push('/get/k');
    deepEqual([await cache.getOrLoad('k', fail, { ttl }), await cache.getOrLoad('k', fail, { ttl })], [1, 1]);
  }
  losses.push('/incr/');
  await rejects(cache.incr('k'), { outcome: 'unknown' });
  equal(await cache.getOrLoad('k', fail, { ttl }), 2);
  // The response that grants the lease is lost, so waiting for the lease would take an hour.
  losses.push('lease=');
  deepEqual([await cache.getOrLoad('other', () => 3, { ttl, lease: 3600 }), losses, fixture.errors], [3, [], []]);
});

clusterTest('a write goes to the next router after a failed handshake', async (fixture) => {
  for (const url of [await fixture.untrustedServer(), URL.replace('http:', 'https:')]) {
    await rejects(fixture.connect({ urls: url, retries: 0 }).incr('n'), { outcome: 'not_applied' });
    const cache = fixture.connect({ urls: [url, URL], retries: 0 });
    deepEqual([await cache.incr(url), await cache.incr(url)], [1, 2]);
  }
});

clusterTest('Retry-After may be a date', async (fixture) => {
  const proxy = balancer();
  const headers = { 'Retry-After': new Date(Date.now() + 3_600_000).toUTCString() };
  proxy.respond = async () => new Response('', { status: 429, headers });
  const error = await fixture
    .connect({ fetch: proxy.fetch })
    .incr('n')
    .catch((error) => error);
  ok(error.retryAfter > 3000 && error.retryAfter <= 3600 && proxy.requests.length === 1);
});

clusterTest('a web page is neither a value nor a stream', async (fixture) => {
  const proxy = balancer();
  proxy.respond = async () => new Response('<html>', { status: proxy.requests.length < 10 ? 200 : 401 });
  const cache = fixture.connect({ fetch: proxy.fetch });
  await rejects(cache.events().next(), { message: /not an event stream/ });
  await rejects(cache.get('k'), { name: 'RingholdError', message: /not JSON/ });
  equal(await cache.getOrLoad('k', () => 1, { ttl }), 1);
});

clusterTest('events can outlast an outage', async (fixture) => {
  const proxy = balancer();
  proxy.respond = async () => (proxy.requests.length <= 4 ? new Response('', { status: 503 }) : undefined);
  const cache = fixture.connect({ fetch: proxy.fetch, retries: 0 });
  await rejects(cache.events().next(), { name: 'UnavailableError' });
  const events = cache.events({ reconnect: true });
  deepEqual([(await events.next()).value, fixture.errors.length], [{ kind: 'ready' }, 1]);
  await events.return(undefined);
  await rejects(fixture.connect({ apiKey: 'wrong' }).events({ reconnect: true }).next(), { status: 401 });
});
