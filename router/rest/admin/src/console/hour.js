// The Overview's charts by minute, from the history that the nodes and routers keep.

import { bytes, compact, count, millis, percent, rate } from './text.js';

/** The charts leave out the time before the nodes started, but show at least this many minutes. */
const MINUTES_MIN = 10;

/**
 * Returns the minutes of the last hour. Those that `known` lacks have only their start.
 * @param {any[]} known
 */
export function untilNow(known) {
  const now = Math.floor(Date.now() / 60000);
  return Array.from({ length: 60 }, (_, at) => {
    const start = (now - 59 + at) * 60000;
    return known.find((minute) => Date.parse(minute.start) === start) || { start: new Date(start).toISOString() };
  });
}

/**
 * @param {any[]} hour The minutes of the last hour, ending with the current one.
 * @param {{minutes: any[]}} timeline
 * @param {string} range The number of minutes to show.
 */
export function historyCharts(hour, timeline, range) {
  const routed = (/** @type {any} */ { start }) =>
    timeline.minutes.find((one) => Date.parse(one.start) === Date.parse(start));
  const isKnown = (/** @type {any} */ minute) =>
    typeof minute.total_items === 'number' || minute.operations > 0 || routed(minute);
  const started = hour.some(isKnown) ? hour.findIndex(isKnown) : hour.length;
  const first = Math.max(hour.length - Number(range), Math.min(started, hour.length - MINUTES_MIN));
  const minutes = hour.slice(first);
  const times = minutes.map((minute) => Date.parse(minute.start));
  /** @type {(name: string, value: (minute: any) => number | null | undefined) => import('./chart.js').Series} */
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
  return { title: minutes.length < hour.length ? `Last ${minutes.length} minutes` : 'Last hour', times, charts };
}
