/** The types that the HTTP libraries are adapted to, and the adapter of `fetch`. */

export interface Outgoing {
  method: string;
  /** The router's URL, without a final slash. */
  base: string;
  /** The path below it and the query, percent-encoded. */
  target: string;
  headers: Record<string, string>;
  body?: string | Uint8Array;
}

export interface HeaderList {
  get(name: string): string | null | undefined;
}

export interface BodyReader {
  read(): Promise<{ done: true } | { done?: false; value: Uint8Array }>;
  cancel(): Promise<void>;
}

/** A response whose body can be read once, in one of three ways. */
export interface Incoming {
  status: number;
  headers: HeaderList;
  text(): Promise<string>;
  bytes(): Promise<Uint8Array>;
  reader(): BodyReader | undefined;
}

/** A request that is under way. */
export interface Exchange {
  response: Promise<Incoming>;
  /** Makes the response, or the reading of its body, fail. */
  abort(reason: Error): void;
  /** Whether the connection is known not to have been made. */
  isUnsent?: boolean;
}

/** Starts a request, and never follows a redirect, which would take the API key elsewhere. Throws if a header is invalid. */
export type Library = (request: Outgoing) => Exchange;

export function throughFetch(fetch: typeof globalThis.fetch): Library {
  return ({ method, base, target, headers, body }) => {
    const controller = new AbortController();
    const init = {
      method,
      body: body as BodyInit | undefined,
      headers: new Headers(headers),
      signal: controller.signal,
    };
    const receive = async (): Promise<Incoming> => {
      const response = await fetch(base + target, { ...init, redirect: 'manual' });
      return {
        status: response.status,
        headers: response.headers,
        text: () => response.text(),
        bytes: async () => new Uint8Array(await response.arrayBuffer()),
        reader: () => response.body?.getReader(),
      };
    };
    return { response: receive(), abort: (reason) => controller.abort(reason) };
  };
}
