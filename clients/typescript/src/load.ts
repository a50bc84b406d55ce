/**
 * One call of `getOrLoad`: its arguments, its loader, and the item that holds its result.
 *
 * An item's metadata names its format unless it is plain JSON or bytes. A deployment that adds or removes a serializer finds the old
 * items under the same keys, and must not take them for results.
 */

import {
  type Backend,
  decodeValue,
  type EncodedItem,
  encodeItem,
  encodeKey,
  type ItemOptions,
  type Key,
  slotOf,
} from './encoding.js';
import { checkJson, NotJson } from './json.js';
import { inKey, type Obstacle, warnUncached } from './obstacles.js';
import type { Warn } from './warnings.js';

/** Converts the results that JSON cannot hold. */
export interface Serializer {
  /** Returns a string, a Uint8Array or any other JSON value. */
  stringify(value: unknown): unknown;
  /** Gets what `stringify` has returned. */
  parse(data: never): unknown;
}

export interface LoadOptions extends ItemOptions {
  ttl: number;
  /** The seconds that the loader may take before another caller takes over, 30 by default. */
  lease?: number;
  serializer?: Serializer;
}

/** `cached` names the application's function as the `original` of its own loader, so that warnings are about that function. */
export type Loader<T = unknown> = (() => T | Promise<T>) & { original?: { name: string } };

export interface Loaded<T> {
  /** What later callers get too, such as a string in place of a Date. A result that cannot be encoded is left as it is. */
  result: T;
  /** The body of `set`, if the result can be encoded. */
  text?: string;
}

/** An item is not a result of this call, although it has its key. It has no version if it was never stored. */
export class ForeignItem extends Error {
  constructor(readonly version?: string) {
    super('The item has another format');
  }
}

/** The part of Node.js' `AsyncLocalStorage` that is used here. */
interface Context {
  getStore(): Load[] | undefined;
  run<T>(loads: Load[], work: () => T): T;
  disable(): void;
}

/** The loads whose loaders have led to the code that is running. It stays undefined where the runtime cannot tell. */
let enclosing: Context | undefined;
let contextImport: Promise<void> | undefined;
let runningLoads = 0;

async function importContext(): Promise<void> {
  // Bundlers for browsers must not try to resolve the module.
  const name = ['node', 'async_hooks'].join(':');
  enclosing = new (await import(/* webpackIgnore: true */ /* @vite-ignore */ name)).AsyncLocalStorage();
}

export class Load {
  readonly name: string;
  /** Why the call has no usable key, and therefore no name. */
  readonly obstacle: Obstacle | undefined;
  readonly backend: Backend | undefined;
  readonly slot: string;
  readonly ttl: number;
  readonly staleTtl: number;
  readonly lease: number;
  #isRunning = false;

  constructor(
    readonly keyspace: string,
    private readonly key: Key,
    private readonly loader: Loader,
    readonly options: LoadOptions,
    private readonly warn: Warn,
  ) {
    const { ttl, staleTtl = 0, lease = 30 } = options;
    if (![ttl, staleTtl, lease - 1].every((seconds) => Number.isInteger(seconds) && seconds >= 0) || lease > 3600) {
      throw new RangeError('ttl and staleTtl must be whole seconds from 0, and lease from 1 to 3600');
    }
    [this.ttl, this.staleTtl, this.lease] = [ttl, staleTtl, lease];
    this.obstacle = inKey(key);
    this.name = this.obstacle ? '' : encodeKey(key);
    this.backend = options.backend;
    this.slot = slotOf(this.name, this.backend);
    if (options.metadata) {
      checkJson({ metadata: options.metadata });
      // The marks of another item, whose metadata the caller may have copied, would describe this result wrongly.
      const own = Object.entries(options.metadata).filter(([name]) => !name.startsWith('ringhold_'));
      this.options = { ...options, metadata: Object.fromEntries(own) };
    }
  }

  /** Whether the call comes from a loader of its own item, whose lease it would wait for in vain. */
  isNested(): boolean {
    return this.#enclosingLoads().some(({ backend }) => backend === this.backend);
  }

  /** Whether that depends on which backend is the default one, which only the cluster knows. */
  mayBeNested(): boolean {
    return this.#enclosingLoads().some(({ backend }) => !backend || !this.backend);
  }

  #enclosingLoads(): Load[] {
    const loads = enclosing?.getStore() ?? [];
    return loads.filter((load) => load.#isRunning && load.name === this.name && load.keyspace === this.keyspace);
  }

  /** Calls the loader, and encodes its result. Only the loader's own errors are thrown. */
  async run<T>(): Promise<Loaded<T>> {
    const result = (await this.#callLoader()) as T;
    let { obstacle } = this;
    if ([this.options.tags ?? []].flat().some((tag) => typeof tag !== 'string'))
      obstacle ??= { kind: 'tags', cause: 'one of its tags is not a string' };
    try {
      if (!obstacle) return this.#encode(result);
    } catch (error) {
      // The message of a serializer may quote the value.
      obstacle = {
        kind: 'type',
        cause: error instanceof NotJson ? error.problem : `it cannot be encoded (${Object(error).name})`,
      };
    }
    this.warnUncached(obstacle);
    return { result };
  }

  warnUncached(obstacle: Obstacle): void {
    warnUncached(this.warn, this.loader.original ?? this.loader, this.key, obstacle);
  }

  /** Decodes an item that another call has loaded. Throws `ForeignItem`. */
  result<T>(item: EncodedItem): T {
    if ((item.metadata?.ringhold_format === 'serializer') !== Boolean(this.options.serializer))
      throw new ForeignItem(item.version);
    try {
      return this.#decode(item);
    } catch {
      throw new ForeignItem(item.version);
    }
  }

  #encode<T>(value: unknown): Loaded<T> {
    const { serializer } = this.options;
    const conversions = new Map<string, string>();
    const item = serializer
      ? encodeItem(this.name, serializer.stringify(value), this.options)
      : encodeItem(this.name, value, this.options, (place, what) =>
          conversions.set(what, conversions.get(what) ?? place),
        );
    const text = JSON.stringify(
      serializer ? { ...item, metadata: { ...item.metadata, ringhold_format: 'serializer' } } : item,
    );
    for (const [what, place] of conversions) this.#warnOfConversion(place, what);
    return { result: this.#decode(JSON.parse(text)), text };
  }

  #warnOfConversion(place: string, what: string): void {
    const advice = 'convert it in the loader, or give getOrLoad or cached a serializer';
    this.warn(what, `In a loader's result, ${place} is ${what}, but callers get what its toJSON returns; ${advice}`);
  }

  #decode<T>(item: EncodedItem): T {
    const { serializer } = this.options;
    return serializer ? (serializer.parse(decodeValue<never>(item)) as T) : decodeValue(item);
  }

  async #callLoader(): Promise<unknown> {
    contextImport ??= importContext().catch(() => {});
    await contextImport;
    const loader = this.loader;
    this.#isRunning = true;
    runningLoads++;
    try {
      return await (enclosing ? enclosing.run([...(enclosing.getStore() ?? []), this], loader) : loader());
    } finally {
      this.#isRunning = false;
      // While it is enabled, the context adds to the cost of every promise in the process.
      if (--runningLoads === 0) disable(enclosing);
    }
  }
}

function disable(context: Context | undefined): void {
  try {
    context?.disable();
  } catch {
    // Runtimes other than Node.js may lack it.
  }
}
