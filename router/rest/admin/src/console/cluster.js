// The Cluster screen: the ring, the nodes, and the data that moves between them.

import { call } from './api.js';
import { changeReplicas, isOperator, nodeMenu, setMaintenance } from './changes.js';
import { button, h, show } from './dom.js';
import { attempt, follow, say } from './parts.js';
import { nodeColour, ringPicture } from './ring.js';
import { bytes, count, duration, many, percent, rate } from './text.js';
import {
  badge,
  card,
  controls,
  emptyState,
  fullness,
  gauge,
  gauges,
  headline,
  numeric,
  statusDot,
  table,
} from './widgets.js';

/**
 * @typedef {object} ClusterNode
 * @property {number} id
 * @property {string} membership
 * @property {boolean} is_alive
 * @property {boolean | null} has_lease
 * @property {boolean} is_stopping
 * @property {boolean} is_leader
 * @property {boolean} is_voter
 * @property {number | null} uptime_seconds
 * @property {string | null} [release]
 * @property {string} zone
 * @property {number} weight
 * @property {number} primary_ranges
 * @property {number} copy_ranges
 * @property {{items: number, memory_usage: number, ops_per_second: number} | null} usage
 * @property {{rpc: string}} addresses
 */

const CLUSTER_SECONDS = 3;

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} _
 * @param {AbortSignal} signal
 */
export async function clusterScreen(main, _, signal) {
  /** @type {any} */
  let cluster;
  let memoryLimit = 0;
  /** @type {number | null} The node under the pointer. */
  let focus = null;
  const setFocus = (/** @type {number | null} */ id) => {
    focus = id;
    draw();
  };
  const draw = () => {
    if (signal.aborted || !cluster) return;
    const ring = ringPicture(cluster, focus);
    show(
      main,
      clusterFigures(cluster),
      h(
        'div',
        { class: 'topology' },
        card({ title: 'Ring', about: 'Primaries outside, their replicas inside', id: 'ring' }, ring),
        h(
          'div',
          { class: 'stack' },
          card(
            { title: 'Nodes', about: 'With replicas and all namespaces. Item and load bars are relative.' },
            nodesTable(cluster, memoryLimit, setFocus),
          ),
          rebalancing(cluster),
        ),
      ),
      cluster.zones?.length > 0 && zoneSurvival(cluster),
      cluster.links?.length > 0 && roundTrips(cluster),
      nodeDetails(cluster),
    );
  };
  show(main, emptyState('Loading …'));
  // The limit of the default namespace is that of the whole node. If it cannot be read, the bars compare the nodes with each other.
  const ofNode = { query: { backend: 'memory' }, headers: { 'X-Cache-Namespace': 'default' }, signal };
  call('GET', 'cache/config', ofNode).then(
    ({ config }) => {
      memoryLimit = config.max_memory;
      draw();
    },
    () => {},
  );
  await follow(CLUSTER_SECONDS, signal, async () => {
    cluster = await call('GET', 'cluster', { signal });
    draw();
  });
}

/** @param {any} cluster */
function clusterFigures({ nodes, ranges, leader, settings }) {
  const up = nodes.filter((/** @type {ClusterNode} */ node) => node.is_alive).length;
  const unserved = ranges.total - ranges.serving;
  return headline([
    {
      name: 'Nodes up',
      value: `${up} of ${nodes.length}`,
      about: leader === null ? 'there is no leader' : `node ${leader} is the leader`,
      tone: (up < nodes.length || leader === null) && 'critical',
    },
    {
      name: 'Ranges available',
      value: percent((100 * ranges.serving) / (ranges.total || 1)),
      about: unserved ? `${count(unserved)} unavailable` : `all ${count(ranges.total)} have a primary`,
      tone: unserved > 0 && 'critical',
    },
    {
      name: 'Fully replicated',
      value: percent((100 * ranges.full) / (ranges.total || 1)),
      about: `${count(ranges.under_replicated)} under-replicated`,
      tone: ranges.under_replicated > 0 && 'warning',
    },
    {
      name: 'Replication factor',
      value: count(settings.replication_factor),
      about: `writes need ${settings.min_in_sync} in sync`,
    },
  ]);
}

