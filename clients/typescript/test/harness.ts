/** Routers, clients and helpers for the tests. `.ci/clients` starts the cluster that the environment names. */

import { ok } from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Client, type ClientOptions } from '../src/index.js';

export const { RINGHOLD_URL: URL, CACHE_API_KEY: API_KEY, RINGHOLD_BINARY: BINARY } = process.env;
const PATIENCE_MS = 30_000;

export async function until<T>(condition: () => T | Promise<T>): Promise<T> {
  for (const deadline = Date.now() + PATIENCE_MS; ; ) {
    const result = await condition();
    if (result) return result;
    ok(Date.now() < deadline, `${condition} did not come true in time`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/** A promise that is fulfilled by `open`. */
export function gate() {
  let open = () => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { open, opened };
}

/** Sees each response before the client does, and may wait or throw. */
type Hook = (response: Response, init?: RequestInit) => unknown;

/** One test's namespace, and everything that must be stopped after the test. */
export class Fixture {
  readonly namespace = Math.random().toString(36).slice(2);
  readonly errors: unknown[] = [];
  readonly cleanups: (() => Promise<void>)[] = [];
  readonly cache = this.connect();

  connect({ urls = URL, hook, ...options }: ClientOptions & { urls?: string | string[]; hook?: Hook } = {}): Client {
    const observed: typeof fetch = async (url, init) => {
      const response = await fetch(url, init);
      await hook?.(response, init);
      return response;
    };
    const onError = (error: unknown) => this.errors.push(error);
    const client = new Client(urls, {
      apiKey: API_KEY,
      namespace: this.namespace,
      fetch: hook && observed,
      onError,
      ...options,
    });
    this.cleanups.push(() => client.close());
    return client;
  }

  /** Calls the REST API without the client under test. */
  async api(method: string, path: string, body?: object) {
    const headers = { 'X-API-Key': API_KEY, 'X-Cache-Namespace': this.namespace, 'Content-Type': 'application/json' };
    const response = await fetch(`${URL}/api/${path}`, { method, headers, body: JSON.stringify(body) });
    ok(response.ok, `${path}: ${response.status}`);
    return response.json();
  }

  /** Starts one more router. With `nodes`, it looks for the cluster there, and never becomes ready. */
  async router(nodes?: string) {
    const cluster: { nodes: { addresses: { rpc: string } }[] } = await this.api('GET', 'cluster');
    const args = [
      'router',
      '--port',
      '0',
      '--redis-port',
      'off',
      '--nodes',
      nodes ?? cluster.nodes.map((node) => node.addresses.rpc).join(),
    ];
    const env = {
      CACHE_AUTH_ENABLED: 'true',
      CACHE_API_KEY: API_KEY,
      ...(nodes && { CACHE_REQUEST_TIMEOUT_MS: '100' }),
    };
    const child = spawn(BINARY, args, { env, stdio: ['ignore', 'ignore', 'pipe'] });
    const exit = gate();
    child.on('exit', exit.open);
    const kill = async () => {
      child.kill('SIGKILL');
      await exit.opened;
    };
    this.cleanups.push(kill);
    let log = '';
    child.stderr.on('data', (data) => {
      log += data;
    });
    const address = await until(() => /serves the REST API","address":"(.+?)"/.exec(log)?.[1]);
    const url = `http://${address}`;
    if (!nodes) await until(async () => (await fetch(`${url}/readyz`)).ok);
    /** The router's threads go on until one of them has taken the signal. */
    const pause = async () => {
      child.kill('SIGSTOP');
      await until(() => readFileSync(`/proc/${child.pid}/stat`, 'utf8').includes(') T '));
    };
    return { url, kill, pause, signal: (name: string) => child.kill(name) };
  }
}

export function clusterTest(name: string, body: (fixture: Fixture) => Promise<void>): void {
  test(name, { timeout: 2 * PATIENCE_MS }, async () => {
    const fixture = new Fixture();
    try {
      await body(fixture);
    } finally {
      await Promise.all(fixture.cleanups.map((cleanup) => cleanup()));
    }
  });
}
