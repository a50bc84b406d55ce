/** What the client uses of Node.js: above all `node:http`, which takes a fraction of the CPU time of its `fetch`. */

import type { Exchange, Incoming, Library } from './libraries.js';

/** An unused connection is closed after this long, as with `fetch`. Proxies keep one for 5 seconds or more. */
const IDLE_MS = 4000;

interface Emitter {
  on(event: string, listener: (value: never) => void): unknown;
  destroy(reason?: Error): void;
}

interface NodeResponse extends Emitter, AsyncIterable<Uint8Array> {
  statusCode: number;
  headers: Record<string, string | undefined>;
}

/** `node:http` or `node:https`. */
interface HttpModule {
  Agent: new (options: object) => object;
  globalAgent: { options: object };
  request(options: object): Emitter & { reusedSocket: boolean; end(body?: string | Uint8Array): void };
}

type NodeBuffer = Uint8Array & { toString(encoding?: 'base64'): string };

const runtime = globalThis as unknown as {
  process?: { versions?: { node?: string } };
  navigator?: { userAgent?: string };
  setImmediate(work: () => void): void;
  Buffer: {
    byteLength(body: string | Uint8Array): number;
    concat(parts: Uint8Array[]): NodeBuffer;
    from(text: string, encoding: 'base64'): NodeBuffer;
    from(memory: ArrayBufferLike, offset: number, length: number): NodeBuffer;
  };
};

/** The globals of Node.js. Deno, Bun and edge runtimes imitate them, but have a fast `fetch` and name themselves. */
export const node =
  runtime.process?.versions?.node && /^Node/.test(runtime.navigator?.userAgent ?? 'Node')
    ? // The global function may be that of a test's fake clock.
      { Buffer: runtime.Buffer, setImmediate: (loadedModule<typeof runtime>('timers') ?? runtime).setImmediate }
    : undefined;

/** Returns undefined before Node.js 20.16. */
function loadedModule<T>(name: string): T | undefined {
  return Object(runtime.process).getBuiltinModule?.(name);
}

/** Bundlers for browsers must not try to resolve the module, so its name is computed. */
export function importBuiltIn<T>(name: string): Promise<T> {
  // Test runners with a sandbox of their own may have no dynamic import.
  const loaded = loadedModule<T>(name);
  return loaded
    ? Promise.resolve(loaded)
    : import(/* webpackIgnore: true */ /* @vite-ignore */ ['node', name].join(':'));
}

/** The way to one router. */
interface Route {
  http: HttpModule;
  agent: object;
  url: URL;
  hostname: string;
  root: string;
}

export async function throughNode(urls: readonly string[]): Promise<Library> {
  const routes = new Map<string, Route>();
  for (const base of urls) {
    const url = new URL(base);
    const http = await importBuiltIn<HttpModule>(url.protocol.slice(0, -1));
    // The global agent has the certificates and proxies that the application has set for the whole process.
    const { Agent, globalAgent } = http;
    const options = { ...globalAgent.options, keepAlive: true, timeout: IDLE_MS };
    const agent = globalAgent.constructor === Agent ? new Agent(options) : globalAgent;
    const hostname = url.hostname.replace(/^\[|\]$/g, '');
    routes.set(base, { http, agent, url, hostname, root: url.pathname.replace(/\/$/, '') });
  }
  return ({ method, base, target, headers, body }) => {
    const { http, agent, url, hostname, root } = routes.get(base) as Route;
    // Tracing libraries copy the headers, and would garble a list of them.
    const all = method === 'GET' ? headers : { ...headers, 'Content-Length': runtime.Buffer.byteLength(body ?? '') };
    const request = http.request({ agent, hostname, port: url.port, method, path: root + target, headers: all });
    const exchange: Exchange = {
      response: new Promise((resolve, reject) => {
        request.on('error', reject);
        request.on('response', (response: NodeResponse) => resolve(new NodeIncoming(response)));
      }),
      abort: (reason) => request.destroy(reason),
    };
    if (!request.reusedSocket) {
      request.on('socket', (socket: Emitter & { connecting: boolean }) => {
        exchange.isUnsent = socket.connecting;
        socket.on(url.protocol === 'https:' ? 'secureConnect' : 'connect', () => {
          exchange.isUnsent = false;
        });
      });
    }
    request.end(body);
    return exchange;
  };
}

class NodeIncoming implements Incoming {
  readonly status: number;
  readonly headers = this;

  constructor(private readonly response: NodeResponse) {
    this.status = response.statusCode;
  }

  get(name: string): string | undefined {
    return this.response.headers[name.toLowerCase()];
  }

  text(): Promise<string> {
    return this.#collect((parts) => (parts.length === 1 ? parts[0] : runtime.Buffer.concat(parts)).toString());
  }

  /** A Buffer may share its memory with other data, which the application must not see. */
  bytes(): Promise<Uint8Array> {
    return this.#collect((parts) => {
      const all = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
      let at = 0;
      for (const part of parts) {
        all.set(part, at);
        at += part.length;
      }
      return all;
    });
  }

  reader() {
    const parts = this.response[Symbol.asyncIterator]();
    return { read: () => parts.next(), cancel: async () => this.response.destroy() };
  }

  #collect<T>(join: (parts: Uint8Array[]) => T): Promise<T> {
    return new Promise<Uint8Array[]>((resolve, reject) => {
      const parts: Uint8Array[] = [];
      this.response.on('data', (part: Uint8Array) => parts.push(part));
      this.response.on('end', () => resolve(parts));
      this.response.on('error', reject);
    }).then(join);
  }
}
