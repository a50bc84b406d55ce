/** The calls for items, batches, transactions, invalidation, keys and events. */

import { type Combine, Combiner } from './combiner.js';
import {
  type Backend,
  type BackendOptions,
  decodeItem,
  decodeText,
  decodeValue,
  distinctTags,
  type EncodedValue,
  encodeItem,
  encodeKey,
  encodeOptions,
  type GetResponse,
  type Item,
  type ItemOptions,
  type Key,
  keyPath,
  type StorageOptions,
} from './encoding.js';
import { apiError, BatchError, mayRetry, RingholdError } from './errors.js';
import { type CacheEvent, type EventOptions, follow } from './events.js';
import { PROGRESS } from './http.js';
import { exactSum, parseExactly, stringifyExactly } from './integers.js';
import type { LocalStore } from './local.js';
import { type BatchResponse, chunks, type Entry, entriesOf, inParts, isImpossible, TAGS_MAX } from './parts.js';
import { ITEM_FIELDS, Reader, VALUE_FIELDS } from './reads.js';
import { decodeReply, type RequestOptions, type Transport } from './transport.js';

export const PAGE_SIZE = 1000;

/** If a condition does not hold, the call throws a `ConflictError`. */
export interface Conditions {
  ifAbsent?: boolean;
  ifVersion?: string;
}

export interface KeySelection extends BackendOptions {
  /** A glob that the keys must match. */
  pattern?: string;
}

/** The options of an increment. `ttl`, `strategy` and `metadata` apply only to a new counter. */
export interface CounterOptions extends StorageOptions {
  /** The lowest allowed sum. Below it, nothing changes and the call throws a `ConflictError`. */
  min?: number;
  /** The highest allowed sum. */
  max?: number;
  ttl?: number;
}

/** One operation of a transaction. A `get` with a condition guards the others. */
export type Operation = { key: Key } & Conditions &
  BackendOptions &
  (
    | { op: 'get' }
    | { op: 'delete' }
    | ({ op: 'set'; value: unknown } & ItemOptions)
    | ({ op: 'incr'; by?: number } & CounterOptions)
  );

/** The item for `get`, the version for `set`, whether the key existed for `delete`, and the sum for `incr`. */
export type OperationResult<O> = O extends Operation
  ? { get: Item | undefined; set: string; delete: boolean; incr: number }[O['op']]
  : never;

type Result = GetResponse & { version: string; value: number | bigint };
type Results = { results: { result: Result }[] };
/** The results of a batch by their places, with the keys that have failed. */
type Batch<R> = { results: R[]; errors: BatchError['errors'] };
type KeysPage = { keys: { key: string }[]; next_cursor: string | null; complete: boolean };

const NONE: readonly number[] = [];
const SET_BATCH = { path: 'set-batch', isRead: false };

// The overloads without options let a method be the callback of `map`, whose second argument is a number.
export class Items {
  protected readonly reader: Reader;
  readonly #combiner: Combiner;

