// The Overview screen: alerts, current statistics, and charts that are live or cover up to an hour.

import { alertList, findAlerts } from './alerts.js';
import { call, seesCluster, session } from './api.js';
import { showCharts } from './chart.js';
import { choice, h, part, show } from './dom.js';
import { historyCharts, untilNow } from './hour.js';
import { follow } from './parts.js';
import { currentRecording, liveCharts } from './recent.js';
import { go } from './route.js';
import { bytes, compact, count, millis, moment, percent, rate } from './text.js';
import { card, headline, table } from './widgets.js';

/**
 * @typedef {object} Latest The newest responses.
 * @property {any} health
 * @property {any} cluster
 * @property {any} stats
 * @property {any[]} hour
 * @property {{minutes: any[], events: any[]}} timeline
 * @property {number} skew By how many milliseconds the browser's clock is ahead of the cluster's.
 */

const FIGURES_SECONDS = 5;
const HISTORY_SECONDS = 30;
/** The seconds between the polls of the live range. */
const LIVE_POLLS = { stats: 1, cluster: 2, top: 2, timeline: 4 };
/** The live range slows down to use only this share of a rate limit, because an application may have the same API key. */
const RATE_LIMIT_SHARE = 0.1;
/** At this slowdown, the live range makes fewer requests than the other ranges. */
const SLOWDOWN_MAX = 8;
/** A smaller difference between the clocks may be only the delay of a response. */
const SKEW_MS_MIN = 2000;
/** @type {Array<[string, string]>} The time ranges of the charts. Numbers are minutes, and the first is the default. */
const TIME_RANGES = [
  ['live', 'Live'],
  ['5', '5 minutes'],
  ['15', '15 minutes'],
  ['30', '30 minutes'],
  ['60', '1 hour'],
];
/** The headline latency covers this many minutes, like the hit rate. */
const HEADLINE_MINUTES = 3;

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} parameters
 * @param {AbortSignal} signal
 */
export async function overviewScreen(main, parameters, signal) {
  const [range] = TIME_RANGES.find(([name]) => name === parameters.range) || TIME_RANGES[0];
  const [isLive, slowdown, recording] = [range === 'live', liveSlowdown(), currentRecording()];
  show(main, h('section', { id: 'alerts' }), h('div', { id: 'now' }), chartSection(range, slowdown));
  /** @type {Latest} */
  const latest = { health: null, cluster: null, stats: null, hour: [], timeline: { minutes: [], events: [] }, skew: 0 };
  const draw = () => {
    const { health, cluster, stats, hour, timeline, skew } = latest;
    if (health) show(part('#alerts'), h('h2', {}, 'Alerts'), alertList(findAlerts(health, cluster, stats)));
    show(part('#now'), stats && currentFigures(latest));
    if (isLive) showRange(liveCharts(recording, Date.now()), timeline.events, skew);
    else if (hour.length > 0) showRange(historyCharts(hour, timeline, range), timeline.events, 0);
  };
  const poll = poller(signal, draw);
  const query = { backend: session.backend };
  const pace = (/** @type {keyof LIVE_POLLS} */ name, otherwise = FIGURES_SECONDS) =>
    isLive ? LIVE_POLLS[name] * slowdown : otherwise;
  // Health checks do not count against a rate limit.
  poll(FIGURES_SECONDS, '/health', {}, (health) => {
    if (!health) return;
    const skew = Date.now() - Date.parse(health.timestamp);
    Object.assign(latest, { health, skew: Math.abs(skew) < SKEW_MS_MIN ? 0 : skew });
  });
  poll(pace('stats'), 'cache/stats', query, (stats, sent, due) => {
    latest.stats = stats || latest.stats;
    recording.stats.add(stats, sent, due);
  });
  if (seesCluster()) {
    poll(pace('cluster'), 'cluster', {}, (cluster, sent, due) => {
      latest.cluster = cluster;
      recording.cluster.add(cluster, sent, due);
    });
  }
  if (isLive) poll(pace('top'), 'top', { by: 'command', limit: 1000 }, (...sample) => recording.top.add(...sample));
  poll(pace('timeline', HISTORY_SECONDS), 'cache/analytics/timeline', {}, (timeline) => {
    latest.timeline = timeline || latest.timeline;
  });
  poll(HISTORY_SECONDS, 'cache/analytics/access-patterns', query, (patterns) => {
    // The routers count the errors, so that chart goes on while no node responds.
    latest.hour = patterns?.minutes || untilNow(latest.hour);
    // This call is rare, so its warning would contradict the live charts long after a node is back.
    if (isLive) session.partial.delete('cache/analytics/access-patterns');
  });
}

