/** Routers, clients and helpers for the tests. `.ci/clients` starts the cluster that the environment names. */

import { ok } from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:https';
import { tmpdir } from 'node:os';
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

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all = [];
  for await (const item of items) all.push(item);
  return all.sort();
}

export function fail(): never {
  throw new RangeError('The loader has failed');
}

/** A promise that is fulfilled by `open`. */
export function gate() {
  let open = () => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { open, opened };
}

/** Sees each response of the API before the client does, and may wait or throw. */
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
      if (!response.url.includes('/readyz')) await hook?.(response, init);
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
  async api(method: string, path: string, body?: object | string) {
    const headers = { 'X-API-Key': API_KEY, 'X-Cache-Namespace': this.namespace, 'Content-Type': 'application/json' };
    const response = await fetch(`${URL}/api/${path}`, {
      method,
      headers,
      body: typeof body === 'string' ? body : JSON.stringify(body),
    });
    ok(response.ok, `${path}: ${response.status}`);
    return response.json();
  }

  /** Starts one more router. With `nodes`, it looks for the cluster there, and is returned before it is ready. */
  async router(nodes?: string, timeoutMs = 100, settings: Record<string, string> = {}) {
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
      ...settings,
      ...(nodes && { CACHE_REQUEST_TIMEOUT_MS: `${timeoutMs}` }),
    };
    const { child, kill, output } = this.#start(args, env);
    const address = await until(() => /serves the REST API","address":"(.+?)"/.exec(output())?.[1]);
    const url = `http://${address}`;
    if (!nodes) await until(async () => (await fetch(`${url}/readyz`)).ok);
    /** The router's threads go on until one of them has taken the signal. */
    const pause = async () => {
      child.kill('SIGSTOP');
      await until(() => readFileSync(`/proc/${child.pid}/stat`, 'utf8').includes(') T '));
    };
    return { url, kill, pause, signal: (name: string) => child.kill(name) };
  }

  /** Starts one more router with these settings, and returns its URL. */
  async routerWith(settings: Record<string, string>): Promise<string> {
    return (await this.router(undefined, undefined, settings)).url;
  }

  /** Starts a cluster of one node, which a test may stop without harm to the other tests. */
  async loneNode() {
    const args = ['dev', '--port', '0', '--redis-port', 'off', '--data', 'data'];
    const { child, output } = this.#start(args, { RINGHOLD_DEV_NODES: '1', RINGHOLD_DEV_NODE_PORT: '0' });
    const port = await until(() => /API +http:\/\/localhost:(\d+)\s/.exec(output())?.[1]);
    const status = async () => (await fetch(`http://127.0.0.1:${port}/api/cluster`)).json();
    const address: string = await until(async () => (await status()).nodes?.[0]?.addresses.rpc);
    return { address, signal: (name: string) => child.kill(name) };
  }

  /** Starts an HTTPS server whose certificate no client trusts, and returns its URL. */
  async untrustedServer(): Promise<string> {
    const cwd = mkdtempSync(`${tmpdir()}/ringhold-`);
    execFileSync(BINARY, ['certs', 'init', '127.0.0.1'], { cwd, stdio: 'ignore' });
    const [cert, key] = ['crt', 'key'].map((kind) => readFileSync(`${cwd}/certs/127.0.0.1/tls.${kind}`, 'utf8'));
    rmSync(cwd, { recursive: true });
    const server = createServer({ cert, key });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    this.cleanups.push(async () => server.close());
    return `https://127.0.0.1:${server.address().port}`;
  }

  #start(args: string[], env: object) {
    const cwd = mkdtempSync(`${tmpdir()}/ringhold-`);
    const child = spawn(BINARY, args, { env, cwd, stdio: ['ignore', 'pipe', 'pipe'] });
    const exit = gate();
    child.on('exit', exit.open);
    const kill = async () => {
      child.kill('SIGKILL');
      await exit.opened;
      rmSync(cwd, { recursive: true, force: true });
    };
    this.cleanups.push(kill);
    let output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (data) => {
        output += data;
      });
    }
    return { child, kill, output: () => output };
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
