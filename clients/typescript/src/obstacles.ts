/** The reasons for which a result is returned without being cached, and their remedies. */

import { encodeKey, type Key } from './encoding.js';
import { RingholdError } from './errors.js';
import type { Warn } from './warnings.js';

/** No router accepts a longer key, and a much longer one would not even fit into a request. */
const KEY_BYTES_MAX = 4096;
const REMEDIES = {
  type: 'Return JSON, which may have dates, or a Uint8Array, with null in place of undefined, or give a serializer',
  size: 'Return less, give a serializer that compresses, or raise the limit',
  key: 'Use a shorter key of valid text, such as a hash, or raise CACHE_MAX_KEY_LENGTH',
  keyType: 'Make the option key return a string',
  tags: 'Use up to 128 tags, each a string of 1 to 128 bytes, with 8,000 bytes in all, and up to 16 KiB of metadata',
};

export interface Obstacle {
  kind: keyof typeof REMEDIES;
  /** Never quotes a value, because it is logged. */
  cause: string;
}

/** Warns once for each function and kind of obstacle. The source text tells anonymous functions apart. */
export function warnUncached(warn: Warn, loader: { name: string }, key: unknown, { kind, cause }: Obstacle): void {
  const owner =
    loader.name || (typeof key === 'string' ? `the loader of ${JSON.stringify(key.slice(0, 40))}` : 'a loader');
  warn(
    `${kind} ${loader.name} ${loader}`,
    `A result of ${owner} is returned uncached, because ${cause}. ${REMEDIES[kind]}.`,
  );
}

/** Finds the keys that cannot be sent. Only the routers know their exact limit. */
export function inKey(key: unknown): Obstacle | undefined {
  if (typeof key !== 'string' && !(key instanceof Uint8Array))
    return { kind: 'keyType', cause: `its key has the type ${typeof key}` };
  const mayBeLong = typeof key === 'string' && 3 * key.length > KEY_BYTES_MAX;
  const { length } = mayBeLong ? new TextEncoder().encode(key) : key;
  if (length > KEY_BYTES_MAX) return { kind: 'key', cause: `its key is ${length} bytes long` };
  try {
    encodeKey(key as Key);
    return undefined;
  } catch (error) {
    return { kind: 'key', cause: `its key cannot be sent: ${Object(error).message}` };
  }
}

/** Returns undefined unless the cache has refused nothing but the key, the value or the tags. */
export function inRefusal(error: unknown): Obstacle | undefined {
  if (!(error instanceof RingholdError)) return undefined;
  const { status, message, body } = error;
  if (status === 413) return { kind: 'size', cause: `it is too large: ${message}` };
  const places = Array.isArray(body.detail) ? body.detail.map(({ loc }) => loc.slice(0, 2).join('.')) : [];
  const isOnlyAbout = (...known: string[]) => places.length > 0 && places.every((place) => known.includes(place));
  if (status === 414 || status === 431 || isOnlyAbout('path.key', 'body.key'))
    return { kind: 'key', cause: `its key was refused: ${message}` };
  if (!isOnlyAbout('body.value', 'body.metadata')) return undefined;
  return { kind: places.includes('body.metadata') ? 'tags' : 'type', cause: `it was refused: ${message}` };
}
