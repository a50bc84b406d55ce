// Turns the health report, the cluster status and the statistics into alerts, each with a severity and a remedy.

import { h } from './dom.js';
import { icon } from './icons.js';
import { link } from './route.js';
import { count, duration, many, sentence } from './text.js';
import { badge } from './widgets.js';

/**
 * @typedef {object} Alert
 * @property {'critical' | 'warning' | 'info'} severity
 * @property {string} title
 * @property {string} detail
 * @property {[string, string]} [screen] The screen that helps, and the text of the link to it.
 */

const SEVERITIES = ['critical', 'warning', 'info'];
/** Pending writes are reported once the oldest has waited for this long. */
const BEHIND_SECONDS_MAX = 30;
/** @type {[string, string]} */
const CLUSTER_LINK = ['cluster', 'View cluster'];

/** @type {Record<string, string>} The titles of failed health checks. All other checks are named after backends. */
const CHECK_TITLES = {
  serving: 'Total outage',
  view: 'The router cannot reach the cluster',
  leader: 'The cluster has no leader',
  ranges: 'The cluster is still forming',
  links: 'This router cannot reach a node',
  staying: 'This router is shutting down',
};

/** @type {Array<[RegExp, string]>} The titles of the health report's warnings, which are plain text. */
const WARNING_TITLES = [
  [/^authentication is off/, 'Authentication is off'],
  [/^items were lost/, 'Items were lost'],
  [/^the certificate/, 'A TLS certificate needs renewing'],
  [/^overloaded/, 'This router is overloaded'],
  [/^reserved/, 'Reservations are at risk'],
  [/max_items/, 'The item limit is causing evictions'],
  [/open \d+ files/, 'The limit on open files is too low'],
];

const isOutage = (/** @type {{name: string}} */ { name }) => Number(name === 'serving');

/**
 * Returns the alerts, the most severe first.
 * @param {any} health
 * @param {any} cluster Null if it is unavailable, as for `stats`.
 * @param {any} stats
 */
export function findAlerts(health, cluster, stats) {
  /** @type {Alert[]} */
  const alerts = [];
  // An outage is the last check, and its alert comes first.
  for (const { name, ok, detail } of [...health.checks].sort((one, other) => isOutage(other) - isOutage(one))) {
    const title = CHECK_TITLES[name] || `The backend ${name} is failing`;
    if (!ok) alerts.push({ severity: name === 'staying' ? 'warning' : 'critical', title, detail: sentence(detail) });
  }
  if (cluster) alerts.push(...clusterAlerts(cluster));
  const { unwritten_items: waiting = 0, unwritten_seconds: oldest = 0 } = stats?.raw_stats || {};
  if (waiting > 0 && oldest > BEHIND_SECONDS_MAX) {
    alerts.push({
      severity: 'warning',
      title: 'Write-behind is lagging',
      detail: `The oldest of ${many(waiting, 'pending write')} has waited for ${duration(oldest)}. The backend may be slow or down.`,
      screen: cluster ? ['behind', 'View write-behind'] : undefined,
    });
  }
  for (const warning of health.warnings || []) {
    const isNodeDown = /^node \d+ does not/.test(warning);
    // The cluster status has more to say about these.
    if (isNodeDown && cluster) continue;
    const title = isNodeDown ? 'A node is down' : WARNING_TITLES.find(([pattern]) => pattern.test(warning))?.[1];
    const severity = warning.startsWith('items were lost') ? 'critical' : 'warning';
    alerts.push({ severity, title: title || 'The router reports a problem', detail: sentence(warning) });
  }
  for (const { node, text } of health.node_warnings || []) {
    const title = `Node ${node} ${text.startsWith('overloaded') ? 'is overloaded' : 'reports a problem'}`;
    alerts.push({ severity: 'warning', title, detail: sentence(text) });
  }
  for (const note of health.notes || []) {
    const title = note.includes('hit ratio') ? 'The hit rate has dropped' : 'Note';
    alerts.push({ severity: 'info', title, detail: sentence(note), screen: ['usage', 'View misses'] });
  }
  return alerts.sort((one, other) => SEVERITIES.indexOf(one.severity) - SEVERITIES.indexOf(other.severity));
}

