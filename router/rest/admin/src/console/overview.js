// The Overview screen: alerts, current statistics and charts of the last hour.

import { alertList, findAlerts } from './alerts.js';
import { call, seesCluster, session } from './api.js';
import { lineChart } from './chart.js';
import { h, part, show } from './dom.js';
import { follow } from './parts.js';
import { bytes, compact, count, millis, percent, rate } from './text.js';
import { headline } from './widgets.js';

const FIGURES_SECONDS = 5;
const HISTORY_SECONDS = 30;
/** The charts leave out the time before the nodes started, but show at least this many minutes. */
const MINUTES_MIN = 10;

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} _
 * @param {AbortSignal} signal
 */
export async function overviewScreen(main, _, signal) {
  show(main, h('section', { id: 'alerts' }), h('div', { id: 'now' }), h('section', { id: 'hour' }));
  const query = { backend: session.backend };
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
    if (stats) show(part('#now'), currentFigures(stats));
    for (const answer of answers) if (answer.status === 'rejected') throw answer.reason;
  });
  follow(HISTORY_SECONDS, signal, async () => {
    const { minutes } = await call('GET', 'cache/analytics/access-patterns', { query, signal });
    if (!signal.aborted) show(part('#hour'), historyCharts(minutes));
  });
}

/** @param {any} stats */
function currentFigures({ statistics, raw_stats: counters, capacity }) {
  const { p50, p99 } = statistics.latency_us;
  const { total_items: items, total_memory_usage: size } = statistics;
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
        ? `${percent((100 * size) / capacity.memory)} of ${bytes(capacity.memory)}, without replicas`
        : 'without replicas',
    },
    { name: 'Throughput', value: `${rate(statistics.ops_per_second)}/s`, about: 'reads and writes' },
    {
      name: 'Hit rate',
      value: counters.hits + counters.misses ? percent(statistics.hit_rate) : '–',
      about: 'since node start',
    },
    {
      name: 'Latency p99',
      value: p99 === null ? '–' : millis(p99),
      about: p50 !== null && `p50 ${millis(p50)}, since start`,
    },
    {
      name: 'Evictions',
      value: `${rate(statistics.evictions_per_second)}/s`,
      about: `${count(statistics.eviction_count)} in total`,
    },
  ]);
}

/** @param {any[]} hour The minutes of the last hour, ending with the current one. */
function historyCharts(hour) {
  const isKnown = (/** @type {any} */ minute) => typeof minute.total_items === 'number' || minute.operations > 0;
  const started = hour.some(isKnown) ? hour.findIndex(isKnown) : hour.length;
  const first = Math.min(started, hour.length - MINUTES_MIN);
  const minutes = hour.slice(first);
  const times = minutes.map((minute) => minute.start);
  /** @type {(name: string, value: (minute: any) => number | null | undefined) => import('./chart.js').Chart['series'][0]} */
  const line = (name, value) => ({
    name,
    values: minutes.map((minute, at) => (first + at < started ? null : (value(minute) ?? null))),
  });
  // The current minute is unfinished, so its counts would look like a drop.
  const perSecond = (/** @type {string} */ name, /** @type {(minute: any) => number} */ total) =>
    line(name, (minute) => (minute === hour[hour.length - 1] ? null : total(minute) / 60));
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
  return [
    h('h2', {}, minutes.length < hour.length ? `Last ${minutes.length} minutes` : 'Last hour'),
    h(
      'div',
      { class: 'charts' },
      charts.map((chart) => lineChart({ ...chart, times })),
    ),
  ];
}
