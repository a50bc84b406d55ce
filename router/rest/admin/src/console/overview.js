// The Overview screen: alerts, current statistics and charts of the last hour.

import { alertList, findAlerts } from './alerts.js';
import { call, seesCluster, session } from './api.js';
import { lineChart } from './chart.js';
import { choice, h, part, show } from './dom.js';
import { follow } from './parts.js';
import { go } from './route.js';
import { bytes, compact, count, millis, moment, percent, rate } from './text.js';
import { card, headline, table } from './widgets.js';

const FIGURES_SECONDS = 5;
const HISTORY_SECONDS = 30;
/** The charts leave out the time before the nodes started, but show at least this many minutes. */
const MINUTES_MIN = 10;
/** @type {Array<[string, string]>} The time ranges of the charts, in minutes. */
const TIME_RANGES = [
  ['60', '1 hour'],
  ['30', '30 minutes'],
  ['15', '15 minutes'],
  ['5', '5 minutes'],
];
/** The headline latency covers this many minutes, like the hit rate. */
const HEADLINE_MINUTES = 3;

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} parameters
 * @param {AbortSignal} signal
 */
export async function overviewScreen(main, parameters, signal) {
  show(main, h('section', { id: 'alerts' }), h('div', { id: 'now' }), h('section', { id: 'hour' }));
  const query = { backend: session.backend };
  const [range] = TIME_RANGES.find(([minutes]) => minutes === parameters.range) || TIME_RANGES[0];
  /** @type {{stats: any, isOutage: boolean, hour: any[]}} */
  const latest = { stats: null, isOutage: false, hour: [] };
  const showFigures = () => show(part('#now'), latest.stats && currentFigures(latest));
  follow(FIGURES_SECONDS, signal, async () => {
    const answers = await Promise.allSettled([
      call('GET', '/health', { signal }),
      seesCluster() ? call('GET', 'cluster', { signal }) : null,
      call('GET', 'cache/stats', { query, signal }),
    ]);
    if (signal.aborted) return;
    // Alerts matter most when the other calls fail.
    const [health, cluster, stats] = answers.map((answer) => (answer.status === 'fulfilled' ? answer.value : null));
    if (health) show(part('#alerts'), h('h2', {}, 'Alerts'), alertList(findAlerts(health, cluster, stats)));
    Object.assign(latest, { stats: stats || latest.stats, isOutage: health?.status === 'unhealthy' });
    showFigures();
    for (const answer of answers) if (answer.status === 'rejected') throw answer.reason;
  });
  follow(HISTORY_SECONDS, signal, async () => {
    const [patterns, timeline] = await Promise.allSettled([
      call('GET', 'cache/analytics/access-patterns', { query, signal }),
      call('GET', 'cache/analytics/timeline', { signal }),
    ]);
    if (signal.aborted) return;
    // The routers count the errors, so that chart goes on while no node responds.
    latest.hour = patterns.status === 'fulfilled' ? patterns.value.minutes : untilNow(latest.hour);
    const routed = timeline.status === 'fulfilled' ? timeline.value : { minutes: [], events: [] };
    show(part('#hour'), historyCharts(latest.hour, routed, range));
    showFigures();
    for (const answer of [patterns, timeline]) if (answer.status === 'rejected') throw answer.reason;
  });
}

/**
 * Returns the minutes of the last hour. Those that `known` lacks have only their start.
 * @param {any[]} known
 */
function untilNow(known) {
  const now = Math.floor(Date.now() / 60000);
  return Array.from({ length: 60 }, (_, at) => {
    const start = (now - 59 + at) * 60000;
    return known.find((minute) => Date.parse(minute.start) === start) || { start: new Date(start).toISOString() };
  });
}

