/** Reads one item: from the in-process cache, in a request that it shares, or alone. */

import type { Combiner } from './combiner.js';
import { type BackendOptions, type EncodedItem, keyPath } from './encoding.js';
import { parseExactly, stringifyParsed } from './integers.js';
import type { LocalStore } from './local.js';
import { now } from './time.js';
import { decodeReply, query, type Transport } from './transport.js';

/** The members of an item that a read asks for. */
export const VALUE_FIELDS = 'value,data_type';
export const ITEM_FIELDS = `${VALUE_FIELDS},ttl,created_at,metadata,version,strategy,backend`;

/** The reads of one call, which count as one hit or one miss. */
export interface Lookup extends BackendOptions {
  /** The item has only these members. */
  fields: string;
  /** Whether an expired item is returned, with a `ttl` of 0. */
  stale?: true;
  failFast?: true;
  /** Whether a read has got a response. The cluster leaves all later reads out of its statistics. */
  peek?: true;
}

/** A router of release 0.6.0 ignores `fields`, and sends `cache_item`. */
type ReadResponse = { item?: EncodedItem | null; cache_item?: EncodedItem };

export class Reader {
  constructor(
    private readonly transport: Transport,
    private readonly combiner: Combiner,
    private readonly local: LocalStore | undefined,
  ) {}

  /** Returns the item, from the in-process cache if it is there. */
  read(name: string, lookup: Lookup): Promise<EncodedItem | undefined> {
    return this.local ? this.#readThrough(this.local, name, lookup) : this.readRemote(name, lookup);
  }

  async readRemote(name: string, lookup: Lookup): Promise<EncodedItem | undefined> {
    const { fields, backend, stale, peek, failFast } = lookup;
    const more = backend || stale || peek ? `&${query({ backend, stale, peek }).slice(1)}` : '';
    const kind = { path: `get-batch?fields=${fields}${more}`, isRead: true, failFast };
    const share = await this.combiner.join<EncodedItem | null>(kind, JSON.stringify(name));
    if ('result' in share) {
      lookup.peek = true;
      return share.result ?? undefined;
    }
    const params = {
      fields,
      bytes: fields === VALUE_FIELDS || undefined,
      backend,
      stale,
      peek: peek ?? share.isCounted,
    };
    const reply = await this.transport.send('GET', keyPath('get', name), { params, failFast, prelude: share });
    lookup.peek = true;
    if (reply.bytes && params.bytes) return { value: reply.bytes } as EncodedItem;
    const { item, cache_item } = decodeReply<ReadResponse>(reply, parseExactly);
    return item ?? cache_item;
  }

  async #readThrough(local: LocalStore, name: string, lookup: Lookup): Promise<EncodedItem | undefined> {
    const content = local.get(name, lookup.backend);
    if (typeof content === 'string') return parseExactly(content);
    const [ticket, startedAt] = [local.beginRead(name, lookup.backend), now()];
    let item: EncodedItem | undefined;
    try {
      // The copy serves all kinds of reads.
      lookup.fields = ITEM_FIELDS;
      item = await this.readRemote(name, lookup);
      return item;
    } finally {
      const kept = item && item.ttl !== 0 ? stringifyParsed(item) : undefined;
      // The TTL was rounded up.
      local.endRead(ticket, kept, startedAt + (item?.ttl ?? Infinity) - 1);
    }
  }
}
