/**
 * `getOrLoad`: stampede protection and stale-while-revalidate.
 *
 * A lease from the cluster picks one loader among all processes. Within a process, only the first caller that misses a key asks for
 * the lease. The others wait for its *flight* and then read the cache again, so they never get a value that was invalidated while it
 * was loaded.
 *
 * Releasing a lease deletes a stale item, so a refresh that fails must let its lease run out. That lease therefore lasts only for a
 * second. A second lease, on a key that is never stored, picks the one process that refreshes.
 */

import { decodeText, type EncodedItem, type GetResponse, type Key, keyPath } from './encoding.js';
import { ConflictError, RingholdError, UnavailableError } from './errors.js';
import { parseExactly } from './integers.js';
import { ForeignItem, Load, type Loaded, type LoadOptions } from './load.js';
import { inRefusal } from './obstacles.js';
import { ITEM_FIELDS, type Lookup } from './reads.js';
import { now, within } from './time.js';
import { Transfer } from './transfer.js';
import { decodeReply, type Transport } from './transport.js';
import { generationOf, keyBeside } from './variants.js';

/** The most background refreshes at a time. Other stale values are served as they are. */
const REFRESHES_MAX = 16;
/** The shortest time between the starts of two refreshes of one item, in all processes together. */
const RETRY_SECONDS = 1;
/** Allows for a foreign item under the key and under the second keys. After that, the loader runs without the cache. */
const LOOKUPS_MAX = 4;
const WAIT_SECONDS_MAX = 5;
/** The most keys that are remembered for a result that could not be encoded. */
const UNENCODABLE_MAX = 1000;

/** The item that a flight has found, or what it has loaded. Other callers may use the text only if the cache could not take it. */
type Landing = { found: EncodedItem } | (Loaded<unknown> & { isShared: boolean });

/** The key patterns of the credential, or a low limit on keys, leave no room for a second key. */
class SecondKeyRefused {
  constructor(readonly cause: unknown) {}
}

const refusesKey = (error: unknown) => Object(error).status === 403 || inRefusal(error)?.kind === 'key';

/** The right to load one key. Others wait until its holder calls `store` or `release`, or until its time is over. */
class Lease {
  token?: string | null;
  /** The lease may have been granted in a response that never arrived. Waiting for it would then be waiting for nobody. */
  mayBeLost = false;

  constructor(
    private readonly transport: Transport,
    private readonly load: Pick<Load, 'name' | 'lease' | 'staleTtl' | 'backend'>,
  ) {}

  /** Reads the key, and takes the lease if the key is missing or stale and nobody else has it. It always follows another read. */
  async acquire(wait: number): Promise<GetResponse> {
    const { name, lease, staleTtl, backend } = this.load;
    const params = { lease, wait: Math.floor(wait * 1000), stale: staleTtl > 0, backend, peek: true };
    const reply = await this.transport.send('GET', keyPath('get', name), { params, wait, failFast: true });
    const response = decodeReply<GetResponse>(reply, parseExactly);
    this.mayBeLost = Boolean(reply.isRepeat);
    this.token = response.token;
    return response;
  }

  /** Stores an item, which ends the lease. This can be repeated, because a token works only once. */
  async store(body: string): Promise<void> {
    await this.transport.send('POST', 'set', {
      body,
      headers: { 'If-Match': `"${this.token}"` },
      repeatable: true,
      failFast: true,
    });
    this.token = undefined;
  }

  async release(failFast: boolean): Promise<void> {
    if (!this.token) return;
    const { name, backend } = this.load;
    const options = { params: { backend }, headers: { 'If-Match': `"${this.token}"` }, repeatable: true, failFast };
    await this.transport.send('DELETE', keyPath('delete', name), options).catch((error) => {
      // After a conflict, the lease has ended already.
      if (!(error instanceof ConflictError)) throw error;
    });
    this.token = undefined;
  }
}

export class Loading extends Transfer {
  readonly #flights = new Map<string, Promise<Landing>>();
  readonly #refreshes = new Set<string>();
  /** The keys whose last result could not be encoded. Their callers wait for nobody, because they would have to load anyway. */
  readonly #unencodable = new Set<string>();
  /** The refreshes and releases that no caller waits for. */
  protected readonly background = new Set<Promise<void>>();

