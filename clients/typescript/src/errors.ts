/** The errors of the client. */

import type { Key } from './encoding.js';

/** The fields of an error response. */
export interface ErrorBody {
  code: string;
  detail: string | { type: string; loc: (string | number)[]; msg: string }[];
  outcome?: 'not_applied' | 'unknown';
  request_id?: string;
  version?: string | null;
  index?: number;
}

/** A request has failed. */
export class RingholdError extends Error {
  override name = 'RingholdError';
  /**
   * The API's error code, `unreachable` if no response arrived, or `no_token` if the function in `apiKey` has failed.
   *
   * It is `http_error` if a proxy has responded in place of the router.
   */
  readonly code: string;
  /** `unknown` if a write may have been applied, and `not_applied` if it is safe to repeat. */
  outcome?: 'not_applied' | 'unknown';

  constructor(
    readonly body: ErrorBody,
    /** The HTTP status, if the whole request has failed with one. */
    readonly status?: number,
    /** The seconds that the router has asked to wait. */
    readonly retryAfter = 0,
  ) {
    const { code, detail } = body;
    super(
      `${Array.isArray(detail) ? detail.map(({ loc, msg }) => `${loc.join('.')}: ${msg}`).join('; ') : detail} (${code})`,
    );
    this.code = code;
    this.outcome = status === 408 || status === 429 ? 'not_applied' : body.outcome;
  }
}

/** A condition does not hold, or the key holds the wrong kind of value. Nothing was changed. */
export class ConflictError extends RingholdError {
  override name = 'ConflictError';
}

/** The cache cannot be reached, cannot serve the key at the moment, or limits the rate of requests. */
export class UnavailableError extends RingholdError {
  override name = 'UnavailableError';
}

/** Some keys of a batch have failed. The others were processed. */
export class BatchError<T = unknown> extends RingholdError {
  override name = 'BatchError';

  constructor(
    readonly errors: { key: Key; error: RingholdError }[],
    /** For `getMany`, the values in the order of the keys. That of a key that has failed or is missing is undefined. */
    readonly values: (T | undefined)[] = [],
  ) {
    const [{ key, error }] = errors;
    super({ code: 'batch_failed', detail: `${errors.length} keys have failed; ${key}: ${error.message}` });
  }
}

const TRANSIENT = ['unreachable', 'unavailable', 'outcome_unknown', 'incomplete', 'deadline_passed', 'no_token'];

/** Converts an error response, or the error of one key of a batch. */
export function apiError(body: ErrorBody, status?: number, retryAfter = 0): RingholdError {
  if ([408, 429, 502, 503, 504].includes(status ?? 0) || TRANSIENT.includes(body.code)) {
    return new UnavailableError(body, status, retryAfter);
  }
  const isConflict = status === 409 || status === 412 || body.code === 'wrong_type';
  return new (isConflict ? ConflictError : RingholdError)(body, status, retryAfter);
}

/** Whether a retry may help, and cannot apply a write twice. */
export function mayRetry(error: unknown, repeatable: boolean): error is UnavailableError {
  return error instanceof UnavailableError && (repeatable || error.outcome === 'not_applied');
}