/** @param {ClusterNode} node */
function nodeStatus(node) {
  if (!node.is_alive) return statusDot('Down', 'critical');
  if (node.is_stopping) return statusDot('Stopping', 'warning');
  if (node.membership === 'joining') return statusDot('Joining', 'info');
  if (node.has_lease === false) return statusDot('No lease', 'warning');
  return node.membership === 'leaving' ? statusDot('Draining', 'warning') : statusDot('Up', 'good');
}

/**
 * @param {{nodes: ClusterNode[], unreachable_from_router?: number[]}} cluster
 * @param {number} memoryLimit
 * @param {(id: number | null) => void} setFocus
 */
function nodesTable({ nodes, unreachable_from_router: cutOff = [] }, memoryLimit, setFocus) {
  const most = (/** @type {'items' | 'memory_usage' | 'ops_per_second'} */ field) =>
    Math.max(...nodes.map((node) => node.usage?.[field] || 0));
  const rows = nodes.map((node) => {
    const { id, usage } = node;
    const colour = nodeColour(id);
    /** @type {(field: Parameters<typeof most>[0], format: (value: number) => string, limit?: number) => import('./dom.js').Child} */
    const figure = (field, format, limit = 0) => {
      if (!usage) return '–';
      const value = usage[field];
      // Without a limit, a bar compares the node with the others.
      if (!limit) return gauge(format(value), value, most(field), `${colour} relative`);
      const text = [format(value), h('span', { class: 'limit' }, ` of ${format(limit)}`)];
      return gauge(text, value, limit, fullness(value, limit) || colour);
    };
    return [
      [
        h('strong', {}, h('i', { class: `swatch ${node.is_alive ? colour : 'striped critical'}` }), `Node ${id}`),
        h(
          'small',
          {},
          cutOff.includes(id) ? statusDot('Unreachable from here', 'warning') : nodeStatus(node),
          node.is_leader && ' · leader',
        ),
      ],
      [`${count(node.primary_ranges)} primary`, h('small', {}, `${count(node.copy_ranges)} replica`)],
      figure('items', count),
      figure('memory_usage', bytes, memoryLimit),
      figure('ops_per_second', (value) => `${rate(value)} ops/s`),
      nodeMenu(node),
    ];
  });
  const columns = ['Node', 'Ranges', gauges('Items'), gauges('Memory'), gauges('Load'), controls()];
  return table('Nodes', columns, rows, { class: 'nodes stacks' }, (at) => ({
    'data-key': nodes[at].id,
    onpointerenter: () => setFocus(nodes[at].id),
    onpointerleave: () => setFocus(null),
  }));
}

/**
 * @typedef {object} Zone
 * @property {string} zone
 * @property {{lack: string, detail: string}[]} shortfalls
 */

/** @param {{zones: Zone[], nodes: ClusterNode[]}} cluster */
function zoneSurvival({ zones, nodes }) {
  const rows = zones.map(({ zone, shortfalls }) => {
    const members = nodes.filter((node) => node.zone === zone);
    const lacks = shortfalls.map(({ lack }) => lack).join(', ');
    return [
      h('strong', {}, zone || 'No zone'),
      count(members.length),
      count(members.filter((node) => node.is_voter).length),
      [
        lacks
          ? statusDot(`Lacks ${lacks}`, lacks === 'memory' ? 'warning' : 'critical')
          : statusDot('Survives', 'good'),
        shortfalls.map(({ detail }) => h('small', {}, detail)),
      ],
    ];
  });
  const columns = ['Zone', numeric('Nodes'), numeric('Voters'), 'If the zone fails'];
  return card(
    { title: 'Zones', about: 'What would happen if a whole zone failed now', id: 'zones' },
    table('Zones', columns, rows, { class: 'stacks' }),
  );
}

