/** The public client. */

import type { Key } from './encoding.js';
import { Loading, type LoadOptions, within } from './loading.js';
import { type LocalCacheOptions, LocalStore } from './local.js';
import { Transport } from './transport.js';

export interface ClientOptions {
  /** An API key or a JSON Web Token. */
  apiKey?: string;
  namespace?: string;
  /** The seconds that one attempt may take, 10 by default. It is also the longest `Retry-After` that is waited for. */
  timeout?: number;
  /** How often all routers are tried again, 2 by default. */
  retries?: number;
  /** Turns the in-process cache on. Its event stream keeps the process alive until `close` is called. */
  localCache?: LocalCacheOptions;
  /** Gets the errors that no caller sees, such as a failed background refresh. The default is `console.warn`. */
  onError?: (error: unknown) => void;
  /** Replaces the global `fetch`. */
  fetch?: typeof fetch;
}

export interface CachedOptions<A extends unknown[]> extends Omit<LoadOptions, 'tags'> {
  /** Returns the cache key for the function's arguments. */
  key: (...args: A) => Key;
  tags?: readonly string[] | ((...args: A) => readonly string[]);
}

/** A function whose results are cached. */
export interface CachedFunction<A extends unknown[], T> {
  (...args: A): Promise<T>;
  /** Deletes the cached result for these arguments. */
  invalidate(...args: A): Promise<boolean>;
}

export class Client extends Loading {
  /** `urls` names one router, or several as an array or separated by commas. */
  constructor(urls: string | readonly string[] = 'http://localhost:8000', options: ClientOptions = {}) {
    const { apiKey, namespace, timeout = 10, retries = 2, localCache } = options;
    const list = typeof urls === 'string' ? urls.split(',').map((url) => url.trim()) : urls;
    if (list.length === 0 || !list.every((url) => /^https?:\/\//.test(url) && !new URL(url).username)) {
      throw new TypeError(
        'Give the URL of at least one router, starting with http:// or https:// and without a user name',
      );
    }
    // fetch would repeat the value in its error, and so put the API key into logs.
    if (/[^ -~]/.test(`${apiKey}${namespace}`))
      throw new TypeError('The API key and the namespace must be printable ASCII');
    const headers: Record<string, string> = {};
    if (apiKey !== undefined) headers['X-API-Key'] = apiKey;
    if (namespace !== undefined) headers['X-Cache-Namespace'] = namespace;
    const transport = new Transport(list, {
      headers,
      timeout,
      retries,
      fetch: options.fetch ?? ((...args) => fetch(...args)),
    });
    const report = (error: unknown) => {
      try {
        options.onError ? options.onError(error) : console.warn(`Ringhold: ${error}`);
      } catch {
        // A faulty handler must not keep a lease from being released.
      }
    };
    super(transport, localCache && new LocalStore(localCache, transport, report), report);
  }

  /** Wraps a function so that its results are cached with `getOrLoad`. */
  cached<A extends unknown[], T>(
    loader: (...args: A) => T | Promise<T>,
    { key, tags, ...options }: CachedOptions<A>,
  ): CachedFunction<A, T> {
    const call = async (...args: A) =>
      this.getOrLoad(key(...args), () => loader(...args), {
        ...options,
        tags: typeof tags === 'function' ? tags(...args) : tags,
      });
    return Object.assign(call, { invalidate: async (...args: A) => this.delete(key(...args)) });
  }

  /** Stops the in-process cache, and waits up to `timeout` for background refreshes. */
  async close(): Promise<void> {
    await this.local?.close();
    await within(this.transport.options.timeout, Promise.all(this.background));
  }
}
