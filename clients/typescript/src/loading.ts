/**
 * `getOrLoad`: stampede protection and stale-while-revalidate.
 *
 * A lease from the cluster picks one loader among all processes. Within a process, only the first caller that misses a key asks for
 * the lease. The others wait for its *flight* and then read the cache again, so they never get a value that was invalidated while it
 * was loaded.
 */

import { type EncodedItem, type GetResponse, type Key, keyPath } from './encoding.js';
import { ConflictError, RingholdError, UnavailableError } from './errors.js';
import type { Lookup } from './items.js';
import { ForeignItem, Load, type Loaded, type LoadOptions } from './load.js';
import { inRefusal } from './obstacles.js';
import { now, within } from './time.js';
import { Transfer } from './transfer.js';
import { decodeReply, type Transport } from './transport.js';

/** The most background refreshes at a time. Other stale values are served as they are. */
const REFRESHES_MAX = 16;
const WAIT_SECONDS_MAX = 5;
/** The most keys that are remembered for a result that could not be encoded. */
const UNENCODABLE_MAX = 1000;

/** The item that a flight has found, or what it has loaded. Other callers may use the text only if the cache could not take it. */
type Landing = { found: EncodedItem } | (Loaded<unknown> & { isShared: boolean });

/** The right to load one key. Whoever asks for it must call `release`. */
class Lease {
  token?: string | null;
  /** The lease may have been granted in a response that never arrived. Waiting for it would then be waiting for nobody. */
  mayBeLost = false;
  /** When the item that `acquire` has found was written. */
  #writtenAt = 0;

  constructor(
    private readonly transport: Transport,
    private readonly load: Load,
  ) {}

  /** Reads the key, and takes the lease if the key is missing or stale and nobody else has it. It always follows another read. */
  async acquire(wait: number): Promise<GetResponse> {
    const { name, lease, staleTtl, backend } = this.load;
    const params = { lease, wait: Math.floor(wait * 1000), stale: staleTtl > 0, backend, peek: true };
    const askedAt = now();
    const reply = await this.transport.send('GET', keyPath('get', name), { params, wait, failFast: true });
    const response = decodeReply<GetResponse>(reply);
    this.mayBeLost = Boolean(reply.isRepeat);
    this.token = response.token;
    this.#writtenAt = askedAt - Number(reply.headers.get('Age'));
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

  /** Ends the lease by storing the stale item again for a second. It still disappears when it would have. */
  async restore({ key, value, data_type, metadata }: EncodedItem): Promise<void> {
    const lifetime =
      (metadata?.ringhold_lifetime ?? this.load.ttl + this.load.staleTtl) - Math.ceil(now() - this.#writtenAt);
    if (lifetime <= 1) return;
    const item = {
      key,
      value,
      data_type,
      backend: this.load.backend,
      strategy: this.load.options.strategy,
      ttl: 1,
      stale_ttl: lifetime - 1,
      metadata: { ...metadata, ringhold_lifetime: lifetime },
    };
    await this.store(JSON.stringify(item));
  }

  async release(failFast: boolean): Promise<void> {
    if (!this.token) return;
    await deleteVersion(this.transport, this.load, this.token, failFast).catch((error) => {
      // After a conflict, the lease has ended already.
      if (!(error instanceof ConflictError)) throw error;
    });
  }
}

function deleteVersion(transport: Transport, { name, backend }: Load, version: string, failFast: boolean) {
  const options = { params: { backend }, headers: { 'If-Match': `"${version}"` }, repeatable: true, failFast };
  return transport.send('DELETE', keyPath('delete', name), options);
}

export class Loading extends Transfer {
  readonly #flights = new Map<string, Promise<Landing>>();
  readonly #refreshes = new Set<string>();
  /** The keys whose last result could not be encoded. Their callers wait for nobody, because they would have to load anyway. */
  readonly #unencodable = new Set<string>();
  /** The refreshes and releases that no caller waits for. */
  protected readonly background = new Set<Promise<void>>();

  /**
   * Returns the cached value. On a miss, one caller in all processes runs `loader` while the others wait for up to `lease` seconds.
   *
   * For `staleTtl` seconds after the value has expired, callers still get it while it is refreshed in the background. If the cache is
   * down, the loader's result is returned. A Uint8Array or a JSON value is cached, and is returned as JSON would restore it. Other
   * results need a `serializer`. A result whose type, size, key or tags cannot be stored is returned uncached, with one warning.
   */
  async getOrLoad<T>(key: Key, loader: () => T | Promise<T>, options: LoadOptions): Promise<T> {
    const load = new Load(this.transport.keyspace, key, loader, options, this.transport.warn);
    const lookup = { backend: load.backend };
    for (let attempt = 0; attempt < 2 && !load.obstacle && !load.isNested(); attempt++) {
      try {
        return await this.#findOrLoad(load, lookup);
      } catch (error) {
        if (!(error instanceof ForeignItem)) throw error;
        if (error.version) await this.#discard(load, error.version);
      }
    }
    return (await load.run<T>()).result;
  }

  /** Makes room for this call's result, unless the item has been replaced meanwhile. */
  async #discard(load: Load, version: string): Promise<void> {
    try {
      await this.writing([load.name], deleteVersion(this.transport, load, version, true), load.backend);
    } catch (error) {
      if (!(error instanceof ConflictError)) return this.#tolerate(error, load);
      // A stale item matches no version. Releasing its lease deletes it.
      const lease = new Lease(this.transport, load);
      await lease.acquire(0).catch((error) => this.#tolerate(error, load));
      await this.#release(lease);
    }
  }

  async #findOrLoad<T>(load: Load, lookup: Lookup): Promise<T> {
    const { name, slot, staleTtl, lease } = load;
    // A little longer than a lease, so that this caller can take over from a process that has died.
    const deadline = now() + lease + 1;
    while (now() < deadline) {
      const response = await this.read(name, { params: { stale: staleTtl > 0 }, failFast: true }, lookup).catch(
        (error) => this.#tolerate(error, load),
      );
      if (response?.found) {
        const value = load.result<T>(response.cache_item);
        if (response.stale) this.#startRefresh(load);
        return value;
      }
      const running = this.#flights.get(slot);
      const mayWait = !this.#unencodable.has(slot) && !load.mayBeNested();
      if (!running || !mayWait) {
        let flight = this.#lead(load, response ? deadline : 0, mayWait);
        if (mayWait) {
          flight = flight.finally(() => this.#flights.delete(slot));
          this.#flights.set(slot, flight);
        }
        const landing = await flight;
        return 'found' in landing ? load.result(landing.found) : (landing.result as T);
      }
      const landing = await within(deadline - now(), running);
      if (!landing || 'found' in landing) continue;
      // A result that has no encoded form cannot be copied, so every caller loads its own.
      if (landing.text === undefined) break;
      if (landing.isShared) return load.result(JSON.parse(landing.text));
    }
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
    const lease = new Lease(this.transport, load);
    const response = await lease.acquire(0);
    if (!lease.token) return;
    try {
      const { text } = await load.run();
      if (text !== undefined) await this.#store(load, lease, text);
    } catch (error) {
      this.transport.report(error);
      // A release would delete the stale value, which is needed most when the loader fails.
      if (response.found) await lease.restore(response.cache_item);
    } finally {
      await this.#release(lease);
    }
  }

  /** Throws an error that the application must fix, such as a wrong API key. After any other, the loader stands in for the cache. */
  #tolerate(error: unknown, load: Load): undefined {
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