/** @param {{nodes: ClusterNode[], links: Array<{from: number | null, to: number, round_trip_ms: number | null}>}} cluster */
function roundTrips({ nodes, links }) {
  const name = (/** @type {number | null} */ id) => (id === null ? 'this router' : `node ${id}`);
  const rows = nodes.map(({ id }) => {
    const incoming = links.filter(({ to }) => to === id);
    const failing = incoming.filter((link) => link.round_trip_ms === null).map(({ from }) => name(from));
    const times = (/** @type {boolean} */ ofRouter) =>
      incoming
        .filter(({ from }) => (from === null) === ofRouter)
        .flatMap((link) => link.round_trip_ms ?? [])
        .sort((one, other) => one - other);
    const shown = [times(true)[0], times(false)[0], times(false).pop()].map((ms) =>
      ms === undefined ? '–' : `${ms.toFixed(1)} ms`,
    );
    const unreachable = failing.length < incoming.length ? failing.join(', ') : 'everywhere';
    return [h('strong', {}, `Node ${id}`), ...shown, failing.length > 0 ? unreachable : '–'];
  });
  const columns = ['To', numeric('Router'), numeric('Nearest node'), numeric('Furthest node'), 'Unreachable from'];
  return card(
    { title: 'Round trips', about: 'From this router and the other nodes', id: 'round-trips' },
    table('Round trips', columns, rows, { class: 'stacks' }),
  );
}

/** @param {any} cluster */
function nodeDetails({ nodes, settings, maintenance }) {
  // Every cluster has voters. If none is reported, no node could tell the router the roles.
  const otherRole = nodes.some((/** @type {ClusterNode} */ node) => node.is_voter) ? 'learner' : 'unknown';
  const rows = nodes.map((/** @type {ClusterNode} */ node) => [
    h('strong', {}, `Node ${node.id}`),
    h('code', {}, node.addresses.rpc),
    node.zone || '–',
    badge(node.is_leader ? 'leader' : node.is_voter ? 'voter' : otherRole, node.is_leader ? 'info' : 'neutral'),
    node.release || '–',
    count(node.weight),
    node.uptime_seconds === null ? '–' : duration(node.uptime_seconds),
  ]);
  const columns = ['Node', 'Address', 'Zone', 'Raft role', 'Release', numeric('Weight'), numeric('Uptime')];
  const tools = isOperator() && [
    button('Change replicas', () => attempt(() => changeReplicas(settings.replication_factor))),
    button(maintenance.enabled ? 'End maintenance' : 'Start maintenance', () =>
      attempt(() => setMaintenance(!maintenance.enabled)),
    ),
  ];
  const about = maintenance.enabled && [
    badge('maintenance', 'warning'),
    ` It ends by itself in ${duration(maintenance.seconds_left)}.`,
  ];
  return card(
    { title: 'Membership', about, tools, id: 'membership' },
    table('Membership', columns, rows, { class: 'stacks' }),
  );
}

/** @param {any} cluster */
function rebalancing({ transfers, settings, plan, ranges }) {
  const { ranges_left: left, bytes_left: size, eta_seconds: eta, running } = transfers;
  let summary = 'No data is left to copy, but ranges are still being handed over.';
  if (left)
    summary = `${many(left, 'replica')} scheduled to be filled (${bytes(size)})${eta ? `, in about ${duration(eta)}` : ''}.`;
  else if (plan.is_reached && ranges.under_replicated) summary = 'No data is moving yet.';
  else if (plan.is_reached) summary = 'No data is moving.';
  const control = (/** @type {string} */ text, /** @type {string} */ step) =>
    button(text, () => attempt(async () => say((await call('POST', `cluster/${step}`)).message)));
  const receivers = [...new Set(running.map((/** @type {{to: number}} */ one) => one.to))].sort(
    (one, other) => one - other,
  );
  const rows = receivers.map((id) => {
    /** @type {any[]} */
    const fills = running.filter((/** @type {{to: number}} */ one) => one.to === id);
    const sum = (/** @type {string} */ field) => fills.reduce((total, one) => total + one[field], 0);
    const [done, total] = [sum('keys'), Math.max(sum('keys'), sum('keys_total'))];
    return [
      `Node ${id}`,
      count(fills.length),
      gauge(percent((100 * done) / (total || 1)), done, total, nodeColour(id)),
      `${bytes(sum('bytes_per_s'))}/s`,
    ];
  });
  const tools = isOperator() && [
    left > 0 && control('Cancel moves', 'cancel'),
    settings.moves_paused ? control('Resume rebalancing', 'resume') : control('Pause rebalancing', 'pause'),
  ];
  const columns = ['Target node', numeric('Ranges in flight'), gauges('Progress'), numeric('Speed')];
  return card(
    { title: 'Rebalancing', about: [settings.moves_paused && [badge('paused', 'warning'), ' '], summary], tools },
    rows.length > 0 && table('Running transfers', columns, rows, { class: 'stacks' }),
  );
}
