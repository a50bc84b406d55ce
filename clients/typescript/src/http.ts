/** One attempt at one request, through `fetch`. Nothing here retries, or knows the API. */

/** How often a request that is still waiting asks `isFutile`, in milliseconds. */
const POLL_MS = 100;

/** The media type of a response with lines of progress, a line with the status, and a line with the body. */
export const PROGRESS = 'application/vnd.ringhold.progress+ndjson';

/** Node.js' codes for a certificate that is not accepted, and for a handshake that the peer does not take part in. */
const HANDSHAKE_CODES = [
  /CERT|^CRL_|^UNABLE_TO_|^(INVALID_CA|INVALID_PURPOSE|PATH_LENGTH_EXCEEDED|HOSTNAME_MISMATCH)$/,
  /^ERR_SSL_.*(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|PROTOCOL_VERSION|UNSUPPORTED_PROTOCOL)$/,
  /^ERR_SSL_.*(HANDSHAKE_FAILURE|UNRECOGNIZED_NAME|UNKNOWN_CA)$/,
];

export interface HttpRequest {
  method: string;
  url: string;
  /** The seconds for the whole attempt, or for a stream until its headers have arrived. Progress renews them. */
  timeout: number;
  /** JSON text, unless `headers` names another type. */
  body?: string | Uint8Array;
  headers?: Record<string, string>;
  signal?: AbortSignal;
  /** The body of a successful response is left for `Reply.stream`. */
  isStream?: boolean;
  /** The body of a successful response is returned as `Reply.bytes`, whatever its type. */
  isRaw?: boolean;
  /** Is asked while the response is late, and ends the attempt by returning true. */
  isFutile?: () => boolean;
}

export interface Reply {
  status: number;
  headers: Headers;
  text: string;
  bytes?: Uint8Array;
  stream?: ReadableStreamDefaultReader<Uint8Array>;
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
    super(`${Object(cause).cause ?? cause}`, { cause });
  }
}

export class Http {
  constructor(private readonly fetch: typeof globalThis.fetch) {}

  /** Sends a request once. Throws `NoResponse`, or the reason of the request's signal. */
  async send({ method, url, timeout, body, headers, signal, isStream, isRaw, isFutile }: HttpRequest): Promise<Reply> {
    if (signal?.aborted) throw signal.reason;
    // Invalid headers must fail here, where that is not mistaken for a network error.
    const allHeaders = new Headers({
      ...(body && { 'Content-Type': 'application/json' }),
      ...headers,
    });
    const { fetch } = this;
    const controller = new AbortController();
    const abort = () => controller.abort(new Error('The request has timed out'));
    let timer = setTimeout(abort, timeout * 1000);
    const poll = isFutile && setInterval(() => isFutile() && abort(), POLL_MS);
    signal?.addEventListener('abort', abort);
    try {
      // A redirect would take the API key elsewhere.
      const response = await fetch(url, {
        method,
        body: body as BodyInit | undefined,
        headers: allHeaders,
        signal: controller.signal,
        redirect: 'manual',
      });
      clearInterval(poll);
      if (isRaw && response.ok) {
        const bytes = new Uint8Array(await response.arrayBuffer());
        return { status: response.status, headers: response.headers, text: '', bytes };
      }
      if (response.body && response.headers.get('Content-Type') === PROGRESS) {
        return await afterProgress(response.body, response.headers, () => {
          clearTimeout(timer);
          timer = setTimeout(abort, timeout * 1000);
        });
      }
      const stream = isStream && response.ok ? response.body?.getReader() : undefined;
      return { status: response.status, headers: response.headers, stream, text: stream ? '' : await response.text() };
    } catch (cause) {
      if (signal?.aborted) throw signal.reason;
      throw new NoResponse(
        controller.signal.aborted ? 'timed out' : wasNeverSent(cause) ? 'unreachable' : 'broken',
        cause,
      );
    } finally {
      clearTimeout(timer);
      clearInterval(poll);
      signal?.removeEventListener('abort', abort);
    }
  }
}

/** Waits for as long as the router reports progress, and returns the response that follows. */
async function afterProgress(
  body: ReadableStream<Uint8Array>,
  headers: Headers,
  onProgress: () => void,
): Promise<Reply> {
  const [reader, decoder] = [body.getReader(), new TextDecoder()];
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
