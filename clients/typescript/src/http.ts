/** One attempt at one request. Nothing here retries, or knows the API. */

import { type BodyReader, type HeaderList, type Library, type Outgoing, throughFetch } from './libraries.js';
import { node, throughNode } from './node.js';

/** How often a request that is still waiting asks `isFutile`, in milliseconds. */
const POLL_MS = 100;

/** The media type of a response with lines of progress, a line with the status, and a line with the body. */
export const PROGRESS = 'application/vnd.ringhold.progress+ndjson';
export const BYTES = 'application/octet-stream';

/** Node.js' codes for a certificate that is not accepted, and for a handshake that the peer does not take part in. */
const HANDSHAKE_CODES = [
  /CERT|^CRL_|^UNABLE_TO_|^(INVALID_CA|INVALID_PURPOSE|PATH_LENGTH_EXCEEDED|HOSTNAME_MISMATCH)$/,
  /^ERR_SSL_.*(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|PROTOCOL_VERSION|UNSUPPORTED_PROTOCOL)$/,
  /^ERR_SSL_.*(HANDSHAKE_FAILURE|UNRECOGNIZED_NAME|UNKNOWN_CA)$/,
];

export interface HttpRequest extends Outgoing {
  /** The seconds for the whole attempt, or for a stream until its headers have arrived. Progress renews them. */
  timeout: number;
  signal?: AbortSignal;
  /** The body of a successful response is left for `Reply.stream`. */
  isStream?: boolean;
  /** The body of a successful response is returned as `Reply.bytes` whatever its type, and not only if that is `BYTES`. */
  isRaw?: boolean;
  /** Is asked while the response is late, and ends the attempt by returning true. */
  isFutile?: () => boolean;
}

export interface Reply {
  status: number;
  headers: HeaderList;
  text: string;
  bytes?: Uint8Array;
  stream?: BodyReader;
  /** An earlier attempt at the same request may have been applied. */
  isRepeat?: boolean;
}

/** Tells the 404 for a missing raw value from that of a proxy or of a router without the route. */
export const isMiss = ({ status, headers }: Reply) =>
  status === 404 && (headers.get('Cache-Status') ?? '').includes('Ringhold; fwd=miss');

/** With `unreachable`, nothing was sent. With `broken`, the connection ended before the response did. */
export type Failure = 'unreachable' | 'broken' | 'timed out';

export class NoResponse extends Error {
  constructor(
    readonly failure: Failure,
    cause: unknown,
  ) {
    super(`${Object(cause).errors?.[0] ?? Object(cause).cause ?? cause}`, { cause });
  }
}

export class Http {
  #library: Library | undefined;
  #loading: Promise<Library> | undefined;

  /** Without `fetch`, it uses the fastest library of the runtime. */
  constructor(
    private readonly urls: readonly string[],
    ownFetch: typeof fetch | undefined,
  ) {
    if (ownFetch || !node) this.#library = throughFetch(ownFetch ?? ((...args) => fetch(...args)));
  }

  /** Sends a request once. Throws `NoResponse`, or the reason of the request's signal. */
  async send(request: HttpRequest): Promise<Reply> {
    const { timeout, signal, isStream, isRaw, isFutile } = request;
    if (!this.#library) {
      this.#loading ??= throughNode(this.urls);
      this.#library = await this.#loading;
    }
    if (signal?.aborted) throw signal.reason;
    // Invalid headers must fail here, where that is not mistaken for a network error.
    const exchange = this.#library(request);
    let timedOut: Error | undefined;
    const abort = () => {
      timedOut = new Error('The request has timed out');
      exchange.abort(timedOut);
    };
    let timer = setTimeout(abort, timeout * 1000);
    const poll = isFutile && setInterval(() => isFutile() && abort(), POLL_MS);
    signal?.addEventListener('abort', abort);
    try {
      const response = await exchange.response;
      clearInterval(poll);
      const { status, headers } = response;
      const [isOk, type] = [status >= 200 && status < 300, headers.get('Content-Type')];
      const stream = (type === PROGRESS && !isRaw) || (isStream && isOk) ? response.reader() : undefined;
      if (!stream) {
        const isBytes = isOk && (isRaw || type === BYTES);
        const reply = isBytes
          ? { status, headers, text: '', bytes: await response.bytes() }
          : { status, headers, text: await response.text() };
        // A body that ends with its connection looks complete after an abort.
        if (timedOut) throw timedOut;
        return reply;
      }
      if (type !== PROGRESS) return { status, headers, stream, text: '' };
      return await afterProgress(stream, headers, () => {
        clearTimeout(timer);
        timer = setTimeout(abort, timeout * 1000);
      });
    } catch (cause) {
      if (signal?.aborted) throw signal.reason;
      const isUnsent = exchange.isUnsent || (!timedOut && wasNeverSent(cause));
      throw new NoResponse(isUnsent ? 'unreachable' : timedOut ? 'timed out' : 'broken', timedOut ?? cause);
    } finally {
      clearTimeout(timer);
      clearInterval(poll);
      signal?.removeEventListener('abort', abort);
    }
  }
}

/** Waits for as long as the router reports progress, and returns the response that follows. */
async function afterProgress(reader: BodyReader, headers: HeaderList, onProgress: () => void): Promise<Reply> {
  const decoder = new TextDecoder();
  let lines = [''];
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    onProgress();
    lines = (lines.join('\n') + decoder.decode(part.value, { stream: true })).split('\n').slice(-3);
  }
  const [head = '', text = ''] = lines;
  if (lines.length < 3 || !head.startsWith('{"status":'))
    throw new Error('The progress reports ended without a result');
  return { status: JSON.parse(head).status, headers, text };
}

/** Whether no connection was made. Only Node.js says so; elsewhere, every request counts as possibly sent. */
function wasNeverSent(error: unknown): boolean {
  const { code, syscall, message, cause, errors } = Object(error);
  if (syscall === 'connect' || syscall === 'getaddrinfo' || code === 'UND_ERR_CONNECT_TIMEOUT') return true;
  if (HANDSHAKE_CODES.some((codes) => codes.test(code))) return true;
  if (/before secure TLS connection was established/.test(message)) return true;
  return errors?.length ? errors.every(wasNeverSent) : cause !== undefined && wasNeverSent(cause);
}
