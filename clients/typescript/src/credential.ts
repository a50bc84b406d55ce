/** The headers that identify a client: its namespace, and its API key or its current token. */

import { apiError } from './errors.js';
import { within } from './time.js';

export type ApiKey = string | (() => string | Promise<string>);

/** The headers of a credential at one moment. */
export type Identity = Record<string, string>;

export const NO_TOKEN = 'no_token';

/** fetch would repeat an invalid value in its error, and so put the API key into logs. */
const isHeader = (value: string) => !/[^ -~]/.test(value);

export class Credential {
  readonly #headers: Identity = {};
  readonly #function?: Exclude<ApiKey, string>;

  constructor(
    apiKey: ApiKey | undefined,
    readonly namespace: string | undefined,
    private readonly timeout: number,
  ) {
    if (typeof apiKey === 'function') this.#function = apiKey;
    else if (apiKey !== undefined) this.#headers['X-API-Key'] = apiKey;
    if (namespace !== undefined) this.#headers['X-Cache-Namespace'] = namespace;
    if (!Object.values(this.#headers).every(isHeader))
      throw new TypeError('The API key and the namespace must be printable ASCII');
  }

  /** The headers, if they never change. */
  get fixed(): Identity | undefined {
    return this.#function ? undefined : this.#headers;
  }

  /** Throws an `UnavailableError` if there is no token. That is an outage of its provider, so loaders stand in and streams keep trying. */
  async headers(): Promise<Identity> {
    if (!this.#function) return this.#headers;
    let result: unknown;
    try {
      result = this.#function();
      if (typeof result !== 'string') result = await within(this.timeout, Promise.resolve(result));
    } catch (cause) {
      // Its message may quote a secret.
      throw Object.assign(noToken(`has thrown ${Object(cause).name ?? 'an error'}`), { cause });
    }
    // A token that is read from a file may end with a line break.
    const token = typeof result === 'string' ? result.trim() : '';
    if (token === '' || !isHeader(token))
      throw noToken('must return the token as a string of printable ASCII, within the timeout');
    return { ...this.#headers, 'X-API-Key': token };
  }
}

const noToken = (problem: string) =>
  apiError({ code: NO_TOKEN, detail: `The function in apiKey ${problem}`, outcome: 'not_applied' });