/** @param {{stats: any, isOutage: boolean, hour: any[]}} latest */
function currentFigures({ stats, isOutage, hour }) {
  const { statistics, raw_stats: counters, capacity, recent } = stats;
  const { total_items: items, total_memory_usage: size, compression_ratio: ratio } = statistics;
  const compressed = ratio ? `, values compressed ${ratio.toFixed(1)}\u00a0times` : '';
  const p99 = Math.max(-1, ...hour.slice(-HEADLINE_MINUTES).map((minute) => minute.latency_us?.p99 ?? -1));
  // Nodes of earlier releases report only the hit rate since their start.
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

/**
 * @param {any[]} hour The minutes of the last hour, ending with the current one.
 * @param {{minutes: any[], events: any[]}} timeline
 * @param {string} range The number of minutes to show.
 */
function historyCharts(hour, timeline, range) {
  const routed = (/** @type {any} */ { start }) =>
    timeline.minutes.find((one) => Date.parse(one.start) === Date.parse(start));
  const isKnown = (/** @type {any} */ minute) =>
    typeof minute.total_items === 'number' || minute.operations > 0 || routed(minute);
  const started = hour.some(isKnown) ? hour.findIndex(isKnown) : hour.length;
  const first = Math.max(hour.length - Number(range), Math.min(started, hour.length - MINUTES_MIN));
  const minutes = hour.slice(first);
  const times = minutes.map((minute) => minute.start);
  /** @type {(name: string, value: (minute: any) => number | null | undefined) => import('./chart.js').Chart['series'][0]} */
  const line = (name, value) => ({
    name,
    values: minutes.map((minute, at) => (first + at < started ? null : (value(minute) ?? null))),
  });
  // The current minute is unfinished, so its counts would look like a drop.
  const perSecond = (/** @type {string} */ name, /** @type {(minute: any) => number} */ total) =>
    line(name, (minute) => (minute === hour[hour.length - 1] || !('operations' in minute) ? null : total(minute) / 60));
  const rates = { format: (/** @type {number} */ value) => `${rate(value)}/s`, formatTick: compact };
  const limit = hour[hour.length - 1].fullest_node?.max_memory;
  /** @type {Array<Omit<import('./chart.js').Chart, 'times'>>} */
  const charts = [
    {
      title: 'Throughput',
      unit: 'operations/s',
      series: [
        perSecond('Reads', (minute) => minute.hits + minute.misses),
        perSecond('Writes', (minute) => minute.sets + minute.deletes),
      ],
      ...rates,
    },
    {
      title: 'Latency',
      unit: 'milliseconds',
      series: [line('p99', (minute) => minute.latency_us?.p99), line('p50', (minute) => minute.latency_us?.p50)],
      format: millis,
      formatTick: (value) => compact(value / 1000),
      top: 100,
    },
    {
      title: 'Hit rate',
      unit: 'percent of reads',
      series: [line('Hit rate', (minute) => (minute.hits + minute.misses ? minute.hit_rate : null))],
      format: percent,
      top: 100,
    },
    {
      title: 'Error rate',
      unit: 'percent of requests',
      series: [line('Errors', (minute) => routed(minute) && (100 * routed(minute).errors) / routed(minute).requests)],
      format: percent,
      top: 4,
    },
    {
      title: 'Items',
      unit: 'without replicas',
      series: [line('Items', (minute) => minute.total_items)],
      format: count,
      formatTick: compact,
      top: 4,
    },
    {
      title: 'Memory',
      unit: `fullest node${limit ? `, limit ${bytes(limit)}` : ''}`,
      series: [line('Memory', (minute) => minute.fullest_node?.memory_usage)],
      format: bytes,
      top: 1024,
      limit,
      isBytes: true,
    },
    {
      title: 'Evictions',
      unit: 'items/s',
      series: [perSecond('Evicted', (minute) => minute.evictions), perSecond('Expired', (minute) => minute.expired)],
      ...rates,
    },
  ];
  const events = timeline.events.filter((event) => Date.parse(event.at) >= Date.parse(times[0]));
  const onchange = (/** @type {Event} */ event) =>
    go('overview', { range: /** @type {HTMLSelectElement} */ (event.target).value });
  const eventRows = events.map((event) => [h('time', {}, moment(event.at)), event.text]).reverse();
  return [
    h(
      'header',
      {},
      h('h2', {}, minutes.length < hour.length ? `Last ${minutes.length} minutes` : 'Last hour'),
      h('label', { class: 'scope' }, h('span', {}, 'Range'), choice(TIME_RANGES, range, { name: 'range', onchange })),
    ),
    h(
      'div',
      { class: 'charts' },
      charts.map((chart) => lineChart({ ...chart, times, events })),
    ),
    events.length > 0 &&
      card(
        { title: 'Events', about: 'The dashed lines in the charts', id: 'events' },
        table('Events', ['Time', 'Event'], eventRows),
      ),
  ];
}
