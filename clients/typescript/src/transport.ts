/** Sends requests to the routers, with failover and retries. */

import { type Credential, type Identity, NO_TOKEN } from './credential.js';
import { apiError, type ErrorBody, mayRetry, RingholdError } from './errors.js';
import { Http, type HttpRequest, isMiss, NoResponse, type Reply } from './http.js';
import { parseExactly, stringifyExactly } from './integers.js';
import { reporter } from './outage.js';
import { type Router, Routers } from './routers.js';
import { now } from './time.js';
import type { Warn } from './warnings.js';

const FIRST_PAUSE = 0.1;
const API = '/api/cache/';
const NO_PRELUDE: Prelude = {};

export interface TransportOptions {
  credential: Credential;
  timeout: number;
  retries: number;
  fetch?: typeof fetch;
  onError: (error: unknown) => void;
  warn: Warn;
}

/** What a call has done before its own request, while it tried to share one. */
export interface Prelude {
  /** The credential for the first attempt. */
  identity?: Promise<Identity>;
  /** The shared request has failed, which counts as the call's attempt at that router. */
  failed?: { router: Router; error: RingholdError };
  /** The cluster has counted the read already. */
  isCounted?: boolean;
}

export interface RequestOptions extends Partial<Pick<HttpRequest, 'headers' | 'signal' | 'isStream' | 'isRaw'>> {
  /** JSON text, unless `headers` names another type. */
  body?: string | Uint8Array;
  prelude?: Prelude;
  /** Returns the status that describes the router's health, for a response whose own status does not. */
  judge?: (reply: Reply) => number;
  /** An array repeats its parameter. */
  params?: Record<string, string | number | boolean | string[] | undefined>;
  /** The request does no harm if it is applied twice. That holds for every GET. */
  repeatable?: boolean;
  /** There is only one round, and it leaves out the routers that are down. */
  failFast?: boolean;
  /** The seconds for which the router may hold the request on purpose, which are added to the timeout. */
  wait?: number;
}

type Attempt = HttpRequest & Pick<RequestOptions, 'judge'>;

export class Transport {
  readonly routers: Routers;
  /** Takes the errors that are not thrown to a caller. */
  readonly report: (error: unknown) => void;
  readonly warn: Warn;
  readonly namespace: string | undefined;
  /** Is equal for clients that see the same keys. */
  readonly keyspace: string;
  readonly #http: Http;