/**
 * @param {any} cluster
 * @returns {Alert[]}
 */
function clusterAlerts({ ranges, nodes, settings, transfers, plan, maintenance, ...optional }) {
  const { refused_nodes: refused = [], unreachable_from_router: cutOff = [], starting = [], awaited = [] } = optional;
  const share = (/** @type {number} */ part) => `${count(part)} of ${many(ranges.total, 'range')}`;
  const remaining = transfers.eta_seconds ? `, which will take about ${duration(transfers.eta_seconds)}` : '';
  /** @type {Array<Alert | false>} */
  const alerts = [
    ranges.unavailable > 0 && {
      severity: 'critical',
      title: 'Some keys are unavailable',
      detail: `No primary is serving ${share(ranges.unavailable)}. Requests for their keys wait or fail with 503.`,
    },
    ...nodes.map(
      (/** @type {import('./cluster.js').ClusterNode} */ node) =>
        !node.is_alive &&
        !cutOff.includes(node.id) &&
        !starting.includes(node.id) && {
          // It matters less once the other nodes have replaced its replicas.
          severity: ranges.under_replicated > 0 ? 'critical' : 'warning',
          title: `Node ${node.id} is down`,
          detail: `It does not respond at ${node.addresses.rpc}. Restart it, or remove it if it will never return.`,
        },
    ),
    ...awaited.map((/** @type {number} */ id) => ({
      severity: 'warning',
      title: `Node ${id} may have saved its ranges`,
      detail: 'After a clean stop, its ranges wait up to an hour for it. Removing the node ends the wait.',
    })),
    ...starting.map((/** @type {number} */ id) => ({
      severity: 'warning',
      title: `Node ${id} is running, but not serving requests`,
      detail:
        'It may be starting, waiting for another node, or quarantined for a disk fault. If that lasts, run ringhold doctor.',
    })),
    ...cutOff.map((/** @type {number} */ id) => ({
      severity: 'critical',
      title: `Node ${id} is unreachable from this router`,
      detail: 'Other nodes reach it. Check the network and DNS between the two.',
    })),
    ranges.under_replicated > 0 && {
      severity: 'warning',
      title: 'Ranges are under-replicated',
      detail: `A replica is missing for ${share(ranges.under_replicated)}. ${
        ranges.pending > 0 ? 'New replicas are being filled.' : 'Another node failure could lose items.'
      }`,
    },
    ...refused.map((/** @type {{address: string}} */ { address }) => ({
      severity: 'critical',
      title: 'A node runs an outdated release',
      detail: `The node at ${address} is below the cluster's feature level. Start it with the newer release.`,
    })),
    maintenance?.enabled && {
      severity: 'warning',
      title: 'Maintenance mode is on',
      detail: `For another ${duration(maintenance.seconds_left)}, the replicas of nodes that are down are not rebuilt.`,
    },
    settings.moves_paused && {
      severity: plan.is_reached ? 'info' : 'warning',
      title: 'Rebalancing is paused',
      detail: 'Ranges do not move to their planned nodes until you resume it.',
    },
    !settings.moves_paused &&
      transfers.running.length > 0 && {
        severity: 'info',
        title: 'The cluster is rebalancing',
        detail: `It has ${many(transfers.ranges_left, 'replica')} left to fill${remaining}.`,
      },
  ];
  return alerts.flatMap((alert) => (alert ? [{ ...alert, screen: CLUSTER_LINK }] : []));
}

/** @param {Alert[]} alerts */
export function alertList(alerts) {
  const row = (/** @type {Alert} */ { severity, title, detail, screen }) =>
    h(
      'li',
      { class: severity },
      icon(severity),
      h('div', {}, h('strong', {}, title), ' ', badge(severity, severity), h('p', {}, detail)),
      screen && h('a', { class: 'button', href: link(screen[0]) }, screen[1]),
    );
  const calm = h('li', { class: 'good' }, icon('good'), h('div', {}, h('strong', {}, 'No alerts')));
  return h('ul', { class: 'alerts' }, alerts.length ? alerts.map(row) : calm);
}
