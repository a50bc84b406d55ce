// Calls to the router that served the page. What people sign in with stays in this script's memory.

/**
 * @typedef {object} Who
 * @property {boolean} is_authentication_on
 * @property {string} who
 * @property {string[]} scopes
 * @property {string[] | null} namespaces
 * @property {string[] | null} key_patterns
 */

/**
 * @typedef {object} Ask
 * @property {Record<string, string | number | boolean | null | undefined>} [query] What is empty is left out; null is an empty text.
 * @property {string} [body] JSON.
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 */

/** Longest wait for an answer or for progress, in milliseconds. */
const PATIENCE_MS = 30000;
/** A stream that is silent for this long is broken, because routers send a heartbeat after 3 seconds. */
const SILENCE_MS = 10000;
/** How often a router may say that it does not know a call, and how long to wait for another one, in milliseconds. */
const UNKNOWN_MAX = 5;
const OTHER_ROUTER_MS = 300;
/** The media type of a response with lines of progress, a line with the status, and a line with the body. */
const PROGRESS = 'application/vnd.ringhold.progress+ndjson';
const UNKNOWN_CALL = 'not_found';

/** Why a call did not do what it should. */
export class Refusal extends Error {
  /**
   * @param {string} message
   * @param {number} status 0: there was no answer.
   * @param {{code?: string, version?: string | null}} [told]
   * @param {number} [retryAfter] Seconds.
   */
  constructor(message, status, told = {}, retryAfter = 0) {
    super(message);
    this.status = status;
    this.code = told.code || '';
    this.version = told.version || null;
    this.retryAfter = retryAfter;
  }
}

/** What all calls have in common. */
export const session = {
  credential: '',
  /** The router's message when it last refused a sign-in. */
  refusal: '',
  namespace: 'default',
  /** Empty: the default one. */
  backend: '',
  /** The caller's rate limit in requests per minute, or 0 if no router has reported one. */
  rateLimit: 0,
  /** @type {Who | null} */
  who: null,
  /** @type {Map<string, string>} Calls whose last answer was not whole, and who contributed. */
  partial: new Map(),
};

/** @param {string} scope */
export const may = (scope) => !session.who || session.who.scopes.some((own) => own === scope || own === 'admin');

/** Whether the caller sees all keys of a namespace, so that they can be listed and counted. */
export const seesSpace = () => may('read') && !session.who?.key_patterns;

/** Whether the caller sees the whole cluster. */
export const seesCluster = () => seesSpace() && !session.who?.namespaces;

/**
 * @param {string} method
 * @param {string} path After `api/`; one that begins with a slash is as it is.
 * @param {Ask} [ask]
 * @returns {Promise<string>} The text of the answer.
 */
export async function callText(method, path, ask) {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await send(method, path, ask);
    } catch (fault) {
      // While an upgrade is under way, the next one may come to a router that knows it.
      if (!(fault instanceof Refusal && fault.code === UNKNOWN_CALL) || attempt === UNKNOWN_MAX) throw fault;
      await new Promise((done) => setTimeout(done, OTHER_ROUTER_MS));
    }
  }
}

/**
 * Sends a request with the session's credential and namespace.
 * @param {string} method
 * @param {string} path
 * @param {Ask} ask
 */
function fetchApi(method, path, { query = {}, body, headers = {}, signal }) {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== '');
  const search = new URLSearchParams(given.map(([name, value]) => [name, String(value ?? '')])).toString();
  /** @type {Record<string, string>} */
  const all = { 'X-Cache-Namespace': session.namespace, 'X-Requested-With': 'console', ...headers };
  if (session.credential) all['X-API-Key'] = session.credential;
  if (body !== undefined) all['Content-Type'] = 'application/json';
  const url = new URL(
    `${path.startsWith('/') ? path.slice(1) : `api/${path}`}${search && `?${search}`}`,
    document.baseURI,
  );
  return fetch(url, {
    method,
    headers: all,
    body,
    signal,
    cache: 'no-store',
    credentials: 'same-origin',
    redirect: 'error',
  });
}

/**
 * @param {string} method
 * @param {string} path
 * @param {Ask} [ask]
 */
async function send(method, path, ask = {}) {
  const { signal } = ask;
  const stop = new AbortController();
  let timer = setTimeout(() => stop.abort(), PATIENCE_MS);
  if (signal?.aborted) stop.abort();
  const abort = () => stop.abort();
  signal?.addEventListener('abort', abort);
  let answer;
  let text;
  try {
    const headers = { Accept: `*/*, ${PROGRESS}`, ...ask.headers };
    answer = await fetchApi(method, path, { ...ask, headers, signal: stop.signal });
    const limit = /;q=(\d+)/.exec(answer.headers.get('RateLimit-Policy') || '');
    if (limit) session.rateLimit = Number(limit[1]);
    answer = await afterProgress(answer, () => {
      clearTimeout(timer);
      timer = setTimeout(abort, PATIENCE_MS);
    });
    text = await answer.text();
  } catch (fault) {
    if (signal?.aborted) throw fault;
    throw new Refusal(stop.signal.aborted ? 'The router did not respond in time' : 'The router cannot be reached', 0);
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', abort);
  }
  if (answer.ok) return text;
  throw refusal(answer, text);
}