  /**
   * Returns the cached value. On a miss, one caller in all processes runs `loader` while the others wait for up to
   * `lease` seconds.
   *
   * For `staleTtl` seconds after the value has expired, callers still get it while it is refreshed in the background.
   * If the cache is down, the loader's result is returned. A Uint8Array or a JSON value is cached, also with dates in
   * it. Other results need a `serializer`. A result whose type, size, key or tags cannot be stored is returned
   * uncached, with one warning.
   *
   * Properties that are undefined, objects without a prototype and a `Buffer` as the whole result are restored too. A
   * loader that asks for its own key runs the inner call without the cache, if the runtime has `node:async_hooks`.
   */
  async getOrLoad<T>(key: Key, loader: () => T | Promise<T>, options: LoadOptions): Promise<T> {
    let load = new Load(this.transport.keyspace, key, loader, options, this.transport.warn);
    for (let attempt = 0; attempt < LOOKUPS_MAX && !load.obstacle && !load.isNested(); attempt++) {
      try {
        // Each item gets a counted read, because only that protects it from eviction.
        const stale = load.staleTtl > 0 || undefined;
        return await this.#findOrLoad(load, { fields: ITEM_FIELDS, backend: load.backend, stale, failFast: true });
      } catch (error) {
        if (error instanceof ForeignItem) load = error.load;
        else if (error instanceof SecondKeyRefused && load.first) load = await this.#displace(load.first, error.cause);
        else throw error;
      }
    }
    return (await load.run<T>()).result;
  }

