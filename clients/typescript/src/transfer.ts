/** The calls that warm the cache and export its items. */

import {
  type Backend,
  type BackendOptions,
  decodeItem,
  decodeText,
  decodeValue,
  type EncodedItem,
  encodeItem,
  encodeKey,
  encodeValue,
  type Item,
  type Key,
  keyPath,
} from './encoding.js';
import { apiError, BatchError, type ErrorBody, type RingholdError } from './errors.js';
import type { Reply } from './http.js';
import { parseExactly } from './integers.js';
import type { KeySelection } from './items.js';
import { Management } from './management.js';
import { type Pairs, pairs } from './structures.js';
import type { RequestOptions } from './transport.js';

/** Allows for the largest readable value with every byte escaped. */
const LINE_LENGTH_MAX = 1 << 28;
/** How often an item is stored before it counts as not fitting. A full cache evicts a few new items even if all fit. */
const WARM_ATTEMPTS = 3;

/** One item of a warm-up, with the error of its latest request. */
interface Entry {
  key: Key;
  name: string;
  value: unknown;
  tags?: readonly string[];
  error?: RingholdError;
}

export interface WarmOptions extends BackendOptions {
  /** In seconds; 0 means that the items never expire. The default is the cluster's. */
  ttl?: number;
  tags?: readonly string[];
}

export interface WarmFromOptions extends KeySelection {
  itemsPerSecond?: number;
}

/** The item counts of a finished warm-up. */
export interface WarmResult {
  stored: number;
  /** The items that `warmFrom` has left out, such as those that the target already had. */
  skipped: number;
  /** The items that were evicted to make room. It is undefined if the router does not say. */
  evicted: number | undefined;
}

/** An item of an export. */
export interface ExportedItem<T = unknown> extends Required<Item<T>> {
  key: Key;
  /** The item with all its fields as JSON, in the form that an import reads. */
  record: Record<string, unknown>;
  /** The record as JSON text, with every number as it is stored. `JSON.stringify` refuses a record with a BigInt. */
  line: string;
}

interface Progress {
  successful_count: number;
  skipped_count: number;
  evicted_count?: number;
  errors?: { key: string; error: ErrorBody }[];
}

