/**
 * One call of `getOrLoad`: its arguments, its loader, and the item that holds its result.
 *
 * An item's metadata names its format unless it is plain JSON or bytes, as `set` stores them.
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
import { parseExactly, stringifyExactly } from './integers.js';
import { checkJson, NotJson } from './json.js';
import { importBuiltIn } from './node.js';
import { inKey, type Obstacle, warnUncached } from './obstacles.js';
import { type Plan, planOf, repair } from './plans.js';
import { generationOf, keyBeside, markOf, marks, owns } from './variants.js';
import type { Warn } from './warnings.js';

const METADATA_BYTES_MAX = 16_384;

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

/** `cached` gives its own loader the application's function as the `original`, which warnings name, and the `mark` of its code. */
export type Loader<T = unknown> = (() => T | Promise<T>) & { original?: { name: string }; mark?: string };

/** The functions whose code decides how a result is stored. */
export const codeOf = (serializer?: Serializer) => (serializer ? [serializer.stringify, serializer.parse] : []);

export interface Loaded<T> {
  /** A copy, as later callers get it. A result that cannot be encoded is left as it is. */
  result: T;
  /** The body of `set`, if the result can be encoded. */
  text?: string;
}

/** An item is not a result of this call, although it has its key. `load` keeps the result under a second key, so that both stay. */
export class ForeignItem {
  constructor(readonly load: Load) {}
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
  enclosing = new (await importBuiltIn<{ AsyncLocalStorage: new () => Context }>('async_hooks')).AsyncLocalStorage();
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
  /** The mark of the call's variant. A second key needs none, because it is derived from it. */
  readonly mark: string | undefined;
  #isRunning = false;

  constructor(
    readonly keyspace: string,
    private readonly key: Key,
    private readonly loader: Loader,
    readonly options: LoadOptions,
    private readonly warn: Warn,
    /** The load that has found a foreign item under its key, and that item. This one then has a second key. */
    readonly first?: { load: Load; item: EncodedItem },
  ) {
    const { ttl, staleTtl = 0, lease = 30 } = options;
    if (![ttl, staleTtl, lease - 1].every((seconds) => Number.isInteger(seconds) && seconds >= 0) || lease > 3600) {
      throw new RangeError('ttl and staleTtl must be whole seconds from 0, and lease from 1 to 3600');
    }
    [this.ttl, this.staleTtl, this.lease] = [ttl, staleTtl, lease];
    this.obstacle = inKey(key);
    if (first) this.name = keyBeside(first.load.name, generationOf(first.item), first.load.mark ?? '');
    else {
      this.name = this.obstacle ? '' : encodeKey(key);
      this.mark = loader.mark ?? (options.serializer && markOf(...codeOf(options.serializer)));
    }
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
    return loads.filter((load) => load.#isRunning && load.#root === this.#root && load.keyspace === this.keyspace);
  }

  get #root(): string {
    return this.first ? this.first.load.#root : this.name;
  }

  /** Calls the loader, and encodes its result. Only the loader's own errors are thrown. A refresh continues a `generation`. */
  async run<T>(generation?: string): Promise<Loaded<T>> {
    const result = (await this.#callLoader()) as T;
    let { obstacle } = this;
    if ([this.options.tags ?? []].flat().some((tag) => typeof tag !== 'string'))
      obstacle ??= { kind: 'tags', cause: 'one of its tags is not a string' };
    try {
      if (!obstacle) return this.#encode(result, generation);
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
    try {
      if (!this.mark || owns(this.mark, item)) return this.#decode(item);
    } catch {
      // It has another format, or the serializer cannot read it.
    }
    // An item that was never stored is in nobody's way.
    if (!item.version) throw new ForeignItem(this);
    throw new ForeignItem(
      new Load(this.keyspace, this.key, this.loader, this.options, this.warn, { load: this, item }),
    );
  }

  #encode<T>(value: unknown, generation?: string): Loaded<T> {
    const { serializer } = this.options;
    const item = encodeItem(this.name, serializer ? serializer.stringify(value) : value, this.options);
    const plan = serializer ? 0 : planOf(value);
    const own = {
      ...(serializer && { ringhold_format: 'serializer' }),
      ...(plan && { ringhold_format: 'javascript', ringhold_js_plan: plan }),
      ...(this.mark && marks(this.mark, generation)),
    };
    if (Object.keys(own).length > 0) item.metadata = { ...item.metadata, ...own };
    if (plan && new TextEncoder().encode(JSON.stringify(item.metadata)).length > METADATA_BYTES_MAX)
      throw new NotJson('the record of its types does not fit into 16 KiB of metadata', 'give a serializer');
    const text = stringifyExactly(item);
    return { result: this.#decode(parseExactly(text)), text };
  }

  #decode<T>(item: EncodedItem): T {
    const { serializer } = this.options;
    const { ringhold_format: format, ringhold_js_plan: plan = 0, ringhold_plan: planOfPython } = item.metadata ?? {};
    if (planOfPython || (format === 'serializer') !== Boolean(serializer))
      throw new TypeError('The item has another format');
    const data = decodeValue<never>(item);
    if (serializer) return serializer.parse(data) as T;
    return repair(data, plan as Plan) as T;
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
