/** Splits a call that exceeds a limit of the routers into several requests, and a batch's response into its results. */

import { type ErrorBody, RingholdError } from './errors.js';

export const TAGS_MAX = 128;
const TAG_BYTES_MAX = 128;
// These are within the routers' default limits. A character takes up to three bytes.
export const BATCH_ITEMS = 1000;
const BATCH_CHARACTERS = 2 << 20;

/** The outcome for one key of a batch. */
export interface Entry<T = unknown> {
  result?: T;
  error?: ErrorBody;
}

/** A read with `fields` gets `items`, unless the router is of release 0.6.0. */
export interface BatchResponse {
  items?: ({ error?: ErrorBody } | null)[];
  results: Entry[];
  found_count?: number;
  evicted_count?: number;
}

/** The result of a read is its item, or null. */
export function entriesOf({ items, results, found_count }: BatchResponse): Entry[] {
  if (items) return items.map((item) => (item?.error ? item : { result: item }));
  if (found_count === undefined) return results;
  return results.map((entry) => (entry.error ? entry : { result: Object(entry.result).cache_item ?? null }));
}

/** Sends `size` items at a time, or all, and joins the results. Whenever the router refuses a part as too large, it sends less. */
export async function inParts<T, R>(
  items: readonly T[],
  send: (part: T[]) => Promise<R[]>,
  size = items.length,
): Promise<R[]> {
  const results: R[][] = [];
  for (let [done, limit] = [0, size]; results.length === 0 || done < items.length; ) {
    const part = items.slice(done, done + limit);
    try {
      results.push(await send(part));
      done += part.length;
    } catch (error) {
      if (!(error instanceof RingholdError)) throw error;
      // "Not applied" holds only for this part.
      if (done > 0) error.outcome &&= 'unknown';
      if (error.status !== 413 || part.length <= 1) throw error;
      limit = Math.min(Math.floor(part.length / 2), BATCH_ITEMS);
    }
  }
  return results.length === 1 ? results[0] : results.flat();
}

/** Whether no item can have this tag. */
export const isImpossible = (tag: string) =>
  tag === '' || /\p{Surrogate}/u.test(tag) || new TextEncoder().encode(tag).length > TAG_BYTES_MAX;

export function* chunks(places: readonly number[], texts: readonly string[]): Generator<number[]> {
  let chunk: number[] = [];
  let length = 0;
  for (const at of places) {
    if (chunk.length === BATCH_ITEMS || (chunk.length > 0 && length + texts[at].length > BATCH_CHARACTERS)) {
      yield chunk;
      chunk = [];
      length = 0;
    }
    chunk.push(at);
    length += texts[at].length;
  }
  if (chunk.length > 0) yield chunk;
}
