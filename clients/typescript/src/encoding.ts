/** Converts keys, values and members to and from their forms in the REST API. */

import { checkJson } from './json.js';
import { node } from './node.js';

/**
 * A key, field or member. It comes back as a string if it is valid UTF-8, and as bytes otherwise.
 *
 * The keys `.` and `..` are refused, because `fetch` cannot put them into a URL.
 */
export type Key = string | Uint8Array;

export const BACKENDS = ['memory', 'redis', 'memcached', 'database', 'file'] as const;

/** Where an item is stored. Each backend has its own items. */
export type Backend = (typeof BACKENDS)[number];

/** An item's eviction policy, or how it is written to its backend. */
export type Strategy =
  | 'lru'
  | 'lfu'
  | 'fifo'
  | 'ttl'
  | 's3fifo'
  | 'w_tinylfu'
  | 'sieve'
  | 'gdsf'
  | 'auto'
  | 'write_through'
  | 'write_behind';

/** A cached value with its properties. The client always sets the optional ones, but they are not enumerable. */
export interface Item<T = unknown> {
  value: T;
  /** Changes with every write. Pass it as `ifVersion` to write only if nobody else has. */
  version: string;
  /** The remaining seconds, rounded up, or null if the item never expires. */
  ttl: number | null;
  tags: string[];
  metadata?: Record<string, unknown>;
  backend?: Backend;
  strategy?: Strategy;
}

/** A value as bytes, with its properties. */
export interface RawItem {
  content: Uint8Array;
  contentType: string;
  /** Changes with every write. Pass it as `ifVersion` to write only if nobody else has. */
  version: string;
}

export interface BackendOptions {
  /** The default is the cluster's. */
  backend?: Backend;
}

export interface StorageOptions extends BackendOptions {
  /** The default is the backend's. */
  strategy?: Strategy;
  /** Your own JSON data about the item. Its `tags` are tags of the item, and names that start with `ringhold_` belong to the client. */
  metadata?: object;
}

export interface ItemOptions extends StorageOptions {
  /** In seconds; 0 means that the item never expires. The default is the cluster's. */
  ttl?: number;
  /** The seconds after the TTL for which `getOrLoad` may still serve the item. */
  staleTtl?: number;
  tags?: readonly string[];
}

export interface EncodedValue {
  value: unknown;
  data_type?: string;
}

export interface EncodedItem extends EncodedValue {
  version: string;
  ttl: number | null;
  backend: Backend;
  strategy: Strategy;
  created_at: string;
  metadata: {
    tags?: string[];
    ringhold_format?: string;
    ringhold_variant?: string;
    ringhold_generation?: string;
    [name: string]: unknown;
  } | null;
}

export type GetResponse = { token?: string | null } & (
  | { found: false; cache_item?: undefined }
  | { found: true; cache_item: EncodedItem }
);

const ESCAPE = '\x10';
const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

function textIfValid(data: Key): Key {
  if (typeof data === 'string' && !/\p{Surrogate}/u.test(data)) return data;
  if (!(data instanceof Uint8Array))
    throw new TypeError('Keys, fields and members must be well-formed strings or bytes');
  try {
    return decoder.decode(data);
  } catch {
    return data;
  }
}

function toBytes(binary: string): Uint8Array {
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  return bytes;
}

function toBinary(bytes: Uint8Array): string {
  let binary = '';
  // A function takes only so many arguments.
  for (let at = 0; at < bytes.length; at += 8192) binary += String.fromCharCode(...bytes.subarray(at, at + 8192));
  return binary;
}

// In Node.js, `atob` and `btoa` are many times slower than a Buffer, which may share its memory with other data.
const fromBase64 = (text: string) => (node ? new Uint8Array(node.Buffer.from(text, 'base64')) : toBytes(atob(text)));
const toBase64 = (bytes: Uint8Array) =>
  node ? node.Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64') : btoa(toBinary(bytes));

function escapeBytes(data: Key): string {
  const percent = (letter: string) => `%${letter.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;
  return ESCAPE + toBinary(typeof data === 'string' ? encoder.encode(data) : data).replace(/[^ -$&-~]/g, percent);
}

export function encodeKey(key: Key): string {
  if (typeof key === 'string' && /^[ -\-/-~][ -~]*$/.test(key)) return key;
  const text = textIfValid(key);
  if (text === '.' || text === '..') throw new TypeError(`fetch cannot send the key "${text}" in a URL`);
  return typeof text === 'string' && text !== '' && !/\p{Cc}/u.test(text) ? text : escapeBytes(key);
}

export function encodeMember(member: Key): string {
  const text = textIfValid(member);
  return typeof text === 'string' && !text.startsWith(ESCAPE) ? text : escapeBytes(member);
}

/** Decodes a key or a member. */
export function decodeText(text: string): Key {
  if (!text.startsWith(ESCAPE)) return text;
  const binary = text.slice(1).replace(/%(..)/g, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));
  return textIfValid(toBytes(binary));
}

export const keyPath = (endpoint: string, encodedKey: string) => `${endpoint}/${encodeURIComponent(encodedKey)}`;

export function encodeValue(value: unknown): EncodedValue {
  if (value instanceof Uint8Array) return { value: toBase64(value), data_type: 'binary' };
  checkJson(value);
  return { value };
}

export function decodeValue<T>({ value, data_type }: EncodedValue): T {
  return (data_type === 'binary' ? fromBase64(value as string) : value) as T;
}

export function decodeItem<T>(encoded: EncodedItem | undefined): Item<T> | undefined {
  if (!encoded) return undefined;
  const { version, ttl, metadata, backend, strategy } = encoded;
  const item = { value: decodeValue<T>(encoded), version, ttl, tags: metadata?.tags ?? [] };
  return withHidden(item, { metadata: metadata ?? {}, backend, strategy });
}

/** Adds properties that are not enumerable, so that programs which compare or serialize a whole result are not affected. */
export function withHidden<T extends object>(target: T, hidden: object): T {
  for (const [name, value] of Object.entries(hidden))
    Object.defineProperty(target, name, { value, writable: true, configurable: true });
  return target;
}

/** Identifies an encoded key together with the backend that the call has named. */
export const slotOf = (name: string, backend: Backend | undefined) => `${backend ?? ''}\n${name}`;

/** The body of `set`. JSON.stringify leaves out the fields that are undefined. */
export function encodeItem(encodedKey: string, value: unknown, options: ItemOptions) {
  return { key: encodedKey, ...encodeValue(value), ...encodeOptions(options) };
}

export function encodeOptions({ ttl, staleTtl, tags, backend, strategy, metadata: own }: ItemOptions) {
  if (own) checkJson({ metadata: own });
  const names = distinctTags([Object(own).tags ?? [], tags?.length ? tags : []].flat());
  const metadata = names.length > 0 ? { ...own, tags: names } : own;
  return { ttl, stale_ttl: staleTtl || undefined, backend, strategy, metadata };
}

/** A single string, which untyped callers may pass, is one tag and not a sequence of letters. */
export const distinctTags = (tags: readonly string[]) => [...new Set([tags].flat())];
