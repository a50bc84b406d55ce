/**
 * Calls that share a key and may have different results, such as those of two releases of an application.
 *
 * The first result is stored under the key, with the *mark* of its variant and a random *generation*. The others have second keys that
 * are derived from that generation. Once the first item is gone, nobody can derive them again, so deleting one key invalidates all.
 */

import type { EncodedItem } from './encoding.js';

/** Leaves room for a hash within the routers' default limit on keys. */
const STEM_BYTES_MAX = 250 - 33;
const FNV_OFFSET = 0x6c62272e07bb014262b821756295c58dn;
const FNV_PRIME = 0x1000000000000000000013bn;

/** Returns the mark for the source text of these functions. A bound or built-in function has none, so its name stands in. */
export function markOf(...functions: { name: string }[]): string {
  const texts = functions.map((one) => [one.name, Function.prototype.toString.call(one).replace(/\r\n/g, '\n')]);
  return digest(texts.map(([name, text]) => (/\[native code\]\s*}$/.test(text) ? name : text)));
}

/** The metadata for a first item. */
export const marks = (mark: string, generation = Math.random().toString(36).slice(2)) => ({
  ringhold_variant: mark,
  ringhold_generation: generation,
});

/** An item without any marks, as `set` stores it, serves every variant. */
export const owns = (mark: string, { metadata }: EncodedItem) =>
  metadata?.ringhold_variant ? metadata.ringhold_variant === mark : !metadata?.ringhold_format;

/** An item that was stored without a generation has a new one after every write. */
export const generationOf = ({ metadata, version, created_at }: EncodedItem) =>
  metadata?.ringhold_generation ?? `${version} ${created_at}`;

/** Derives a key that starts like this one, so that it fits the same prefixes. */
export function keyBeside(key: string, ...labels: string[]): string {
  const { read } = new TextEncoder().encodeInto(key, new Uint8Array(STEM_BYTES_MAX));
  return `${key.slice(0, read)}#${digest([key, ...labels])}`;
}

/** FNV-1a with 128 bits, because no cryptographic hash is synchronous in every runtime. */
function digest(texts: string[]): string {
  let hash = FNV_OFFSET;
  for (const byte of new TextEncoder().encode(texts.join('\0')))
    hash = BigInt.asUintN(128, (hash ^ BigInt(byte)) * FNV_PRIME);
  return hash.toString(16).padStart(32, '0');
}
