/** The public client. */

import { checkArguments, clientOptions } from './arguments.js';
import type { Combine } from './combiner.js';
import { type ApiKey, Credential } from './credential.js';
import type { Key } from './encoding.js';
import { codeOf, Load, type LoadOptions } from './load.js';
import { Loading } from './loading.js';
import { type LocalCacheOptions, LocalStore } from './local.js';
import { inKey, inRefusal } from './obstacles.js';
import { within } from './time.js';
import { Transport } from './transport.js';
import { markOf } from './variants.js';
import { warnOnce } from './warnings.js';

export interface ClientOptions {
  /**
   * An API key, a JSON Web Token, or a function that returns the current one before each request.
   *
   * The function may be async. It should cache its token. After a 401, the request is sent once more if the function
   * returns another token. If the function fails, the error is an `UnavailableError` with the code `no_token`, which
   * counts as an outage.
   */
  apiKey?: ApiKey;
  namespace?: string;
  /**
   * The seconds that one attempt may take, 10 by default. It is also the longest `Retry-After` that is waited for.
   *
   * For `invalidate`, `warmFrom` and `export`, it limits only the time without progress.
   */
  timeout?: number;
  /** How often all routers are tried again, 2 by default. */
  retries?: number;
  /** Turns the in-process cache on. Its event stream keeps the process alive until `close` is called. */
  localCache?: LocalCacheOptions;
  /** Gets warnings, the errors that no caller sees, such as a failed background refresh, and the first of an outage. The default is `console.warn`. */
  onError?: (error: unknown) => void;
  /**
   * Which concurrent calls share a request. The default is `reads`, or `none` with `fetch`, which might treat callers
   * differently.
   *
   * `all` also combines each `set` without a condition, so one slow node delays all writes of a batch. A batch counts
   * once against a rate limit, and the access log does not name its keys.
   */
  combine?: Combine;
  /** Sends the requests. The default is `node:http` in Node.js, and the global `fetch` elsewhere. */
  fetch?: typeof fetch;
}

export interface CachedOptions<A extends unknown[], This = unknown> extends Omit<LoadOptions, 'tags'> {
  /** Returns the cache key for the function's arguments. For a method, `this` is its object. */
  key: (this: This, ...args: A) => Key;
  tags?: readonly string[] | ((this: This, ...args: A) => readonly string[]);
}

/** A function whose results are cached. */
export interface CachedFunction<A extends unknown[], T> {
  (...args: A): Promise<T>;
  /** Deletes the cached result for these arguments. If `key` uses `this`, write `method.invalidate.call(object, …)`. */
  invalidate(...args: A): Promise<boolean>;
}

/** What `key` gets as `this` when `invalidate` was not given the object. Any other value would yield a wrong key without an error. */
const MISSING_OBJECT = new Proxy(
  {},
  {
    get() {
      throw new TypeError('The key depends on `this`, so call object.method.invalidate.call(object, …)');
    },
  },
);

const logToConsole = (error: unknown) => console.warn(`Ringhold: ${error}`);

export class Client extends Loading {
  /** `urls` names one router, or several as an array or separated by commas. */
  constructor(urls: string | readonly string[] = 'http://localhost:8000', given: ClientOptions = {}) {
    const onError = typeof given?.onError === 'function' ? given.onError : logToConsole;
    const warn = warnOnce(onError, given);
    const options = (clientOptions(given, 'Argument 2 of Client', { warn }) as ClientOptions) ?? {};
    const { apiKey, namespace, timeout = 10, retries = 2, localCache } = options;
    const list = typeof urls === 'string' ? urls.split(',').map((url) => url.trim()) : urls;
    if (
      !Array.isArray(list) ||
      list.length === 0 ||
      !list.every((url) => /^https?:\/\//.test(url) && !new URL(url).username)
    ) {
      throw new TypeError(
        'Give the URL of at least one router, starting with http:// or https:// and without a user name',
      );
    }
    const transport = new Transport(list, {
      credential: new Credential(typeof apiKey === 'function' ? apiKey.bind(given) : apiKey, namespace, timeout),
      timeout,
      retries,
      fetch: options.fetch,
      onError: onError.bind(given),
      warn,
    });
    const combine = options.combine ?? (options.fetch ? 'none' : 'reads');
    super(transport, localCache && new LocalStore(localCache, transport), combine);
  }

  /**
   * Wraps a function or a method so that its results are cached with `getOrLoad`. Releases that differ in the
   * function's source text or in its serializer keep their results side by side.
   *
   * The first variant is stored under the key, and is what a plain `get` returns. The others cost a second read, and
   * are served only while the first exists. For a method, the loader, `key` and `tags` get the object as `this`.
   */
  cached<A extends unknown[], T, This = unknown>(
    loader: (this: This, ...args: A) => T | Promise<T>,
    { key, tags, ...options }: CachedOptions<A, This>,
  ): CachedFunction<A, T> {
    const client = this;
    const mark = markOf(loader, ...codeOf(options.serializer));
    async function call(this: unknown, ...args: A): Promise<T> {
      const object = this as This;
      const ownTags = typeof tags === 'function' ? [tags.apply(object, args) ?? []].flat() : tags;
      const ownKey = key.apply(object, args);
      const load = Object.assign(() => loader.apply(object, args), { original: loader, mark });
      const settings = { ...options, tags: ownTags };
      if (typeof ownKey === 'string' || ownKey instanceof Uint8Array) return client.getOrLoad(ownKey, load, settings);
      // `getOrLoad` would throw for a key of the wrong type, but this one comes from the call's data.
      return (await new Load('', ownKey, load, settings, client.transport.warn).run<T>()).result;
    }
    async function invalidate(this: unknown, ...args: A): Promise<boolean> {
      const ownKey = key.apply((this === call || this === undefined ? MISSING_OBJECT : this) as This, args);
      const obstacle = inKey(ownKey);
      if (obstacle?.kind === 'keyType')
        client.transport.warn(
          `invalidate ${key}`,
          `No result of ${loader.name || 'a cached function'} can be invalidated, because ${obstacle.cause}`,
        );
      // No call has stored a result under a key that cannot be sent, or that the cache refuses.
      if (obstacle) return false;
      return client.delete(ownKey, { backend: options.backend }).catch((error) => {
        if (error.status === 422 && inRefusal(error)) return false;
        throw error;
      });
    }
    return Object.assign(call, { invalidate });
  }

  /** Stops the in-process cache, and waits up to `timeout` for background refreshes. */
  async close(): Promise<void> {
    await this.local?.close();
    await within(this.transport.options.timeout, Promise.all(this.background));
    this.transport.routers.stopProbes();
  }

  static {
    checkArguments(Client.prototype, (client) => client.transport);
  }
}
