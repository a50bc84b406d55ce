/** Sends requests to the routers, with failover and retries. */

import { apiError, type ErrorBody, mayRetry, type RingholdError } from './errors.js';

/** For how many seconds a router that could not be reached is left alone. */
const AVOID_SECONDS = 3;
const FIRST_PAUSE = 0.1;

/** A monotonic clock in seconds. */
export const now = () => performance.now() / 1000;

export interface TransportOptions {
  headers: Record<string, string>;
  timeout: number;
  retries: number;
  fetch: typeof fetch;
}

export interface RequestOptions {
  /** JSON text. */
  body?: string;
  params?: Record<string, string | number | boolean | undefined>;
  headers?: Record<string, string>;
  /** The request does no harm if it is applied twice. That holds for every GET. */
  repeatable?: boolean;
  /** There is only one round, and it leaves out the routers that are known to be unreachable. */
  failFast?: boolean;
  /** Seconds to add to the timeout. */
  wait?: number;
  signal?: AbortSignal;
}

interface Router {
  url: string;
  /** When a read may try the router again, if it could not be reached. */
  nextProbe?: number;
}

export class Transport {
  readonly #routers: Router[];
  #turn: number;

  constructor(
    urls: readonly string[],
    readonly options: TransportOptions,
  ) {
    this.#routers = urls.map((url) => ({ url: `${url.replace(/\/+$/, '')}/api/cache/` }));
    this.#turn = Math.floor(Math.random() * urls.length);
  }

  /** Sends a request, and returns the decoded response. */
  async call<T>(method: string, path: string, body?: unknown, options: RequestOptions = {}): Promise<T> {
    return JSON.parse((await this.text(method, path, { ...options, body: JSON.stringify(body) })).text);
  }

  text(method: string, path: string, options: RequestOptions): Promise<{ text: string; headers: Headers }> {
    return this.send(method, path, options, async (response) => ({
      text: await response.text(),
      headers: response.headers,
    }));
  }

  /** Tries each router in turn, and after a pause all of them again, for as long as that is safe. The timeout includes `read`. */
  async send<T>(
    method: string,
    path: string,
    options: RequestOptions,
    read: (response: Response) => Promise<T>,
  ): Promise<T> {
    const repeatable = options.repeatable || method === 'GET';
    const params = Object.entries(options.params ?? {}).filter(([, value]) => value !== undefined);
    const target = params.length
      ? `${path}?${new URLSearchParams(params.map(([name, value]) => [name, `${value}`]))}`
      : path;
    let error: RingholdError | undefined;
    for (let attempt = 0; ; attempt++) {
      let retryAfter = 0;
      for (const router of this.#order(repeatable, options.failFast)) {
        try {
          return await this.#sendTo(router, method, target, options, read);
        } catch (failure) {
          if (!mayRetry(failure, repeatable)) throw failure;
          error = failure;
          retryAfter = Math.max(retryAfter, failure.retryAfter);
        }
        // Rate limits hold for the whole cluster, so another router would refuse the request too.
        if (error.status === 429) break;
      }
      if (options.failFast || attempt >= this.options.retries || retryAfter > this.options.timeout) break;
      await this.pause(attempt, retryAfter, options.signal);
    }
    throw (
      error ??
      apiError({ code: 'unreachable', detail: 'No router could be reached a moment ago', outcome: 'not_applied' })
    );
  }

  /** Waits for `retryAfter`, and for an exponential backoff with jitter. */
  pause(attempt: number, retryAfter: number, signal?: AbortSignal): Promise<void> {
    const backoff = Math.min(FIRST_PAUSE * 2 ** attempt, this.options.timeout) * (0.5 + Math.random() / 2);
    return new Promise((resolve) => {
      const end = () => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', end);
        resolve();
      };
      const timer = setTimeout(end, signal?.aborted ? 0 : (retryAfter + backoff) * 1000);
      signal?.addEventListener('abort', end);
    });
  }

  #order(repeatable: boolean, failFast = false): Router[] {
    this.#turn = (this.#turn + 1) % this.#routers.length;
    const routers = [...this.#routers.slice(this.#turn), ...this.#routers.slice(0, this.#turn)];
    const order = routers.filter(({ nextProbe }) => nextProbe === undefined);
    // One request finds out whether a router is back. It must be one that can go on to the next router after a timeout.
    const due = routers.find(({ nextProbe }) => repeatable && nextProbe !== undefined && nextProbe <= now());
    if (due) {
      due.nextProbe = now() + this.options.timeout + AVOID_SECONDS;
      order.unshift(due);
    }
    return failFast ? order : [...order, ...routers.filter((router) => !order.includes(router))];
  }

  async #sendTo<T>(
    router: Router,
    method: string,
    target: string,
    { body, headers, wait = 0, signal }: RequestOptions,
    read: (response: Response) => Promise<T>,
  ): Promise<T> {
    if (signal?.aborted) throw signal.reason;
    // Invalid headers must fail here, where that is not mistaken for a network error.
    const allHeaders = new Headers({
      ...this.options.headers,
      ...(body && { 'Content-Type': 'application/json' }),
      ...headers,
    });
    const { fetch, timeout } = this.options;
    const controller = new AbortController();
    const abort = () => controller.abort(new Error('The request has timed out'));
    const timer = setTimeout(abort, (timeout + wait) * 1000);
    signal?.addEventListener('abort', abort);
    let error: RingholdError;
    try {
      // A redirect would take the API key elsewhere.
      const init: RequestInit = { method, body, headers: allHeaders, signal: controller.signal, redirect: 'manual' };
      const response = await fetch(router.url + target, init);
      router.nextProbe = undefined;
      if (response.ok) return await read(response);
      const retryAfter = Number(response.headers.get('Retry-After')) || 0;
      error = apiError(errorBody(response.status, await response.text()), response.status, retryAfter);
    } catch (cause) {
      if (signal?.aborted) throw signal.reason;
      router.nextProbe = now() + AVOID_SECONDS;
      const detail = `No response from ${new URL(router.url).host}: ${(cause as Error).cause ?? cause}`;
      error = apiError({ code: 'unreachable', detail, outcome: wasNeverSent(cause) ? 'not_applied' : 'unknown' });
      error.cause = cause;
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener('abort', abort);
    }
    throw error;
  }
}

/** Whether no connection was made. Only Node.js says so; elsewhere, every request counts as possibly sent. */
function wasNeverSent(error: unknown): boolean {
  const { code, syscall, cause, errors } = Object(error);
  if (syscall === 'connect' || syscall === 'getaddrinfo' || code === 'UND_ERR_CONNECT_TIMEOUT') return true;
  return errors?.length ? errors.every(wasNeverSent) : cause !== undefined && wasNeverSent(cause);
}

function errorBody(status: number, text: string): ErrorBody {
  try {
    const body = JSON.parse(text);
    if (body.request_id) return body;
  } catch {
    // It is not JSON.
  }
  // The response comes from a proxy, which may have passed the request on.
  return { code: 'http_error', detail: `HTTP ${status}`, outcome: 'unknown' };
}
