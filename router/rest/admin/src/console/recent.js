// The Overview's live charts, with a point per second. The cluster keeps no such history, so the browser tab records it.

import { seesCluster, session } from './api.js';
import { LIVE_SECONDS, routerFigures, Samples, statsFigures, statusFigures } from './samples.js';
import { compact, count, millis, percent, rate } from './text.js';

/** @typedef {{stats: Samples, cluster: Samples, top: Samples}} Recording */
/** @typedef {(name: string, figure: string, tone?: string) => import('./chart.js').Series} LineOf */

/** The time axis starts this short, so that the first samples are easy to see. */
const LIVE_SECONDS_MIN = 60;

/** @type {{identity: string, recording: Recording} | null} */
let recorded = null;

/** Returns the samples of the current caller, namespace and backend. They outlast a visit to another screen. */
export function currentRecording() {
  const identity = JSON.stringify([session.who, session.namespace, session.backend]);
  if (recorded?.identity !== identity) {
    const [stats, cluster, top] = [statsFigures, statusFigures, routerFigures].map((one) => new Samples(one));
    recorded = { identity, recording: { stats, cluster, top } };
  }
  return recorded.recording;
}

/**
 * @param {Recording} recording
 * @param {number} now
 */
export function liveCharts({ stats, cluster, top }, now) {
  const age = Math.ceil((now - (stats.all[0]?.from ?? now)) / 1000);
  const length = Math.min(LIVE_SECONDS, Math.max(LIVE_SECONDS_MIN, age));
  const times = Array.from({ length }, (_, at) => (Math.floor(now / 1000) - length + 1 + at) * 1000);
  const points = times.map((time) => {
    const point = { ...top.at(time), ...cluster.at(time), ...stats.at(time) };
    // The statistics are polled more often, but only the cluster status knows of a primary that responds and has no lease.
    point.unavailable ||= cluster.at(time).unavailable ?? point.unavailable;
    return point;
  });
  /** @type {LineOf} */
  const line = (name, figure, tone) => ({ name, tone, values: points.map((point) => point[figure] ?? null) });
  const shaded = points.map((point) => Boolean(point.unavailable));
  return { title: 'Live', times, charts: liveLayout(line).map((chart) => ({ ...chart, shaded, isLive: true })) };
}

/**
 * @param {LineOf} line
 * @returns {import('./chart.js').Chart[]}
 */
function liveLayout(line) {
  const rates = { format: (/** @type {number} */ value) => `${rate(value)}/s`, formatTick: compact, top: 4 };
  const counts = { format: count, formatTick: compact, top: 4 };
  const shares = { format: percent, top: 100 };
  const scope = seesCluster() ? 'all namespaces' : 'all your namespaces';
  const replication = seesCluster() ? [line('Under-replicated', 'underReplicated', 'warning')] : [];
  return [
    { title: 'Throughput', unit: 'operations/s', series: [line('Reads', 'reads'), line('Writes', 'writes')], ...rates },
    { title: 'Requests', unit: `per second, ${scope}`, series: [line('Requests', 'requests')], ...rates },
    { title: 'Nodes', unit: 'in the cluster', series: [line('Up', 'up'), line('Down', 'down', 'critical')], ...counts },
    {
      title: 'Latency',
      unit: `mean milliseconds, ${scope}`,
      series: [line('Mean', 'latency')],
      format: millis,
      formatTick: (value) => compact(value / 1000),
      top: 100,
    },
    { title: 'Errors', unit: `per second, ${scope}`, series: [line('Errors', 'errors')], ...rates },
    {
      title: 'Ranges',
      unit: 'percent',
      series: [line('Unavailable', 'unavailable', 'critical'), ...replication],
      ...shares,
    },
    { title: 'Hit rate', unit: 'percent of reads', series: [line('Hit rate', 'hitRate')], ...shares },
    { title: 'Items', unit: 'without replicas', series: [line('Items', 'items')], ...counts },
    { title: 'Evictions', unit: 'items/s', series: [line('Evicted', 'evicted'), line('Expired', 'expired')], ...rates },
  ];
}