/** Returns the factor by which the caller's rate limit stretches the polls of the live range. */
function liveSlowdown() {
  if (!session.rateLimit) return 1;
  const perMinute = Object.values(LIVE_POLLS).reduce((sum, seconds) => sum + 60 / seconds, 0);
  return Math.min(SLOWDOWN_MAX, Math.ceil(perMinute / (RATE_LIMIT_SHARE * session.rateLimit)));
}

/**
 * Returns a function that polls an API call. Each call has its own loop, so a slow or failing one does not hold up the others.
 * @param {AbortSignal} signal
 * @param {() => void} draw Runs after each response or failure.
 */
function poller(signal, draw) {
  /**
   * @param {number} seconds
   * @param {string} path
   * @param {import('./api.js').Ask['query']} query
   * @param {import('./samples.js').Samples['add']} take
   */
  return (seconds, path, query, take) =>
    follow(seconds, signal, async () => {
      const sent = Date.now();
      const [answer] = await Promise.allSettled([call('GET', path, { query, signal })]);
      if (signal.aborted) return;
      take(answer.status === 'fulfilled' ? answer.value : null, sent, Date.now() + seconds * 1000);
      draw();
      if (answer.status === 'rejected') throw answer.reason;
    });
}

/**
 * Makes the frame of the charts. It is not redrawn, because that would disturb someone who is choosing a range.
 * @param {string} range
 * @param {number} slowdown
 */
function chartSection(range, slowdown) {
  const onchange = (/** @type {Event} */ event) =>
    go('overview', { range: /** @type {HTMLSelectElement} */ (event.target).value });
  const pace =
    slowdown > 1 ? `every ${slowdown} seconds because of your rate limit` : 'every second while this screen is visible';
  return h(
    'section',
    { id: 'hour' },
    h(
      'header',
      {},
      h('h2'),
      range === 'live' && h('small', {}, `Sampled ${pace}. Red bands mark when some keys were unavailable.`),
      h('label', { class: 'scope' }, h('span', {}, 'Range'), choice(TIME_RANGES, range, { name: 'range', onchange })),
    ),
    h('div', { class: 'charts' }),
    h('div', { id: 'marks' }),
  );
}

/**
 * @param {{title: string, times: number[], charts: import('./chart.js').Chart[]}} range
 * @param {any[]} reported The events of the last hour.
 * @param {number} skew The milliseconds to add to their times.
 */
function showRange({ title, times, charts }, reported, skew) {
  const events = reported
    .map((event) => ({ ...event, at: Date.parse(event.at) + skew }))
    .filter(({ at }) => at >= times[0]);
  const rows = events.map((event) => [h('time', {}, moment(event.at)), event.text]).reverse();
  const head = { title: 'Events', about: 'The dashed lines in the charts', id: 'events' };
  show(part('#hour h2'), title);
  showCharts(
    part('#hour .charts'),
    charts.map((chart) => ({ ...chart, times, events })),
  );
  show(part('#marks'), rows.length > 0 && card(head, table('Events', ['Time', 'Event'], rows)));
}

/** @param {Latest} latest */
function currentFigures({ stats, health, hour }) {
  const isOutage = health?.status === 'unhealthy';
  const { statistics, raw_stats: counters, capacity, recent } = stats;
  const { total_items: items, total_memory_usage: size, compression_ratio: ratio } = statistics;
  const compressed = ratio ? `, values compressed ${ratio.toFixed(1)}\u00a0times` : '';
  const p99 = Math.max(-1, ...hour.slice(-HEADLINE_MINUTES).map((minute) => minute.latency_us?.p99 ?? -1));
  // The recent reads are missing if no node has reported them in time.
  const hitRate = recent ? recent.hit_rate : counters.hits + counters.misses ? statistics.hit_rate : null;
  return headline([
    {
      name: 'Items',
      value: count(items),
      about: capacity?.items ? `capacity about ${compact(capacity.items)}` : 'without replicas',
    },
    {
      name: 'Memory',
      value: bytes(size),
      about: capacity?.memory
        ? `${percent((100 * size) / capacity.memory)} of ${bytes(capacity.memory)}, without replicas${compressed}`
        : `without replicas${compressed}`,
    },
    isOutage
      ? { name: 'Throughput', value: '0/s', about: 'no node serves requests', tone: 'critical' }
      : { name: 'Throughput', value: `${rate(statistics.ops_per_second)}/s`, about: 'reads and writes' },
    {
      name: 'Hit rate',
      value: hitRate === null ? '–' : percent(hitRate),
      about: recent ? `last ${recent.minutes} minutes` : 'since node start',
    },
    { name: 'Latency p99', value: p99 < 0 ? '–' : millis(p99), about: `worst of the last ${HEADLINE_MINUTES} minutes` },
    {
      name: 'Evictions',
      value: `${rate(statistics.evictions_per_second)}/s`,
      about: `${count(statistics.eviction_count)} in total`,
    },
  ]);
}