export class Transfer extends Management {
  /**
   * Stores JSON values ahead of their first use. Throws a `BatchError` if some keys fail or do not fit. Without `tags`,
   * an item that exists keeps its own.
   *
   * Keeping the tags costs a read, and needs the scope `read`.
   */
  async warm(values: Pairs<unknown>, { ttl, tags, backend }: WarmOptions = {}): Promise<WarmResult> {
    const byName = new Map(pairs(values).map(([key, value]) => [encodeKey(key), { key, value }]));
    const entries = [...byName].map(([name, { key, value }]): Entry => {
      if (encodeValue(value).data_type) throw new TypeError('warm takes JSON values; store bytes with setMany');
      return { key, name, value, tags };
    });
    if (!tags?.length) await this.#readTags(entries, backend);
    const evicted = await this.writing([...byName.keys()], this.#storeWarmed(entries, ttl, backend), backend);
    const failed = entries.flatMap(({ key, error }) => (error ? [{ key, error }] : []));
    if (failed.length > 0) throw new BatchError(failed);
    return { stored: entries.length, skipped: 0, evicted: Number.isNaN(evicted) ? undefined : evicted };
  }

  /** Returns the number of evictions, or NaN. */
  async #storeWarmed(entries: Entry[], ttl?: number, backend?: Backend): Promise<number> {
    const evictions: number[] = [];
    const count = (response: { evicted_count?: number }) => evictions.push(response.evicted_count ?? Number.NaN);
    const asValue = ({ name, value }: Entry) => ({ [name]: value });
    const asItem = ({ name, value, tags }: Entry) => encodeItem(name, value, { ttl, tags, backend });
    const sendTagged = (pending: Entry[]) =>
      this.#send('warm-batch', pending, asItem, { backend }, count).catch((error) => {
        if (error.status !== 404) throw error;
        // A router of release 0.6.0 lacks the route.
        return this.#send('set-batch', pending, asItem, {}, count);
      });
    let pending = entries.filter(({ error }) => !error);
    for (let attempt = 0; attempt < WARM_ATTEMPTS && pending.length > 0; attempt++) {
      const hasTags = pending.some(({ tags }) => tags?.length);
      await (hasTags ? sendTagged(pending) : this.#send('warm', pending, asValue, { ttl, backend }, count));
      // Each request checks only its own items, and a later one may have evicted them.
      if (!(evictions.length > 1 && evictions.some(Boolean))) break;
      const stored = entries.filter(({ error }) => !error);
      await this.#send('warm-check', stored, ({ name }) => name, { backend }).catch((error) => {
        // A router of release 0.6.0 lacks the check.
        if (error.status !== 404) throw error;
      });
      pending = stored.filter(({ error }) => error);
    }
    return evictions.reduce((sum, one) => sum + one, 0);
  }

  /** Gives each entry the tags of its item, or an error if they are unknown. */
  async #readTags(entries: Entry[], backend?: Backend): Promise<void> {
    const params = { backend, peek: true, stale: true };
    const results = await this.#send('get-batch', entries, ({ name }) => name, params).catch((error) => {
      if (error.status !== 403) throw error;
      this.transport.warn(
        'warm',
        `Without tags, warm drops the tags of existing items, because it may not read them: ${error}`,
      );
      return [];
    });
    for (const [at, entry] of entries.entries()) {
      entry.tags = decodeItem(results[at] ?? undefined)?.tags;
      // An unreadable item can still be replaced.
      if (entry.error?.code === 'unreadable_value') entry.error = undefined;
    }
  }

  /** Sends a batch, and records in each entry whether it has failed. */
  async #send(
    path: string,
    entries: Entry[],
    encode: (entry: Entry) => unknown,
    params?: RequestOptions['params'],
    onResponse?: (response: { evicted_count?: number }) => void,
  ): Promise<(EncodedItem | null)[]> {
    const keys = entries.map(({ key }) => key);
    const { results, errors } = await this.sendBatch<EncodedItem | null>(
      path,
      keys,
      entries.map(encode),
      params,
      onResponse,
    );
    const byKey = new Map(errors.map(({ key, error }) => [key, error]));
    for (const entry of entries) entry.error = byKey.get(entry.key);
    return results;
  }

  /** Copies the items that `backend` lacks from `source`. Throws a `BatchError`, with up to 100 keys, if some fail. */
  async warmFrom(source: Backend, { backend, pattern, itemsPerSecond }: WarmFromOptions = {}): Promise<WarmResult> {
    const params = { backend, pattern, items_per_second: itemsPerSecond };
    const reply = await this.transport.send('POST', keyPath('warm', source), {
      params,
      repeatable: true,
      isStream: true,
    });
    let last: Progress = { successful_count: 0, skipped_count: 0 };
    // A paced copy pauses for a second between two lines.
    for await (const [line] of lines<Progress>(reply, this.transport.options.timeout + 1)) last = line;
    if (last.errors?.length)
      throw new BatchError(last.errors.map(({ key, error }) => ({ key: decodeText(key), error: apiError(error) })));
    return { stored: last.successful_count, skipped: last.skipped_count, evicted: last.evicted_count };
  }

  /** Yields the items that match the glob. If some are missing, it throws an `UnavailableError` after the others. */
  async *export<T = unknown>(selection: KeySelection = {}): AsyncGenerator<ExportedItem<T>, void, undefined> {
    const params = { format: 'ndjson', ...selection };
    const reply = await this.transport.send('GET', 'export', { params, isStream: true });
    for await (const [fields, text] of lines<EncodedItem & { key: string } & Record<string, unknown>>(
      reply,
      this.transport.options.timeout,
    )) {
      if (fields.success) continue;
      // An import expects a summary at the end of a file that begins exactly like a router's export.
      const [record, line] = [Object.assign({ exported_at: null }, fields), `{ ${text.slice(1)}`];
      const { version, ttl, backend, strategy } = record;
      const [key, value, metadata] = [decodeText(record.key), decodeValue<T>(record), record.metadata ?? {}];
      yield { key, value, version, ttl, tags: metadata.tags ?? [], metadata, backend, strategy, record, line };
    }
  }
}

/** Yields the lines of an NDJSON response, decoded and as text, up to its summary. Throws unless that says it is complete. */
async function* lines<T>({ stream, headers }: Reply, timeout: number): AsyncGenerator<[T, string]> {
  const cancel = () => stream?.cancel().catch(() => {});
  const decoder = new TextDecoder();
  try {
    if (!stream || !headers.get('Content-Type')?.startsWith('application/x-ndjson'))
      throw apiError({
        code: 'http_error',
        detail: 'The response is not NDJSON, so the URL may not be that of a router',
      });
    for (let rest = ''; rest.length <= LINE_LENGTH_MAX; ) {
      const timer = setTimeout(cancel, timeout * 1000);
      const chunk = await stream.read().catch(() => undefined);
      clearTimeout(timer);
      if (!chunk || chunk.done) break;
      const texts = decoder.decode(chunk.value, { stream: true }).split('\n');
      texts[0] = rest + texts[0];
      rest = texts.pop() ?? '';
      for (const text of texts.filter(Boolean)) {
        const line = parseExactly<T & { success?: boolean; complete?: boolean; error: ErrorBody }>(text);
        // "Not applied" would hold only for the last page.
        if (line.success === false) throw apiError({ ...line.error, outcome: 'unknown' });
        if (line.complete === false)
          throw apiError({
            ...line,
            code: 'incomplete',
            detail: 'Some items are unreadable, or their nodes did not respond',
          });
        yield [line, text];
        if (line.success) return;
      }
    }
    throw apiError({ code: 'incomplete', detail: 'The response has ended or stalled before its last line' });
  } finally {
    await cancel();
  }
}
