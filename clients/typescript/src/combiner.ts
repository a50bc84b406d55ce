/**
 * Sends the calls of one turn of the event loop as batches.
 *
 * A batch is only the first attempt of its calls. A call that gets no result from it goes on alone, in its own async context, and so
 * keeps its own credential, retries and error. No call joins a batch that was already sent, which could predate the caller's write.
 */

import type { Identity } from './credential.js';
import { apiError, type ErrorBody, RingholdError, UnavailableError } from './errors.js';
import type { Reply } from './http.js';
import { parseExactly } from './integers.js';
import { node } from './node.js';
import { BATCH_ITEMS, type BatchResponse, type Entry, entriesOf } from './parts.js';
import type { Router } from './routers.js';
import { now } from './time.js';
import { decodeReply, type Prelude, type Transport } from './transport.js';

/** Which calls share requests. `all` adds `set` without conditions. */
export type Combine = 'none' | 'reads' | 'all';

/** The most bytes of a batch. A character takes up to three. */
const BYTES_MAX = 256 << 10;
/** How long calls go alone after a batch was refused, or has waited for a failure, because the next one probably would too. */
const PAUSE_SECONDS = 10;
const SLOW_SECONDS = 0.5;
/** The statuses with which a request for one key would have failed, where a second request would not do better. */
const STATUSES: Record<string, number | undefined> = {
  internal_error: 500,
  unavailable: 503,
  outcome_unknown: 503,
  deadline_passed: 504,
};
/** The `Retry-After` of a router's 503. */
const RETRY_SECONDS = 1;

/** The result of a call, or else what its own request must know. */
export type Share<T> = { result: T } | Prelude;

/** The calls that may share a request have the same credential and the same values here. */
export interface Kind {
  /** The endpoint and its query. */
  path: string;
  isRead: boolean;
  failFast?: boolean;
}

interface Batch {
  kind: Kind;
  identity: Identity;
  entries: string[];
  callers: ((share: Share<unknown>) => void)[];
  bytes: number;
}

const ALONE: Prelude = {};

export class Combiner {
  #batches: Batch[] = [];
  /** The batch that the next call of each kind and credential joins. */
  readonly #open = new Map<string, Batch>();
  #pausedUntil = 0;

  constructor(
    private readonly transport: Transport,
    private readonly combine: Combine,
  ) {}

  /** Tries to send a call in a batch. `entry` is its JSON text there. */
  join<T>(kind: Kind, entry: string): Share<T> | Promise<Share<T>> {
    const isAllowed = this.combine === 'all' || (this.combine === 'reads' && kind.isRead);
    if (!isAllowed || (this.#pausedUntil > 0 && now() < this.#pausedUntil)) return ALONE;
    const { credential } = this.transport.options;
    if (credential.fixed) return this.#add(kind, credential.fixed, '', entry);
    // The function may return another token for each caller.
    const identity = credential.headers();
    return identity.then(
      async (own) => {
        const share = await this.#add<T>(kind, own, own['X-API-Key'], entry);
        return share === ALONE ? { identity } : share;
      },
      () => ({ identity }),
    );
  }

  #add<T>(kind: Kind, identity: Identity, token: string, entry: string): Promise<Share<T>> {
    if (this.#batches.length === 0) {
      // Node.js runs this after the callbacks of all events that have arrived. Edge runtimes forbid sharing between such callbacks.
      if (node) node.setImmediate.call(undefined, this.#flush);
      else queueMicrotask(this.#flush);
    }
    const [group, bytes] = [
      token || kind.failFast ? `${kind.path} ${kind.failFast} ${token}` : kind.path,
      3 * entry.length + 2,
    ];
    let batch = this.#open.get(group);
    if (!batch || batch.entries.length === BATCH_ITEMS || batch.bytes + bytes > BYTES_MAX) {
      batch = { kind, identity, entries: [], callers: [], bytes: 0 };
      this.#batches.push(batch);
      this.#open.set(group, batch);
    }
    const { entries, callers } = batch;
    batch.bytes += bytes;
    entries.push(entry);
    return new Promise((resolve) => callers.push(resolve as Batch['callers'][number]));
  }

  readonly #flush = (): void => {
    const batches = this.#batches;
    this.#batches = [];
    this.#open.clear();
    for (const batch of batches) {
      if (batch.callers.length === 1) batch.callers[0](ALONE);
      else void this.#send(batch);
    }
  };

  async #send({ kind: { path, isRead, failFast }, identity, entries, callers }: Batch): Promise<void> {
    const [router] = await this.transport.routers.order(true);
    const startedAt = now();
    let shareOf = (_at: number): Share<unknown> => ALONE;
    try {
      if (!router) return;
      let results: Entry[] | undefined;
      const judge = (reply: Reply) => {
        results = reply.status === 200 ? decodeEntries(reply, entries.length) : undefined;
        return results?.every(({ error }) => error && (STATUSES[error.code] ?? 0) >= 503) ? 503 : reply.status;
      };
      const options = { body: `[${entries}]`, repeatable: isRead, failFast, judge };
      const { status, headers } = await this.transport.sendOnce(router, 'POST', path, options, identity);
      if (!results) throw apiError(NOT_A_BATCH, status);
      const [all, id] = [results, headers.get('X-Request-Id') ?? undefined];
      shareOf = (at) =>
        all[at].error
          ? afterFailure(router, { ...all[at].error, request_id: id } as ErrorBody)
          : (all[at] as Share<unknown>);
    } catch (error) {
      shareOf = this.#afterBatchFailure(router, error, isRead);
    } finally {
      const shares = callers.map((_, at) => shareOf(at));
      if (now() - startedAt >= SLOW_SECONDS && shares.some((share) => 'failed' in share)) this.#pause();
      for (let at = 0; at < callers.length; at++) callers[at](shares[at]);
    }
  }

  #pause(): void {
    this.#pausedUntil = now() + PAUSE_SECONDS;
  }

  #afterBatchFailure(router: Router, error: unknown, isRead: boolean): () => Prelude {
    // Nothing was sent, and each call will run into the same mistake.
    if (!(error instanceof RingholdError)) return () => ALONE;
    const { body, status = 0, retryAfter, outcome, cause } = error;
    // The token has expired, so each call asks for a new one.
    if (status === 401) return () => ({});
    // A limit on the rate of requests would refuse single calls too.
    const isRefused = status >= 300 && status < 500 && body.code !== 'rate_limited';
    if (isRefused || (isRead && !(error instanceof UnavailableError))) {
      this.#pause();
      return () => ALONE;
    }
    const copy = () => Object.assign(apiError({ ...body }, error.status, retryAfter), { outcome }, cause && { cause });
    return () => ({ failed: { router, error: copy() } });
  }
}

const NOT_A_BATCH: ErrorBody = {
  code: 'http_error',
  detail: 'The response is not that of a batch, so it comes from a proxy, or the URL is not that of a router',
  outcome: 'unknown',
};

function decodeEntries(reply: Reply, count: number): Entry[] | undefined {
  try {
    const entries = entriesOf(decodeReply<BatchResponse>(reply, parseExactly));
    return entries.length === count ? entries : undefined;
  } catch {
    return undefined;
  }
}

/** A key that was refused, or did not fit into the response, is sent again, which gives it the exact error or its result. */
function afterFailure(router: Router, body: ErrorBody): Prelude {
  if (body.code === 'too_large') return { isCounted: true };
  const status = STATUSES[body.code];
  return status ? { failed: { router, error: apiError(body, status, status === 503 ? RETRY_SECONDS : 0) } } : ALONE;
}
