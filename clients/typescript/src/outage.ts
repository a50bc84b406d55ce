/** Reports the failures that no caller sees, and an outage only once. */

import { RingholdError, UnavailableError } from './errors.js';
import type { Routers } from './routers.js';
import { now } from './time.js';

/** Failures that are closer together belong to one outage even if other requests succeed, as they do under a rate limit. */
const QUIET_SECONDS = 10;

export function reporter(routers: Routers, onError: (error: unknown) => void): (error: unknown) => void {
  let failedAt = -Infinity;
  let reportedAt = -Infinity;
  return (error) => {
    if (isTheCachesFault(error)) {
      const previous = failedAt;
      failedAt = now();
      const wasQuiet = routers.servedAt >= previous && failedAt - previous > QUIET_SECONDS;
      const isDownAgain = reportedAt < routers.recoveredAt && routers.recoveredAt < routers.downAt;
      if (!wasQuiet && !isDownAgain) return;
      reportedAt = failedAt;
    }
    try {
      onError(error);
    } catch {
      // A faulty handler must not keep a lease from being released.
    }
  };
}

function isTheCachesFault(error: unknown): boolean {
  if (!(error instanceof RingholdError)) return false;
  return error instanceof UnavailableError || (error.status ?? 0) >= 500 || error.code === 'http_error';
}
