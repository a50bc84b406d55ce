/** The in-process cache. It holds items only while the event stream reports every change of them. */

import { BACKENDS, type Backend, type RawItem, slotOf } from './encoding.js';
import { RingholdError } from './errors.js';
import { pauseStream, readStream, silence } from './events.js';
import { now } from './time.js';
import type { Transport } from './transport.js';

/** The settings of the in-process cache, which serves `get`, `getRaw` and `getOrLoad`. */
export interface LocalCacheOptions {
  /** 10,000 by default. */
  maxItems?: number;
  /** 32 MiB by default. Each character counts as two bytes. */
  maxBytes?: number;
  /** The seconds after which an item is read again, 60 by default. Only those reads protect it from eviction in the cluster. */
  maxAge?: number;
  /** Only keys that start with this are kept, and only their changes are received. */
  prefix?: string;
}

/** The JSON text of an item, or the result of `getRaw`. A key has only the form that was read last. */
type Content = string | RawItem;

type Ticket = { slot: string };

const sizeOf = (content: Content) => (typeof content === 'string' ? 2 * content.length : content.content.length);

/** An LRU cache of encoded items. Each hit is decoded anew, so callers never share a mutable value. */
export class LocalStore {
  readonly #settings: Required<LocalCacheOptions>;
  readonly #entries = new Map<string, { content: Content; expiresAt: number }>();
  readonly #tickets = new Map<string, Ticket>();
  readonly #closing = new AbortController();
  #listener?: Promise<void>;
  #bytes = 0;
  #trustedUntil = 0;

  constructor(
    { maxItems = 10_000, maxBytes = 32 << 20, maxAge = 60, prefix = '' }: LocalCacheOptions,
    private readonly transport: Transport,
  ) {
    this.#settings = { maxItems, maxBytes, maxAge, prefix };
  }

  get(key: string, backend?: Backend): Content | undefined {
    const slot = slotOf(key, backend);
    this.#listener ??= this.#listen();
    const entry = this.#entries.get(slot);
    // The listener's own timeout is not enough, because the listener may not get to run.
    if (!entry || now() >= Math.min(entry.expiresAt, this.#trustedUntil)) {
      this.#remove(slot);
      return undefined;
    }
    this.#entries.delete(slot);
    this.#entries.set(slot, entry);
    return entry.content;
  }

  /** Returns a ticket for `endRead`. An invalidation voids it, because the response may have been made before the change. */
  beginRead(key: string, backend?: Backend): Ticket {
    const slot = slotOf(key, backend);
    const ticket = this.#tickets.get(slot) ?? { slot };
    if (now() < this.#trustedUntil && key.startsWith(this.#settings.prefix)) this.#tickets.set(slot, ticket);
    return ticket;
  }

  endRead(ticket: Ticket, content: Content | undefined, expiresAt: number): void {
    const { slot } = ticket;
    if (this.#tickets.get(slot) !== ticket) return;
    this.#forget(slot);
    const { maxItems, maxBytes, maxAge } = this.#settings;
    if (content === undefined || sizeOf(content) > maxBytes) return;
    this.#entries.set(slot, { content, expiresAt: Math.min(expiresAt, now() + maxAge) });
    this.#bytes += sizeOf(content);
    for (const oldest of this.#entries.keys()) {
      if (this.#entries.size <= maxItems && this.#bytes <= maxBytes) break;
      this.#remove(oldest);
    }
  }

  /** Any backend may be the default one, or become it, so a read or a change without a backend matches all of them. */
  invalidate(key: string, backend?: Backend): void {
    for (const one of [undefined, ...(backend ? [backend] : BACKENDS)]) this.#forget(slotOf(key, one));
  }

  #forget(slot: string): void {
    this.#tickets.delete(slot);
    this.#remove(slot);
  }

  clear(): void {
    this.#tickets.clear();
    this.#entries.clear();
    this.#bytes = 0;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#listener;
  }

  #remove(slot: string): void {
    this.#bytes -= sizeOf(this.#entries.get(slot)?.content ?? '');
    this.#entries.delete(slot);
  }

  #distrust(): void {
    this.#trustedUntil = 0;
    this.clear();
  }

  async #listen(): Promise<void> {
    const { signal } = this.#closing;
    for (let failures = 0; !signal.aborted; ) {
      let retryAfter = 0;
      try {
        await this.#applyEvents(signal);
        failures = 0;
      } catch (error) {
        if (failures++ === 0 && !signal.aborted) this.transport.report(error);
        if (error instanceof RingholdError) retryAfter = error.retryAfter;
      }
      await pauseStream(this.transport, failures, retryAfter, signal);
    }
  }

  async #applyEvents(signal: AbortSignal): Promise<void> {
    const { prefix } = this.#settings;
    const pattern = prefix ? `${prefix.replace(/[*?[]/g, '[$&]')}*` : undefined;
    let isReady = false as boolean;
    try {
      for await (const { event, name, backend } of readStream(this.transport, { pattern, signal })) {
        // After a pause of this process, the stream's buffer may hold a backlog of any age.
        if (isReady && now() >= this.#trustedUntil) return;
        if (name !== undefined) {
          this.invalidate(name, backend);
        } else if (event.kind !== 'heartbeat') {
          isReady = event.kind === 'ready' || (isReady && event.kind !== 'reset');
          this.#distrust();
        }
        if (isReady) this.#trustedUntil = now() + silence.seconds;
      }
    } finally {
      this.#distrust();
    }
  }
}