  constructor(
    urls: readonly string[],
    readonly options: TransportOptions,
  ) {
    const bases = urls.map((url) => url.replace(/\/+$/, ''));
    this.#http = new Http(bases, options.fetch);
    this.routers = new Routers(bases, this.#http, options.credential, options.timeout);
    this.report = reporter(this.routers, options.onError);
    this.warn = options.warn;
    this.namespace = options.credential.namespace;
    this.keyspace = `${[...urls].sort()} ${this.namespace}`;
  }

  /** Sends a request, and returns the decoded response. */
  async call<T>(method: string, path: string, body?: unknown, options: RequestOptions = {}): Promise<T> {
    return decodeReply(await this.send(method, path, { ...options, body: JSON.stringify(body) }));
  }

  /** Works like `call`, for requests and responses with the application's values, whose integers must not be rounded. */
  async callExactly<T>(method: string, path: string, body?: unknown, options: RequestOptions = {}): Promise<T> {
    const text = body === undefined ? undefined : stringifyExactly(body);
    return decodeReply(await this.send(method, path, { ...options, body: text }), parseExactly<T>);
  }

  /** Tries each router in turn, and after a pause all of them again, for as long as that is safe. */
  async send(method: string, path: string, options: RequestOptions): Promise<Reply> {
    const { failFast = false, prelude } = options;
    const repeatable = options.repeatable || method === 'GET';
    const probe = failFast && method === 'GET' ? `${API}${path}?peek=true` : undefined;
    let { identity, failed } = prelude ?? NO_PRELUDE;
    let error = failed?.error;
    if (error && !mayRetry(error, repeatable)) throw error;
    let isRepeat = false;
    for (let attempt = 0; ; attempt++, failed = undefined) {
      let retryAfter = failed?.error.retryAfter ?? 0;
      for (const router of await this.routers.order(failFast, probe)) {
        if (router === failed?.router || failed?.error.status === 429) continue;
        try {
          const first = identity;
          identity = undefined;
          const reply = await this.#sendWithCredential(router, method, path, options, first);
          reply.isRepeat ||= isRepeat;
          return reply;
        } catch (failure) {
          if (!mayRetry(failure, repeatable)) throw failure;
          error = failure;
          retryAfter = Math.max(retryAfter, failure.retryAfter);
          isRepeat ||= failure.outcome === 'unknown';
        }
        // Rate limits hold for the whole cluster, and a token is needed everywhere, so another router would not help.
        if (error.status === 429 || error.code === NO_TOKEN) break;
      }
      if (failFast || attempt >= this.options.retries || retryAfter > this.options.timeout) break;
      await this.pause(attempt, retryAfter, options.signal);
    }
    throw (
      error ??
      apiError({ code: 'unreachable', detail: 'No router could serve requests a moment ago', outcome: 'not_applied' })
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

  /** Makes one attempt at one router. */
  sendOnce(router: Router, method: string, path: string, options: RequestOptions, identity: Identity): Promise<Reply> {
    const { body, signal, isStream, isRaw, failFast, wait = 0, repeatable, judge } = options;
    const request: Attempt = {
      method,
      base: router.url,
      target: API + path + query(options.params),
      headers:
        body || options.headers
          ? { ...(body && { 'Content-Type': 'application/json' }), ...identity, ...options.headers }
          : identity,
      body,
      timeout: this.options.timeout + wait,
      signal,
      isStream,
      isRaw,
      isFutile: failFast && !wait ? () => this.routers.isFutile(router) : undefined,
      judge,
    };
    return this.#sendTo(router, request, repeatable || method === 'GET');
  }

  /** A token may expire on the way, so a refused request is sent once more if there is a newer one. */
  async #sendWithCredential(
    router: Router,
    method: string,
    path: string,
    options: RequestOptions,
    identity?: Promise<Identity>,
  ): Promise<Reply> {
    const { credential } = this.options;
    const used = credential.fixed ?? (await (identity ?? credential.headers()));
    try {
      return await this.sendOnce(router, method, path, options, used);
    } catch (error) {
      if (!(error instanceof RingholdError) || error.status !== 401) throw error;
      const current = await credential.headers();
      if (current['X-API-Key'] === used['X-API-Key']) throw error;
      return this.sendOnce(router, method, path, options, current);
    }
  }

  async #sendTo(router: Router, request: Attempt, mayRepeat: boolean): Promise<Reply> {
    const startedAt = now();
    let reply: Reply;
    try {
      reply = await this.#http.send(request);
    } catch (problem) {
      if (!(problem instanceof NoResponse)) throw problem;
      this.routers.recordFailure(router, problem.failure, startedAt);
      if (mayRepeat && problem.failure === 'broken') return this.#repeat(router, request);
      throw unreachable(router, problem);
    }
    this.routers.recordResponse(router, request.judge?.(reply) ?? reply.status, startedAt);
    if ((reply.status >= 200 && reply.status < 300) || isMiss(reply)) return reply;
    throw apiError(errorBody(reply, router), reply.status, secondsToWait(reply.headers.get('Retry-After') ?? ''));
  }

  async #repeat(router: Router, request: Attempt): Promise<Reply> {
    try {
      return { ...(await this.#sendTo(router, request, false)), isRepeat: true };
    } catch (error) {
      // The first attempt may have been applied, whatever became of the second.
      if (error instanceof RingholdError) error.outcome &&= 'unknown';
      throw error;
    }
  }
}

export function decodeReply<T>({ text, status }: Reply, parse: (text: string) => T = JSON.parse): T {
  try {
    return parse(text);
  } catch {
    const detail = 'The response is not JSON, so it comes from a proxy, or the URL is not that of a router';
    throw apiError({ code: 'http_error', detail, outcome: 'unknown' }, status);
  }
}

export function query(params: RequestOptions['params']): string {
  let text = '';
  for (const name in params) {
    const value = params[name];
    if (value === undefined || value === null) continue;
    for (const one of Array.isArray(value) ? value : [value]) {
      // Unlike `encodeURIComponent`, `URLSearchParams` takes half of a surrogate pair.
      text += `${text ? '&' : '?'}${/^[\w,]*$/.test(`${one}`) ? `${name}=${one}` : new URLSearchParams({ [name]: `${one}` })}`;
    }
  }
  return text;
}

function unreachable(router: Router, { failure, message, cause }: NoResponse): RingholdError {
  const detail = `No response from ${new URL(router.url).host}: ${message}`;
  const outcome = failure === 'unreachable' ? 'not_applied' : 'unknown';
  return Object.assign(apiError({ code: 'unreachable', detail, outcome }), { cause });
}

/** `Retry-After` holds seconds or a date. */
function secondsToWait(retryAfter: string): number {
  const seconds = Number(retryAfter);
  return Math.max(0, Number.isNaN(seconds) ? (Date.parse(retryAfter) - Date.now()) / 1000 || 0 : seconds);
}

function errorBody({ status, text }: Reply, router: Router): ErrorBody {
  try {
    const body = JSON.parse(text);
    if (body.request_id) return body;
  } catch {
    // It is not JSON.
  }
  // A router sends these without a body, before it has read the request.
  if ((status === 414 || status === 431) && !text) return { code: 'http_error', detail: `HTTP ${status}` };
  const advice = status === 413 ? '. Raise its limit on the size of requests' : '';
  const detail = `A proxy or another server in front of the cache has responded with HTTP ${status} to a request for ${new URL(router.url).host}${advice}`;
  // After a 5xx, the proxy may have passed the request on.
  return { code: 'http_error', detail, outcome: status >= 500 ? 'unknown' : undefined };
}
