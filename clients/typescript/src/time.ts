/** The clock, and waiting with a limit. */

/** A monotonic clock in seconds. */
export const now = () => performance.now() / 1000;

/** The result of a promise, or undefined if it takes longer. */
export function within<T>(seconds: number, promise: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(undefined), Math.max(0, seconds * 1000));
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