  constructor(
    protected readonly transport: Transport,
    protected readonly local: LocalStore | undefined,
    combine: Combine,
  ) {
    this.#combiner = new Combiner(transport, combine);
    this.reader = new Reader(transport, this.#combiner, local);
  }

  /** Returns the value of a key, or undefined if it is missing. */
  get<T = unknown>(key: Key, options?: BackendOptions): Promise<T | undefined>;
  get<T = unknown>(key: Key): Promise<T | undefined>;
  async get<T = unknown>(key: Key, { backend }: BackendOptions = {}): Promise<T | undefined> {
    const item = await this.reader.read(encodeKey(key), { fields: VALUE_FIELDS, backend });
    return item && decodeValue<T>(item);
  }

  /** Returns a value with its version, TTL, tags and metadata. It never comes from the in-process cache. */
  getItem<T = unknown>(key: Key, options?: BackendOptions): Promise<Item<T> | undefined>;
  getItem<T = unknown>(key: Key): Promise<Item<T> | undefined>;
  async getItem<T = unknown>(key: Key, { backend }: BackendOptions = {}): Promise<Item<T> | undefined> {
    return decodeItem(await this.reader.readRemote(encodeKey(key), { fields: ITEM_FIELDS, backend }));
  }

  /**
   * Stores a Uint8Array or a JSON value, and returns its version.
   *
   * An object with `toJSON` becomes what that returns, an instance becomes its public properties, and a property that
   * is undefined is left out. What JSON would empty or lose is a `TypeError`, such as a Map, a Set, a promise, an
   * error, nested bytes, a function, a BigInt or NaN.
   */
  async set(key: Key, value: unknown, options: ItemOptions & Conditions = {}): Promise<string> {
    const body = { ...encodeItem(encodeKey(key), value, options), ...encodeConditions(options) };
    const isPlain = !options.ifAbsent && options.ifVersion === undefined;
    return (await this.writing([body.key], this.#store(stringifyExactly(body), isPlain), body.backend)).version;
  }

  /** Deletes a key, and returns whether it existed. */
  async delete(key: Key, { ifVersion, backend }: { ifVersion?: string } & BackendOptions = {}): Promise<boolean> {
    const name = encodeKey(key);
    const headers = ifVersion === undefined ? undefined : { 'If-Match': `"${ifVersion}"` };
    const request = this.transport.call<Result>('DELETE', keyPath('delete', name), undefined, {
      headers,
      params: { backend },
    });
    const result = await this.writing([name], request, backend);
    return result.found;
  }

  /** Gives a key a new TTL, and returns whether it exists. */
  async touch(key: Key, ttl: number, { backend }: BackendOptions = {}): Promise<boolean> {
    return (await this.post<Result>('touch', key, { ttl, backend })).found;
  }

  /**
   * Adds to a counter that starts at 0, and returns the sum.
   *
   * If the sum is beyond 2^53, it throws a `RangeError` after the write.
   */
  async incr(key: Key, by = 1, options: CounterOptions = {}): Promise<number> {
    return exactSum((await this.post<Result>('incr', key, encodeIncrement(by, options))).value);
  }

  /** Returns the values in the order of the keys. If some keys fail, it throws a `BatchError` that has the other values. */
  getMany<T = unknown>(keys: readonly Key[], options?: BackendOptions): Promise<(T | undefined)[]>;
  getMany<T = unknown>(keys: readonly Key[]): Promise<(T | undefined)[]>;
  async getMany<T = unknown>(keys: readonly Key[], { backend }: BackendOptions = {}): Promise<(T | undefined)[]> {
    const [names, params] = [Array.from(keys, encodeKey), { fields: VALUE_FIELDS, backend }];
    const { results, errors } = await this.sendBatch<EncodedValue | null>('get-batch', keys, names, params);
    const values = keys.map((_, at) => (results[at] ? decodeValue<T>(results[at] as EncodedValue) : undefined));
    if (errors.length > 0) throw new BatchError(errors, values);
    return values;
  }

  /** Stores many values, each on its own. Throws a `BatchError` if some keys fail. */
  async setMany(entries: Iterable<readonly [Key, unknown]>, options: ItemOptions = {}): Promise<void> {
    const pairs = [...entries];
    const keys = pairs.map(([key]) => key);
    const items = pairs.map(([key, value]) => encodeItem(encodeKey(key), value, options));
    await this.writing(keys.map(encodeKey), this.sendBatch('set-batch', keys, items).then(complete), options.backend);
  }

  /** Deletes many keys, and returns how many existed. Throws a `BatchError` if some keys fail. */
  deleteMany(keys: readonly Key[], options?: BackendOptions): Promise<number>;
  deleteMany(keys: readonly Key[]): Promise<number>;
  async deleteMany(keys: readonly Key[], { backend }: BackendOptions = {}): Promise<number> {
    const names = keys.map(encodeKey);
    const results = await this.writing(
      names,
      this.sendBatch('delete-batch', keys, names, { backend }).then(complete),
      backend,
    );
    return results.filter(({ found }) => found).length;
  }

  /** Applies all operations or none, and returns the result of each. */
  async transact<O extends readonly Operation[]>(
    operations: readonly [...O],
  ): Promise<{ [I in keyof O]: OperationResult<O[I]> }> {
    const body = operations.map(encodeOperation);
    const written = body.filter(({ op }) => op !== 'get').map(({ key }) => key);
    const request = this.transport.callExactly<Results>('POST', 'transaction', body, {
      repeatable: written.length === 0,
    });
    const results = (await this.writing(written, request)).results.map(({ result }, at) => {
      const { op } = body[at];
      if (op === 'incr') return exactSum(result.value);
      return op === 'get' ? decodeItem(result.cache_item) : { set: result.version, delete: result.found }[op];
    });
    return results as { [I in keyof O]: OperationResult<O[I]> };
  }

  /** Deletes the items that have any of the tags or match the glob, in one backend or else in all, and returns their number. */
  async invalidate({
    tags,
    pattern,
    backend,
  }: {
    tags?: readonly string[];
    pattern?: string;
    backend?: Backend;
  }): Promise<number> {
    const names = tags?.length ? distinctTags(tags) : [];
    const possible = names.filter((name) => !isImpossible(name));
    if (names.length > 0 && possible.length === 0 && pattern === undefined) return 0;
    const send = async (part: string[]) => {
      const body = { tags: part.length > 0 ? part : undefined, pattern: part[0] === possible[0] ? pattern : undefined };
      return [await this.#deleteAll('invalidate', { ...body, backend })];
    };
    return (await inParts(possible, send, TAGS_MAX)).reduce((sum, count) => sum + count);
  }

  /**
   * Deletes the namespace's items, or those that match the glob, and returns about how many there were.
   *
   * To delete all items, leave `pattern` out. A `pattern` that is null or undefined is a `TypeError`.
   */
  async clear({ pattern, backend }: KeySelection = {}): Promise<number> {
    return this.#deleteAll('clear', undefined, { pattern, backend });
  }

  /** Yields the keys that match the glob and have the tag. Each key that exists throughout comes exactly once. */
  async *keys({ pattern, tag, backend }: KeySelection & { tag?: string } = {}): AsyncGenerator<Key, void, undefined> {
    for (let cursor: string | null = ''; cursor !== null; ) {
      const page: KeysPage = await this.transport.call('GET', 'keys', undefined, {
        params: { pattern, tag, backend, cursor, limit: PAGE_SIZE, include_total: false },
      });
      if (!page.complete)
        throw apiError({ code: 'incomplete', detail: 'Some nodes did not contribute to the list of keys' });
      yield* page.keys.map(({ key }) => decodeText(key));
      cursor = page.next_cursor;
    }
  }

  /**
   * Yields `ready`, and then the changes of keys. An event may come twice. The stream moves to another router if its own fails.
   * `reset` means that events were lost; another `ready` follows it. If no router can serve the stream, it throws an
   * `UnavailableError`, or with `reconnect` keeps trying.
   */
  events(options: EventOptions = {}): AsyncGenerator<CacheEvent> {
    return follow(this.transport, options);
  }

  async #store(body: string, mayShare: boolean): Promise<Result> {
    const share = mayShare ? await this.#combiner.join<Result>(SET_BATCH, body) : {};
    if ('result' in share) return share.result as Result;
    return decodeReply(await this.transport.send('POST', 'set', { body, prelude: share }));
  }

  protected post<T>(endpoint: string, key: Key, body: object): Promise<T> {
    const name = encodeKey(key);
    return this.writing(
      [name],
      this.transport.callExactly<T>('POST', keyPath(endpoint, name), body),
      Object(body).backend,
    );
  }

  /** Makes the next read see this client's write, whose event may take longer. A write that fails may have been applied too. */
  protected writing<T>(names: readonly string[], write: Promise<T>, backend?: Backend): Promise<T> {
    const { local } = this;
    if (!local) return write;
    return write.finally(() => {
      for (const name of names) local.invalidate(name, backend);
    });
  }

  async #deleteAll(path: string, body: unknown, params?: RequestOptions['params']): Promise<number> {
    const headers = { Accept: `application/json, ${PROGRESS}` };
    const request = this.transport.call<{ deleted_count: number }>('POST', path, body, {
      params,
      headers,
      repeatable: true,
    });
    const result = await request.finally(() => this.local?.clear());
    return result.deleted_count;
  }

  /** Returns the result or the error of each key. Keys that fail alone are retried under the same rules as requests. */
  protected async sendBatch<R = Result>(
    path: string,
    keys: readonly Key[],
    entries: readonly unknown[],
    params?: RequestOptions['params'],
    onResponse?: (response: BatchResponse) => void,
  ): Promise<Batch<R>> {
    const texts = entries.map(stringifyExactly);
    const repeatable = path === 'get-batch' || path === 'warm-check';
    const results: R[] = [];
    const errors = new Map<number, RingholdError>();
    const send = async (part: number[]): Promise<Entry[]> => {
      // A warm-up's entries are objects with one member each, which are merged.
      const body =
        path === 'warm' ? `{${part.map((at) => texts[at].slice(1, -1))}}` : `[${part.map((at) => texts[at])}]`;
      const response = decodeReply<BatchResponse>(
        await this.transport.send('POST', path, { body, params, repeatable }),
        parseExactly,
      );
      onResponse?.(response);
      const results = entriesOf(response);
      // A response has a size limit too. The values that have not fit are read again.
      const leftOut = repeatable ? results.flatMap(({ error }, at) => (error?.code === 'too_large' ? at : NONE)) : NONE;
      if (leftOut.length > 0 && leftOut.length < part.length) {
        for (const [at, entry] of (await send(leftOut.map((at) => part[at]))).entries()) results[leftOut[at]] = entry;
      }
      return results;
    };
    let pending = [...texts.keys()];
    const outcome = () => ({ results, errors: [...errors].map(([at, error]) => ({ key: keys[at], error })) });
    for (let attempt = 0; ; attempt++) {
      for (const chunk of chunks(pending, texts)) {
        const responses = await inParts(chunk, send).catch((error) => {
          if (repeatable && results.length > 0 && error instanceof RingholdError) {
            // What has arrived is kept. The remaining requests would probably fail too, and take as long.
            for (const at of pending) if (!(at in results)) errors.set(at, error);
            return undefined;
          }
          // "Not applied" holds only for this part of the batch.
          if (results.length + errors.size > 0 && error instanceof RingholdError && error.outcome)
            error.outcome = 'unknown';
          throw error;
        });
        if (!responses) return outcome();
        for (const [place, { result, error }] of responses.entries()) {
          errors.delete(chunk[place]);
          if (error) errors.set(chunk[place], apiError(error));
          else results[chunk[place]] = result as R;
        }
      }
      pending = pending.filter((at) => mayRetry(errors.get(at), repeatable));
      if (pending.length === 0 || attempt >= this.transport.options.retries) break;
      await this.transport.pause(attempt, 0);
    }
    return outcome();
  }
}

function complete({ results, errors }: Batch<Result>): Result[] {
  if (errors.length > 0) throw new BatchError(errors);
  return results;
}

/** JSON would turn NaN into null, which the API takes as 1. */
function encodeIncrement(by: number, options: CounterOptions) {
  if (!Number.isSafeInteger(by)) throw new RangeError(`A counter cannot be incremented by ${by}`);
  const { min, max } = options;
  // JSON would turn NaN into null, which means no bound.
  for (const bound of [min ?? 0, max ?? 0]) {
    if (!Number.isSafeInteger(bound)) throw new RangeError(`A counter cannot have the bound ${bound}`);
  }
  return { by, min, max, ...encodeOptions(options) };
}

const encodeConditions = ({ ifAbsent, ifVersion }: Conditions) => ({ if_absent: ifAbsent, if_version: ifVersion });

function encodeOperation(operation: Operation) {
  const head = {
    op: operation.op,
    key: encodeKey(operation.key),
    backend: operation.backend,
    ...encodeConditions(operation),
  };
  if (operation.op === 'set') return { ...head, ...encodeItem(head.key, operation.value, operation) };
  return operation.op === 'incr' ? { ...head, ...encodeIncrement(operation.by ?? 1, operation) } : head;
}
