/** The calls that store and read bytes as they are, without base64. */

import {
  type Backend,
  type BackendOptions,
  distinctTags,
  encodeKey,
  type Key,
  keyPath,
  type RawItem,
  type Strategy,
} from './encoding.js';
import { apiError } from './errors.js';
import { BYTES, isMiss, type Reply } from './http.js';
import { type Conditions, Items } from './items.js';
import { now } from './time.js';

export interface RawOptions extends Conditions, BackendOptions {
  /** `application/octet-stream` by default. */
  contentType?: string;
  /** In seconds; 0 means that the item never expires. The default is the cluster's. */
  ttl?: number;
  tags?: readonly string[];
  strategy?: Strategy;
}

export class Raw extends Items {
  /** Stores bytes as they are, with their content type, and returns the version. */
  async setRaw(key: Key, content: Uint8Array, options: RawOptions = {}): Promise<string> {
    const { contentType = BYTES, ttl, tags = [], ifAbsent, ifVersion, backend, strategy } = options;
    const name = encodeKey(key);
    const headers: Record<string, string> = { 'Content-Type': contentType };
    if (ifAbsent) headers['If-None-Match'] = '*';
    if (ifVersion !== undefined) headers['If-Match'] = `"${ifVersion}"`;
    // The caller may reuse its buffer before a retry.
    const request = {
      body: new Uint8Array(content),
      headers,
      params: { ttl, tag: distinctTags(tags), backend, strategy },
    };
    return versionOf(await this.writing([name], this.transport.send('PUT', this.#path(name), request), backend));
  }

  /** Returns the bytes of a value with their content type, or undefined if the key is missing. */
  getRaw(key: Key, options?: BackendOptions): Promise<RawItem | undefined>;
  getRaw(key: Key): Promise<RawItem | undefined>;
  async getRaw(key: Key, { backend }: BackendOptions = {}): Promise<RawItem | undefined> {
    const name = encodeKey(key);
    const { local } = this;
    if (!local) return (await this.#read(name, backend))?.item;
    const kept = local.get(name, backend);
    if (typeof kept === 'object') return copy(kept);
    const [ticket, startedAt] = [local.beginRead(name, backend), now()];
    let found: { item: RawItem; ttl: number } | undefined;
    try {
      found = await this.#read(name, backend);
      return found && copy(found.item);
    } finally {
      // The TTL was rounded up.
      local.endRead(ticket, found?.item, startedAt + (found?.ttl ?? 0) - 1);
    }
  }

  /** Also returns the TTL, which is 0 if it is unknown. */
  async #read(name: string, backend?: Backend): Promise<{ item: RawItem; ttl: number } | undefined> {
    const reply = await this.transport.send('GET', this.#path(name), { isRaw: true, params: { backend } });
    if (isMiss(reply)) return undefined;
    const { bytes = new Uint8Array(), headers } = reply;
    const item = { content: bytes, contentType: headers.get('Content-Type') ?? BYTES, version: versionOf(reply) };
    const hit = /\bRinghold; hit(?:; ttl=(\d+))?/.exec(headers.get('Cache-Status') ?? '');
    return { item, ttl: hit ? Number(hit[1] ?? Infinity) : 0 };
  }

  #path(name: string): string {
    const namespace = this.transport.namespace || 'default';
    return keyPath(`raw/${/^\.\.?$/.test(namespace) ? '~' : ''}${encodeURIComponent(namespace)}`, name);
  }
}

const copy = (item: RawItem): RawItem => ({ ...item, content: item.content.slice() });

/** A proxy that compresses responses marks their ETags as weak. */
function versionOf({ headers, status }: Reply): string {
  const version = headers.get('ETag')?.replace(/^W\/|"/g, '');
  if (version) return version;
  const detail = 'The response has no ETag, so the URL may not be that of a router';
  throw apiError({ code: 'http_error', detail, outcome: 'unknown' }, status);
}