  /** Deletes a foreign item, which has left no other place for the result. */
  async #displace({ load, item }: NonNullable<Load['first']>, cause: unknown): Promise<Load> {
    this.transport.warn(
      'second key',
      `Results replace those of other releases, because a second key was refused: ${cause}`,
    );
    await this.delete(decodeText(load.name), { backend: item.backend }).catch((error) => {
      if (refusesKey(error)) throw error;
      this.transport.report(error);
    });
    return load;
  }

  async #findOrLoad<T>(load: Load, lookup: Lookup): Promise<T> {
    const { name, slot, lease } = load;
    // A little longer than a lease, so that this caller can take over from a process that has died.
    const deadline = now() + lease + 1;
    do {
      let item: EncodedItem | undefined;
      let hasResponse = true;
      try {
        item = await this.reader.read(name, lookup);
      } catch (error) {
        this.#tolerate(error, load);
        hasResponse = false;
      }
      if (item) {
        const value = load.result<T>(item);
        if (item.ttl === 0) this.#startRefresh(load);
        return value;
      }
      // Only the callers of one variant can share a load.
      const place = `${load.mark}\n${slot}`;
      const running = this.#flights.get(place);
      const mayWait = !this.#unencodable.has(slot) && !load.mayBeNested();
      if (!running || !mayWait) {
        let flight = this.#lead(load, hasResponse ? deadline : 0, mayWait);
        if (mayWait) {
          flight = flight.finally(() => this.#flights.delete(place));
          this.#flights.set(place, flight);
        }
        const landing = await flight;
        return 'found' in landing ? load.result(landing.found) : (landing.result as T);
      }
      const landing = await within(deadline - now(), running);
      if (!landing || 'found' in landing) continue;
      // A result that has no encoded form cannot be copied, so every caller loads its own.
      if (landing.text === undefined) break;
      if (landing.isShared) return load.result(parseExactly(landing.text));
    } while (now() < deadline);
    return (await load.run<T>()).result;
  }

  /** Waits for the value or the lease until the deadline. Then it loads, with or without the lease. */
  async #lead(load: Load, deadline: number, mayWait: boolean): Promise<Landing> {
    const lease = new Lease(this.transport, load);
    try {
      while (!lease.token && !lease.mayBeLost && now() < deadline) {
        const wait = mayWait ? Math.max(0, Math.min(deadline - now(), WAIT_SECONDS_MAX)) : 0;
        const response = await lease.acquire(wait).catch((error) => this.#tolerate(error, load));
        if (!response) break;
        if (response.found && !lease.token) return { found: response.cache_item };
        if (!mayWait) break;
      }
      const { result, text } = await load.run();
      if (this.#unencodable.size >= UNENCODABLE_MAX) this.#unencodable.clear();
      if (text === undefined) this.#unencodable.add(load.slot);
      else this.#unencodable.delete(load.slot);
      return { result, text, isShared: text === undefined || !lease.token || !(await this.#store(load, lease, text)) };
    } finally {
      await this.#release(lease);
    }
  }

  /** Returns false if the cache is down or refuses the value. */
  async #store(load: Load, lease: Lease, body: string): Promise<boolean> {
    try {
      if (load.first) {
        // An invalidation deletes only the first item, so it does not end the lease on a second key.
        const item = await this.#peek(load.first.load);
        if (!item || generationOf(item) !== generationOf(load.first.item)) return true;
      }
      await this.writing([load.name], lease.store(body), load.backend);
    } catch (error) {
      // A conflict means that the key was written or invalidated during the load, so the value may be outdated.
      if (error instanceof ConflictError) return true;
      const obstacle = inRefusal(error);
      if (obstacle) load.warnUncached(obstacle);
      // Invalid options, such as a `staleTtl` where a backend keeps the item, would prevent caching for ever.
      else if (error instanceof RingholdError && error.status === 422) throw error;
      else this.transport.report(error);
      return false;
    }
    return true;
  }

  /** Returns the item that the cluster has at the moment. */
  async #peek({ name, backend, staleTtl }: Load): Promise<EncodedItem | undefined> {
    const options = { params: { backend, stale: staleTtl > 0, peek: true }, failFast: true };
    const response = await this.transport.call<GetResponse>('GET', keyPath('get', name), undefined, options);
    return response.cache_item;
  }

  /** Retries in the background, so that the caller does not wait for a cache that is down. */
  async #release(lease: Lease): Promise<void> {
    await lease.release(true).catch((error) => {
      if (!(error instanceof UnavailableError) || error.retryAfter > this.transport.options.timeout)
        return this.transport.report(error);
      this.#spawn(this.transport.pause(0, error.retryAfter).then(() => lease.release(false)));
    });
  }

  #spawn(work: Promise<void>): void {
    const task: Promise<void> = work.catch(this.transport.report).finally(() => this.background.delete(task));
    this.background.add(task);
  }

  #startRefresh(load: Load): void {
    if (this.#refreshes.has(load.slot) || this.#refreshes.size >= REFRESHES_MAX) return;
    this.#refreshes.add(load.slot);
    this.#spawn(this.#refresh(load).finally(() => this.#refreshes.delete(load.slot)));
  }

  async #refresh(load: Load): Promise<void> {
    const turn = new Lease(this.transport, { ...load, name: keyBeside(load.name, 'refresh') });
    try {
      await turn.acquire(0).catch((error) => {
        if (!refusesKey(error)) throw error;
        // The item's own lease must then keep the other processes from refreshing it.
        return this.#reload(load, load.lease);
      });
      if (turn.token) await this.#reload(load, RETRY_SECONDS);
    } finally {
      await this.#release(turn);
    }
  }

  async #reload(load: Load, seconds: number): Promise<void> {
    let lease = new Lease(this.transport, { ...load, lease: seconds });
    await lease.acquire(0);
    // The item is read again, because the lease guards only against the invalidations that come after it.
    const stale = lease.token && (await this.#peek(load));
    if (!stale) return this.#release(lease);
    const { text } = await load.run(generationOf(stale));
    try {
      if (text !== undefined) await this.#store(load, lease, text);
      if (!lease.token) return;
      // The lease may have run out. If the stale item is still there, neither its key nor its tags have been invalidated.
      await this.#release(lease);
      lease = new Lease(this.transport, load);
      await lease.acquire(0);
      if (text === undefined || !lease.token || (await this.#peek(load))?.version !== stale.version) return;
      const { metadata }: EncodedItem = JSON.parse(text);
      if ((metadata?.tags ?? []).every((tag) => stale.metadata?.tags?.includes(tag)))
        await this.#store(load, lease, text);
    } finally {
      await this.#release(lease);
    }
  }

  /** Throws an error that the application must fix, such as a wrong API key. After any other, the loader stands in for the cache. */
  #tolerate(error: unknown, load: Load): undefined {
    if (load.first && refusesKey(error)) throw new SecondKeyRefused(error);
    const obstacle = inRefusal(error);
    if (obstacle) {
      load.warnUncached(obstacle);
      return undefined;
    }
    if (error instanceof RingholdError && [401, 403, 422].includes(error.status ?? 0)) {
      const { detail } = error.body;
      const isUpgrading = Array.isArray(detail) && detail.every(({ type }) => type === 'not_available');
      // A backend that is not configured has the same type of error.
      if (load.backend || !isUpgrading) throw error;
    }
    this.transport.report(error);
    return undefined;
  }
}
