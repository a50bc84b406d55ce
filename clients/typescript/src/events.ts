/** Reads the stream of changes. */

import { type Backend, decodeText, type Key, withHidden } from './encoding.js';
import { apiError, UnavailableError } from './errors.js';
import type { Transport } from './transport.js';

/** A stream that is silent for this long has missed several heartbeats, and is broken. */
export const silence = { seconds: 10 };
/** Keeps the pause between two connections below two seconds, so that a stream is back soon after the cache is. */
const BACKOFF_STEPS_MAX = 4;
const LINE_LENGTH_MAX = 1 << 20;

type KeyEventKind = 'set' | 'delete' | 'expire' | 'evict';

/** A change of one key, or `clear` for all. After `ready` every change is reported, until a `reset`. `backend` is not enumerable. */
export type CacheEvent =
  | { kind: KeyEventKind; key: Key; version?: string; backend?: Backend }
  | { kind: 'clear' | 'ready' | 'reset'; backend?: Backend };

export interface EventOptions {
  /** A glob that the keys must match. */
  pattern?: string;
  kinds?: readonly (KeyEventKind | 'clear')[];
  /** By default, all backends are reported. */
  backend?: Backend;
  /** Ends the iteration. */
  signal?: AbortSignal;
  /** Keeps trying while no router can serve the stream, instead of throwing an `UnavailableError`. */
  reconnect?: boolean;
}

interface Message {
  event: CacheEvent | { kind: 'heartbeat' };
  id?: string;
  /** The key as the API writes it. */
  name?: string;
  backend?: Backend;
}

/** Yields the messages of one connection. It ends when the connection does. */
export async function* readStream(
  transport: Transport,
  { pattern, kinds, backend, signal }: EventOptions,
  lastId?: string,
): AsyncGenerator<Message> {
  const options = {
    params: { pattern, backend, kinds: kinds?.join(',') || undefined },
    headers: lastId ? { 'Last-Event-ID': lastId } : undefined,
    signal,
    isStream: true,
  };
  const { stream: reader, headers } = await transport.send('GET', 'events', options);
  if (!reader) throw notAStream();
  const cancel = () => reader.cancel().catch(() => {});
  const decoder = new TextDecoder();
  let rest = '';
  let fields = new Map<string, string>();
  signal?.addEventListener('abort', cancel);
  try {
    if (!/^text\/event-stream/i.test(headers.get('Content-Type') ?? '')) throw notAStream();
    while (!signal?.aborted) {
      const timer = setTimeout(cancel, silence.seconds * 1000);
      const chunk = await reader.read().catch(() => undefined);
      clearTimeout(timer);
      if (!chunk || chunk.done) return;
      const lines = (rest + decoder.decode(chunk.value, { stream: true })).split(/\r?\n/);
      rest = lines.pop() ?? '';
      if (rest.length > LINE_LENGTH_MAX) throw notAStream();
      for (const line of lines) {
        const field = /^(event|data|id): ?(.*)$/s.exec(line);
        if (field) fields.set(field[1], field[2]);
        if (line !== '' || !fields.has('event')) continue;
        const { key: name, version, backend } = JSON.parse(fields.get('data') || '{}');
        const event = { kind: fields.get('event'), ...(name && { key: decodeText(name), version }) };
        yield { event: withHidden(event, { backend }), id: fields.get('id'), name, backend };
        fields = new Map();
      }
    }
  } finally {
    signal?.removeEventListener('abort', cancel);
    await cancel();
  }
}

/** Yields events, and resumes at any router when a connection ends. */
export async function* follow(transport: Transport, options: EventOptions): AsyncGenerator<CacheEvent> {
  let lastId: string | undefined;
  let isReady = false as boolean;
  let failures = 0;
  while (!options.signal?.aborted) {
    let retryAfter = 0;
    try {
      for await (const { event, id } of readStream(transport, options, lastId)) {
        lastId = id ?? lastId;
        failures = 0;
        // The caller need not know that the stream was resumed without a loss.
        if (event.kind === 'heartbeat' || (event.kind === 'ready' && isReady)) continue;
        isReady = event.kind === 'ready' || (isReady && event.kind !== 'reset');
        yield event;
      }
    } catch (error) {
      if (options.signal?.aborted) return;
      if (!options.reconnect || !(error instanceof UnavailableError)) throw error;
      transport.report(error);
      failures++;
      retryAfter = error.retryAfter;
    }
    if (isReady && !lastId && !options.signal?.aborted) {
      isReady = false;
      yield { kind: 'reset' };
    }
    await pauseStream(transport, failures, retryAfter, options.signal);
  }
}

export function pauseStream(
  transport: Transport,
  failures: number,
  retryAfter: number,
  signal?: AbortSignal,
): Promise<void> {
  return transport.pause(Math.min(failures, BACKOFF_STEPS_MAX), retryAfter, signal);
}

const notAStream = () => apiError({ code: 'http_error', detail: 'The response is not an event stream' });
