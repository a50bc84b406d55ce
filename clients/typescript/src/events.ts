/** Reads the stream of changes. */

import { decodeText, type Key } from './encoding.js';
import { apiError } from './errors.js';
import type { Transport } from './transport.js';

/** A stream that is silent for this long has missed several heartbeats, and is broken. */
export const silence = { seconds: 10 };
const LINE_LENGTH_MAX = 1 << 20;

type KeyEventKind = 'set' | 'delete' | 'expire' | 'evict';

/** A change of one key, or `clear` for all. After `ready` every change is reported, until a `reset`. */
export type CacheEvent = { kind: KeyEventKind; key: Key; version?: string } | { kind: 'clear' | 'ready' | 'reset' };

export interface EventOptions {
  /** A glob that the keys must match. */
  pattern?: string;
  kinds?: readonly (KeyEventKind | 'clear')[];
  /** Ends the iteration. */
  signal?: AbortSignal;
}

interface Message {
  event: CacheEvent | { kind: 'heartbeat' };
  id?: string;
  /** The key as the API writes it. */
  name?: string;
}

/** Yields the messages of one connection. It ends when the connection does. */
export async function* readStream(
  transport: Transport,
  { pattern, kinds, signal }: EventOptions,
  lastId?: string,
): AsyncGenerator<Message> {
  const options = {
    params: { pattern, kinds: kinds?.join(',') || undefined },
    headers: lastId ? { 'Last-Event-ID': lastId } : undefined,
    signal,
  };
  const reader = await transport.send('GET', 'events', options, async (response) => response.body?.getReader());
  if (!reader) return;
  const cancel = () => reader.cancel().catch(() => {});
  const decoder = new TextDecoder();
  let rest = '';
  let fields = new Map<string, string>();
  signal?.addEventListener('abort', cancel);
  try {
    while (!signal?.aborted) {
      const timer = setTimeout(cancel, silence.seconds * 1000);
      const chunk = await reader.read().catch(() => undefined);
      clearTimeout(timer);
      if (!chunk || chunk.done) return;
      const lines = (rest + decoder.decode(chunk.value, { stream: true })).split(/\r?\n/);
      rest = lines.pop() ?? '';
      if (rest.length > LINE_LENGTH_MAX)
        throw apiError({ code: 'http_error', detail: 'The response is not an event stream' });
      for (const line of lines) {
        const field = /^(event|data|id): ?(.*)$/s.exec(line);
        if (field) fields.set(field[1], field[2]);
        if (line !== '' || !fields.has('event')) continue;
        const { key: name, version } = JSON.parse(fields.get('data') || '{}');
        const event = { kind: fields.get('event'), ...(name && { key: decodeText(name), version }) };
        yield { event, id: fields.get('id'), name };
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
  while (!options.signal?.aborted) {
    try {
      for await (const { event, id } of readStream(transport, options, lastId)) {
        lastId = id ?? lastId;
        // The caller need not know that the stream was resumed without a loss.
        if (event.kind === 'heartbeat' || (event.kind === 'ready' && isReady)) continue;
        isReady = event.kind === 'ready' || (isReady && event.kind !== 'reset');
        yield event;
      }
    } catch (error) {
      if (!options.signal?.aborted) throw error;
    }
    if (isReady && !lastId && !options.signal?.aborted) {
      isReady = false;
      yield { kind: 'reset' };
    }
    await transport.pause(0, 0, options.signal);
  }
}
