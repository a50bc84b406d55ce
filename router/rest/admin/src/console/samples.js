// Turns polled responses into values by second, for the Overview's live range. The caller passes in the time.

/** @typedef {Record<string, number | null>} Figures A figure is null or missing if it is unknown. */

/** Samples are kept for this long. */
export const LIVE_SECONDS = 180;
/** A poll that starts this much later than it was due follows a pause, as in a hidden tab. */
const LATE_MS = 3000;
const COUNTERS = ['hits', 'misses', 'sets', 'deletes', 'evictions', 'expired'];
/** The requests of dashboards and probes. Without this filter, the console would chart its own polling. */
const MONITORING = /^GET (?!\/api\/cache\/(?!stats|analytics|events|write-behind))/;

/** The recent samples of one API call. Each stands for the time since the one before it. */
export class Samples {
  /** @param {(response: any, before: any, seconds: number) => Figures} figuresOf `before` is null after a gap. */
  constructor(figuresOf) {
    this.figuresOf = figuresOf;
    /** @type {Array<{from: number, to: number, figures: Figures}>} */
    this.all = [];
    /** @type {{response: any, sent: number, expires: number} | null} */
    this.last = null;
  }

  /**
   * @param {any} response Null if the call failed.
   * @param {number} sent When the request was sent. Nodes read their counters at once, even if the router then waits for a silent one.
   * @param {number} due When the next request will be sent.
   */
  add(response, sent, due) {
    const before = this.last && this.last.sent < sent && sent <= this.last.expires ? this.last : null;
    const from = before ? before.sent : sent - 1000;
    const figures = response ? this.figuresOf(response, before?.response ?? null, (sent - from) / 1000) : {};
    // Samples lie in the future if the clock was set back.
    const kept = this.all.filter(({ to }) => to > sent - LIVE_SECONDS * 1000 && to < sent);
    this.all = [...kept, { from, to: sent, figures }];
    this.last = { response, sent, expires: due + LATE_MS };
  }

  /**
   * Returns the figures of a moment. The newest sample stays valid until the next one is overdue.
   * @param {number} time
   * @returns {Figures}
   */
  at(time) {
    const moment = this.last && time <= this.last.expires ? Math.min(time, this.last.sent) : time;
    return this.all.find(({ from, to }) => from < moment && moment <= to)?.figures || {};
  }
}

/**
 * Returns how much the counters have grown, or null if that is unknown. The cluster's totals drop when a node dies and jump when it
 * responds again, so each node is compared only with itself, and not across a restart.
 * @param {any[]} nodes
 * @param {any[]} earlier
 */
function counterGrowth(nodes, earlier) {
  const growths = nodes.flatMap(({ node, raw_stats: counters, uptime_seconds: uptime }) => {
    const before = earlier.find((one) => one.node === node);
    if (!counters || !before?.raw_stats || uptime < before.uptime_seconds) return [];
    const growth = COUNTERS.map((name) => counters[name] - before.raw_stats[name]);
    return growth.every((step) => step >= 0) ? [growth] : [];
  });
  if (growths.length === 0) return null;
  return Object.fromEntries(COUNTERS.map((name, at) => [name, growths.reduce((sum, growth) => sum + growth[at], 0)]));
}

/**
 * @param {any} stats A response of `cache/stats`.
 * @param {any} before
 * @param {number} seconds
 * @returns {Figures}
 */
export function statsFigures({ nodes, coverage, statistics }, before, seconds) {
  const unavailable = 100 - (100 * coverage.ranges) / coverage.ranges_total;
  const grown = counterGrowth(nodes, before?.nodes || []);
  return {
    up: coverage.nodes,
    down: coverage.nodes_total - coverage.nodes,
    unavailable,
    // A count that lacks some ranges would look like a loss of items. A request that spans a failover lacks them, whatever its coverage.
    items: unavailable || coverage.nodes < before?.coverage.nodes ? null : statistics.total_items,
    ...(grown && {
      reads: (grown.hits + grown.misses) / seconds,
      writes: (grown.sets + grown.deletes) / seconds,
      hitRate: grown.hits + grown.misses ? (100 * grown.hits) / (grown.hits + grown.misses) : null,
      evicted: grown.evictions / seconds,
      expired: grown.expired / seconds,
    }),
  };
}

/**
 * @param {any} cluster A response of `cluster`.
 * @returns {Figures}
 */
export const statusFigures = ({ ranges, coverage }) => ({
  up: coverage.nodes,
  down: coverage.nodes_total - coverage.nodes,
  unavailable: (100 * ranges.unavailable) / ranges.total,
  underReplicated: (100 * ranges.under_replicated) / ranges.total,
});

/**
 * @param {{rows: any[]}} top A response of `top`, by command.
 * @returns {Figures}
 */
export function routerFigures({ rows }) {
  const served = rows.filter((row) => !MONITORING.test(row.command));
  const sum = (/** @type {(row: any) => number} */ value) => served.reduce((total, row) => total + value(row), 0);
  const requests = sum((row) => row.requests_per_second);
  return {
    requests,
    errors: sum((row) => row.errors_per_second),
    latency: requests ? sum((row) => row.requests_per_second * row.mean_duration_us) / requests : null,
  };
}