/**
 * If a response reports progress, waits for the response that follows. Any other is returned as it is.
 * @param {Response} answer
 * @param {() => void} onprogress
 */
async function afterProgress(answer, onprogress) {
  if (!answer.body || answer.headers.get('Content-Type') !== PROGRESS) return answer;
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let lines = [''];
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    onprogress();
    lines = (lines.join('\n') + chunk.value).split('\n').slice(-3);
  }
  const { status } = JSON.parse(lines[0]);
  if (!status) throw new Error('The progress reports ended without a result');
  return new Response(lines[1], { status });
}

/**
 * @param {string} method
 * @param {string} path After `api/`.
 * @param {Ask} [ask]
 * @returns {Promise<any>}
 */
export async function call(method, path, ask) {
  const told = JSON.parse(await callText(method, path, ask));
  const { complete, coverage } = told;
  if (complete === false) session.partial.set(path, `${coverage.nodes} of ${coverage.nodes_total} nodes responded`);
  else session.partial.delete(path);
  return told;
}

/** @typedef {{name: string, data: string, id: string}} ServerEvent */

/**
 * Reads a stream of server-sent events until it ends. `EventSource` cannot do this, because it cannot send an API key.
 * @param {string} path After `api/`.
 * @param {Ask & {signal: AbortSignal}} ask
 * @param {(event: ServerEvent) => void} onevent
 */
export async function readEvents(path, ask, onevent) {
  const stop = new AbortController();
  const abort = () => stop.abort();
  ask.signal.addEventListener('abort', abort);
  let timer = setTimeout(abort, SILENCE_MS);
  try {
    const answer = await fetchApi('GET', path, { ...ask, signal: stop.signal });
    if (!answer.ok || !answer.body) throw refusal(answer, await answer.text());
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      clearTimeout(timer);
      timer = setTimeout(abort, SILENCE_MS);
      const blocks = (rest + chunk.value).split('\n\n');
      rest = blocks.pop() || '';
      for (const block of blocks) {
        const lines = block.split('\n');
        const field = (/** @type {string} */ name) =>
          lines
            .find((line) => line.startsWith(`${name}:`))
            ?.slice(name.length + 1)
            .trim() || '';
        onevent({ name: field('event'), data: field('data'), id: field('id') });
      }
    }
  } catch (fault) {
    throw fault instanceof Refusal ? fault : new Refusal('The connection to the router was lost', 0);
  } finally {
    abort();
    clearTimeout(timer);
    ask.signal.removeEventListener('abort', abort);
  }
}

/**
 * Returns the error for a failed response. A 401 also signs the caller out, because their API key has expired or was revoked.
 * @param {Response} answer
 * @param {string} text
 */
function refusal(answer, text) {
  if (answer.status === 401 && session.who) {
    session.who = null;
    window.dispatchEvent(new HashChangeEvent('hashchange'));
  }
  let told = /** @type {{detail?: unknown, code?: string, version?: string}} */ ({});
  try {
    told = JSON.parse(text);
  } catch {
    // What stands between the router and the browser answers in words of its own.
  }
  const faults = Array.isArray(told.detail) ? told.detail : [];
  let message = faults.length
    ? faults.map((fault) => `${fault.loc.slice(1).join('.')}: ${fault.msg}`).join('; ')
    : String(told.detail || `The router responded with ${answer.status} ${answer.statusText}`);
  if (told.code === UNKNOWN_CALL) {
    message = 'This router runs an older release. If an upgrade is under way, try again in a moment';
  }
  return new Refusal(message, answer.status, told, Number(answer.headers.get('Retry-After')) || 0);
}

/**
 * Whether a key can be called by its path: browsers take these two for folders.
 * @param {string} key
 */
export const fitsPath = (key) => key !== '.' && key !== '..';

/** The namespace of who names none. */
export function home() {
  const own = session.who?.namespaces;
  return own && !own.includes('default') ? own[0] : 'default';
}

/** Learns who calls; nobody: they have to sign in. */
export async function identify() {
  session.who = null;
  session.rateLimit = 0;
  session.who = await call('GET', 'whoami').catch((fault) => {
    if (!(fault instanceof Refusal) || fault.status !== 401) throw fault;
    session.refusal = fault.message;
    return null;
  });
}

/** @param {unknown} fault */
export const told = (fault) => (fault instanceof Error ? fault.message : String(fault));
