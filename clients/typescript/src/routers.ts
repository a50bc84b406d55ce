/**
 * Keeps track of which routers can serve requests.
 *
 * A router is *down* if it cannot be reached, breaks two connections in a row, reports that it has no cluster, or fails slowly, and
 * serves nothing else meanwhile. Requests prefer the others, and those of `getOrLoad` skip it. Probes in the background find out when it is back.
 */

import type { Credential } from './credential.js';
import type { Failure, Http, Reply } from './http.js';
import { now, within } from './time.js';

const PROBE_INTERVAL = 1;
/** How long the caller that starts a probe waits for it, so that the first call after a recovery can use the cache. */
const PROBE_WAIT = 0.1;
const SLOW_SECONDS = 1;
const READINESS_TIMEOUT = 2;
const FAILED = [502, 503, 504];

export class Router {
  isDown = false;
  servedAt = -Infinity;
  nextProbe = -Infinity;
  /** When a connection broke, if no response has arrived since. */
  brokenAt = Infinity;

  constructor(readonly url: string) {}
}

export class Routers {
  /** When any router last served a request, came back, and was found to be down. */
  servedAt = -Infinity;
  recoveredAt = -Infinity;
  downAt = -Infinity;
  readonly #all: Router[];
  readonly #probes = new Set<AbortController>();
  #turn: number;

  constructor(
    urls: readonly string[],
    private readonly http: Http,
    private readonly credential: Credential,
    private readonly timeout: number,
  ) {
    this.#all = urls.map((url) => new Router(url));
    this.#turn = Math.floor(Math.random() * urls.length);
  }

  /** Returns the routers to try, and starts the probes that are due. `read` is the path of a read that a probe may repeat. */
  async order(failFast: boolean, read?: string): Promise<Router[]> {
    this.#turn = (this.#turn + 1) % this.#all.length;
    const routers = [...this.#all.slice(this.#turn), ...this.#all.slice(0, this.#turn)];
    const down = routers.filter(({ isDown }) => isDown);
    if (down.length === 0) return routers;
    const hasOthers = down.length < routers.length;
    if (hasOthers || read) {
      const [probe] = down.flatMap((router) => this.#startProbe(router, read) ?? []);
      if (probe && !hasOthers) await within(PROBE_WAIT, probe);
    }
    const up = routers.filter(({ isDown }) => !isDown);
    return failFast ? up : [...up, ...routers.filter(({ isDown }) => isDown)];
  }

  /** Says whether to give up on a late response. A router holds requests for seconds even if it knows that it has no cluster. */
  isFutile(router: Router): boolean {
    if (!router.isDown) this.#startProbe(router);
    return router.isDown;
  }

  recordResponse(router: Router, status: number, startedAt: number): void {
    router.brokenAt = Infinity;
    if (!FAILED.includes(status)) {
      router.servedAt = this.servedAt = now();
      if (router.isDown) this.recoveredAt = now();
      router.isDown = false;
    } else if (now() - startedAt >= SLOW_SECONDS) {
      this.#markDown(router, startedAt);
    }
  }

  recordFailure(router: Router, failure: Failure, startedAt: number): void {
    // HTTP lets a server close a connection at any time, and several may break for the same reason.
    if (failure === 'broken' && startedAt < router.brokenAt) router.brokenAt = Math.min(router.brokenAt, now());
    else this.#markDown(router, startedAt);
  }

  /** Ends the probes that are under way, which would keep the process alive. */
  stopProbes(): void {
    for (const probe of this.#probes) probe.abort();
  }

  /** A router that has served other requests since then has trouble only with some keys. */
  #markDown(router: Router, since: number): void {
    if (router.servedAt > since) return;
    router.isDown = true;
    this.downAt = now();
  }

  #startProbe(router: Router, read?: string): Promise<void> | undefined {
    if (now() < router.nextProbe) return undefined;
    router.nextProbe = now() + PROBE_WAIT + PROBE_INTERVAL;
    const controller = new AbortController();
    this.#probes.add(controller);
    return this.#probe(router, read, controller.signal).finally(() => this.#probes.delete(controller));
  }

  async #probe(router: Router, read: string | undefined, signal: AbortSignal): Promise<void> {
    const [wasDown, startedAt] = [router.isDown, now()];
    const get = (path: string, timeout: number) =>
      this.credential
        .headers()
        .then((headers) => this.http.send({ method: 'GET', base: router.url, target: path, headers, timeout, signal }))
        .catch(() => undefined);
    const readiness = await get('/readyz?verbose', Math.min(this.timeout, READINESS_TIMEOUT));
    if (readiness && hasNoCluster(readiness)) {
      // Primaries go on serving during a short election.
      this.#markDown(router, startedAt - PROBE_WAIT);
    } else if (wasDown) {
      // A proxy may hide `/readyz`, so a real read has the last word.
      const reply = read ? await get(read, this.timeout) : readiness;
      if (reply) this.recordResponse(router, reply.status, startedAt);
    }
  }
}

/** A router is also not ready while it shuts down or while one range has no primary, but then it serves other keys. */
function hasNoCluster(readiness: Reply): boolean {
  try {
    const checks: { name: string; ok: boolean }[] = JSON.parse(readiness.text).checks;
    return checks.some(({ name, ok }) => (name === 'view' || name === 'leader') && !ok);
  } catch {
    return false;
  }
}
