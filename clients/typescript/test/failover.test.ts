/** Which requests are retried, where and when. */

import { deepEqual, equal, ok, rejects } from 'node:assert/strict';
import type { Client } from '../src/index.js';
import { clusterTest, URL, until } from './harness.js';

async function count(cache: Client): Promise<number[]> {
  return [await cache.incr('n'), await cache.incr('n'), await cache.incr('n'), await cache.incr('n')];
}

clusterTest('requests go on when a router is killed', async (fixture) => {
  const routers = await Promise.all([fixture.router(), fixture.router()]);
  const served = new Set<string>();
  const cache = fixture.connect({ urls: routers.map(({ url }) => url), hook: ({ url }) => served.add(url) });
  deepEqual([await count(cache), served.size], [[1, 2, 3, 4], 2]);
  await routers[0].kill();
  // A write on a connection that has just died has an unknown outcome. A read goes on to the next router.
  deepEqual([await cache.get('n'), await cache.get('n'), await count(cache)], [4, 4, [5, 6, 7, 8]]);
  deepEqual(await count(fixture.connect({ urls: routers.map(({ url }) => url), retries: 0 })), [9, 10, 11, 12]);
  await routers[1].kill();
  await rejects(cache.get('n'), { name: 'UnavailableError', code: 'unreachable' });
  await rejects(cache.incr('n'), { code: 'unreachable', outcome: 'not_applied' });
});

clusterTest('a router that hangs is avoided until it is back', async (fixture) => {
  const router = await fixture.router();
  await fixture.cache.set('k', 1);
  let served = '';
  const hook = ({ url }: Response) => {
    served = url;
  };
  const cache = fixture.connect({ urls: [router.url, URL], hook, timeout: 5 });
  await router.pause();
  deepEqual([await cache.get('k'), await cache.get('k')], [1, 1]);
  // A write that went to the stopped router would fail with an unknown outcome.
  deepEqual(await count(cache), [1, 2, 3, 4]);
  router.signal('SIGCONT');
  await until(async () => (await cache.get('k')) && served.startsWith(router.url));
});

clusterTest('a write whose response is lost is not repeated', async (fixture) => {
  const losses = [new Error('lost')];
  const cache = fixture.connect({ hook: () => losses.length && Promise.reject(losses.pop()) });
  await rejects(cache.incr('n'), { name: 'UnavailableError', outcome: 'unknown' });
  for (const [call, result] of [
    [() => cache.get('n'), 1],
    [() => cache.getMany(['n']), [1]],
    [() => cache.clear(), 0],
  ] as const) {
    losses.push(new Error('lost'));
    deepEqual(await call(), result);
  }
});

clusterTest('a write that was not applied goes to the next router', async (fixture) => {
  // A stopped router keeps its port, and answers nothing there.
  const stopped = await fixture.router();
  stopped.signal('SIGSTOP');
  const isolated = await fixture.router(stopped.url.replace('http://', ''));
  const statuses: number[] = [];
  const cache = fixture.connect({ urls: [isolated.url, URL], hook: ({ status }) => statuses.push(status), retries: 0 });
  deepEqual([await count(cache), statuses.includes(503)], [[1, 2, 3, 4], true]);
  equal(await fixture.connect({ urls: isolated.url }).getOrLoad('k', () => 1, { ttl: 60 }), 1);
});

clusterTest('Retry-After is honoured', async (fixture) => {
  await fixture.api('PUT', `namespaces/${fixture.namespace}/quota`, { max_operations_per_second: 1 });
  const responses: { status: number; at: number }[] = [];
  const cache = fixture.connect({
    urls: [URL, URL],
    hook: ({ status }) => responses.push({ status, at: performance.now() }),
  });
  let sum = 0;
  while (responses.every(({ status }) => status === 200) && sum < 1000) equal(await cache.incr('n'), ++sum);
  const [refused, retried] = responses.slice(sum - 1);
  ok(refused.status === 429 && retried.at - refused.at >= 1000);
});

clusterTest('a long Retry-After is left to the caller', async (fixture) => {
  const { api_key: key } = await fixture.api('POST', 'keys', {
    name: fixture.namespace,
    scopes: ['read'],
    rate_limit_per_minute: 1,
  });
  const statuses: number[] = [];
  const cache = fixture.connect({ apiKey: key, hook: ({ status }) => statuses.push(status) });
  await cache.get('k');
  await rejects(cache.get('k'), { name: 'UnavailableError', code: 'rate_limited' });
  deepEqual(statuses, [200, 429]);
});

clusterTest('a removal is awaited while it reports progress', async (fixture) => {
  const type = 'application/vnd.ringhold.progress+ndjson';
  const invalidate = (reports: number, end: string) => {
    const reporting: typeof fetch = async (_, init) => {
      ok(new Headers(init?.headers).get('Accept')?.includes(type));
      const lines = [...Array(reports).fill('{"ranges":1,"ranges_total":4,"deleted_count":2}\n'), end];
      const pull = async (body: ReadableStreamDefaultController) => {
        await new Promise((resolve) => setTimeout(resolve, 100));
        if (init?.signal?.aborted) body.error(init.signal.reason);
        else if (lines.length) body.enqueue(new TextEncoder().encode(lines.shift()));
        else body.close();
      };
      return new Response(new ReadableStream({ pull }), { headers: { 'Content-Type': type } });
    };
    return fixture.connect({ fetch: reporting, timeout: 1, retries: 0 }).invalidate({ pattern: '*:a' });
  };
  equal(await invalidate(12, '{"status":200}\n{"deleted_count":7}\n'), 7);
  const failed = '{"status":503}\n{"code":"incomplete","detail":"no","request_id":"1"}\n';
  await rejects(invalidate(1, failed), { code: 'incomplete' });
  await rejects(invalidate(1, '{"status":200}\n'), { code: 'unreachable' });
});
