/** The calls that warm the cache and export its items. */

import {
  type Backend,
  type BackendOptions,
  decodeText,
  decodeValue,
  type EncodedItem,
  encodeKey,
  encodeValue,
  type Item,
  type Key,
  keyPath,
} from './encoding.js';
import { apiError, BatchError, type ErrorBody, type RingholdError } from './errors.js';
import type { Reply } from './http.js';
import type { KeySelection } from './items.js';
import { Management } from './management.js';
import { type Pairs, pairs } from './structures.js';

/** Allows for the largest readable value with every byte escaped. */
const LINE_LENGTH_MAX = 1 << 28;
/** How often an item is stored before it counts as not fitting. A full cache evicts a few new items even if all fit. */
const WARM_ATTEMPTS = 3;

type KeyErrors = Map<Key, RingholdError>;

export interface WarmOptions extends BackendOptions {
  /** In seconds; 0 means that the items never expire. The default is the cluster's. */
  ttl?: number;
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
}

interface Progress {
  successful_count: number;
  skipped_count: number;
  evicted_count?: number;
  errors?: { key: string; error: ErrorBody }[];
}

export class Transfer extends Management {
  /** Stores JSON values ahead of their first use. Throws a `BatchError` if some keys fail or do not fit. */
  async warm(values: Pairs<unknown>, { ttl, backend }: WarmOptions = {}): Promise<WarmResult> {
    const byName = new Map(pairs(values).map(([key, value]) => [encodeKey(key), { key, value }]));
    const entries = [...byName].map(([name, { key, value }]) => {
      if (encodeValue(value).data_type) throw new TypeError('warm takes JSON values; store bytes with setMany');
      return { key, name, entry: { [name]: value } };
    });
    const evictions: number[] = [];
    const store = async () => {
      let [pending, errors, lost]: [typeof entries, KeyErrors, KeyErrors] = [entries, new Map(), new Map()];
      for (let attempt = 0; attempt < WARM_ATTEMPTS && pending.length > 0; attempt++) {
        const [keys, bodies] = [pending.map(({ key }) => key), pending.map(({ entry }) => entry)];
        const request = this.sendBatch('warm', keys, bodies, { ttl, backend }, (response) => {
          evictions.push(response.evicted_count ?? Number.NaN);
        });
        errors = new Map([...errors, ...(await keyErrors(request))]);
        // Each request checks only its own items, and a later one may have evicted them.
        const stored = entries.filter(({ key }) => !errors.has(key));
        if (evictions.length > 1 && evictions.some(Boolean)) lost = await this.evicted(stored, backend);
        pending = entries.filter(({ key }) => lost.has(key));
      }
      const failed = [...errors, ...lost].map(([key, error]) => ({ key, error }));
      if (failed.length > 0) throw new BatchError(failed);
    };
    await this.writing([...byName.keys()], store(), backend);
    const evicted = evictions.reduce((sum, count) => sum + count, 0);
    return { stored: entries.length, skipped: 0, evicted: Number.isNaN(evicted) ? undefined : evicted };
  }

  private evicted(stored: { key: Key; name: string }[], backend?: Backend): Promise<KeyErrors> {
    const [keys, names] = [stored.map(({ key }) => key), stored.map(({ name }) => name)];
    return keyErrors(this.sendBatch('warm-check', keys, names, { backend })).catch((error) => {
      // A router of release 0.6.0 lacks the check.
      if (error.status === 404) return new Map();
      throw error;
    });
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
    for await (const line of lines<Progress>(reply, this.transport.options.timeout + 1)) last = line;
    if (last.errors?.length)
      throw new BatchError(last.errors.map(({ key, error }) => ({ key: decodeText(key), error: apiError(error) })));
    return { stored: last.successful_count, skipped: last.skipped_count, evicted: last.evicted_count };
  }

  /** Yields the items that match the glob. If some are missing, it throws an `UnavailableError` after the others. */
  async *export<T = unknown>(selection: KeySelection = {}): AsyncGenerator<ExportedItem<T>, void, undefined> {
    const params = { format: 'ndjson', ...selection };
    const reply = await this.transport.send('GET', 'export', { params, isStream: true });
    for await (const record of lines<EncodedItem & Record<string, unknown>>(reply, this.transport.options.timeout)) {
      if (record.success) continue;
      const { version, ttl, backend, strategy } = record;
      const [key, value, metadata] = [decodeText(record.key), decodeValue<T>(record), record.metadata ?? {}];
      yield { key, value, version, ttl, tags: metadata.tags ?? [], metadata, backend, strategy, record };
    }
  }
}

/** Returns the error of each key that fails in a batch. */
async function keyErrors(batch: Promise<unknown>): Promise<KeyErrors> {
  try {
    await batch;
    return new Map();
  } catch (error) {
    if (error instanceof BatchError) return new Map(error.errors.map((one) => [one.key, one.error]));
    throw error;
  }
}

/** Yields the lines of an NDJSON response up to its summary, which has the field `success`. Throws unless that is complete. */
async function* lines<T>({ stream, headers }: Reply, timeout: number): AsyncGenerator<T> {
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
        const line = JSON.parse(text);
        // "Not applied" would hold only for the last page.
        if (line.success === false) throw apiError({ ...line.error, outcome: 'unknown' });
        if (line.complete === false)
          throw apiError({
            ...line,
            code: 'incomplete',
            detail: 'Some items are unreadable, or their nodes did not respond',
          });
        yield line;
        if (line.success) return;
      }
    }
    throw apiError({ code: 'incomplete', detail: 'The response has ended or stalled before its last line' });
  } finally {
    await cancel();
  }
}
