// Draws the ring. Each sector stands for the ranges that are on the same nodes: the wide band is their primary, the bands inside it are
// their replicas, and a mark outside shows that they are unavailable, under-replicated or moving.

import { h, svg } from './dom.js';
import { count, many } from './text.js';
import { numeric, table } from './widgets.js';

/**
 * @typedef {object} RangeGroup
 * @property {number | null} primary
 * @property {number[]} copies
 * @property {number | null} pending
 * @property {number[]} planned
 * @property {boolean} is_serving
 * @property {boolean} is_under_replicated
 * @property {number} ranges
 */

/** Radii and widths, in the units of a picture that is 320 wide. */
const RING = { mark: 152, markWidth: 6, primary: 128, primaryWidth: 32, replicas: 110, replicasWidth: 42, gap: 2 };
const REPLICA_WIDTH_MAX = 20;
/** The least share of the ring, and the least width of a band, that have room for a node's id. */
const LABEL_SHARE_MIN = 0.03;
const LABEL_WIDTH_MIN = 14;
const NODE_COLOURS = 8;

/** @type {Record<string, string>} */
const RANGE_STATES = { critical: 'Unavailable', warning: 'Under-replicated', info: 'Moving' };

/** Returns the class that gives a node its colour. */
export const nodeColour = (/** @type {number} */ id) => `node-${(id - 1) % NODE_COLOURS}`;

/** @param {RangeGroup} group */
const isMoving = ({ primary, copies, pending, planned }) =>
  pending !== null || (planned.length > 0 && String(planned) !== String([primary, ...copies]));

/** @param {RangeGroup} group */
function rangeState(group) {
  if (!group.is_serving) return 'critical';
  if (group.is_under_replicated) return 'warning';
  return isMoving(group) ? 'info' : '';
}

/**
 * Returns the point at a share of the way round the ring, clockwise from the top.
 * @param {number} radius
 * @param {number} share
 */
const ringPoint = (radius, share) =>
  [Math.sin(2 * Math.PI * share), -Math.cos(2 * Math.PI * share)].map((part) => (radius * part).toFixed(2));

/**
 * Draws a band from one share of the ring to another, leaving a gap to its neighbours.
 * @param {string} kind
 * @param {number} radius
 * @param {number} width
 * @param {{from: number, to: number}} span
 */
function band(kind, radius, width, { from, to }) {
  const gap = to - from === 1 ? 0 : Math.min(RING.gap / (2 * Math.PI * radius), (to - from) / 3) / 2;
  // Two halves, because a single arc cannot be a whole circle.
  const arcs = [(from + to) / 2, to - gap].map((share) => `A${radius} ${radius} 0 0 1 ${ringPoint(radius, share)}`);
  const d = `M${ringPoint(radius, from + gap)}${arcs.join('')}`;
  return svg('path', { class: kind, d, 'stroke-width': width });
}

/**
 * Joins neighbouring spans that have the same key.
 * @template K
 * @param {Array<{key: K, from: number, to: number}>} spans
 */
function joinSpans(spans) {
  /** @type {typeof spans} */
  const joined = [];
  for (const span of spans) {
    const last = joined[joined.length - 1];
    if (last && last.key === span.key) last.to = span.to;
    else joined.push({ ...span });
  }
  return joined;
}

/**
 * Describes where a group's ranges are.
 * @param {RangeGroup} group
 * @param {(id: number) => boolean} isDown
 */
function describeGroup(group, isDown) {
  const name = (/** @type {number} */ id) => `node ${id}${isDown(id) ? ' (down)' : ''}`;
  const state = rangeState(group);
  const filling = group.pending === null ? [] : [`node ${group.pending} (filling)`];
  const goal = isMoving(group) && group.planned.length > 0 ? `, planned for ${group.planned.join(' and ')}` : '';
  return {
    primary: group.primary === null ? 'none' : name(group.primary),
    replicas: [...group.copies.map(name), ...filling].join(', ') || 'none',
    state: `${RANGE_STATES[state] || 'Healthy'}${goal}`,
  };
}

/**
 * @param {any} cluster
 * @param {number | null} focus The node whose bands stand out.
 */
export function ringPicture({ placement, nodes, ranges, settings }, focus) {
  /** @type {RangeGroup[]} */
  const groups = placement;
  const isDown = (/** @type {number} */ id) =>
    !nodes.some((/** @type {import('./cluster.js').ClusterNode} */ node) => node.id === id && node.is_alive);
  const kindOfNode = (/** @type {number} */ id) =>
    `${isDown(id) ? 'down' : nodeColour(id)}${focus === null || focus === id ? '' : ' dimmed'}`;
  /** Returns the classes of a group's replica bands, from the outside in. */
  const replicaKinds = (/** @type {RangeGroup} */ { copies, pending, is_under_replicated: isShort }) => {
    const kinds = copies.map(kindOfNode);
    if (pending !== null) kinds.push(`filling ${kindOfNode(pending)}`);
    else if (isShort && !copies.some(isDown)) kinds.push('missing');
    return kinds;
  };
  let done = 0;
  const sectors = groups.map((group) => {
    done += group.ranges;
    return { group, from: (done - group.ranges) / ranges.total, to: done / ranges.total };
  });
  const depth = Math.max(1, ...groups.map((group) => replicaKinds(group).length));
  const step = Math.min(REPLICA_WIDTH_MAX, RING.replicasWidth / depth);
  const primaries = joinSpans(sectors.map((sector) => ({ ...sector, key: sector.group.primary })));
  const marks = joinSpans(sectors.map((sector) => ({ ...sector, key: rangeState(sector.group) })));
  const described = groups.map((group) => describeGroup(group, isDown));
  const picture = svg(
    'svg',
    { viewBox: '-160 -160 320 320', 'aria-hidden': 'true' },
    marks.map((span) => span.key && band(`mark ${span.key}`, RING.mark, RING.markWidth, span)),
    primaries.map((span) =>
      band(`primary ${span.key === null ? 'missing' : kindOfNode(span.key)}`, RING.primary, RING.primaryWidth, span),
    ),
    sectors.map((sector) =>
      replicaKinds(sector.group).map((kind, at) =>
        band(`replica ${kind}`, RING.replicas - (at + 0.5) * step, step - RING.gap, sector),
      ),
    ),
    primaries.map(({ key, from, to }) => {
      const [x, y] = ringPoint(RING.primary, (from + to) / 2);
      const hasRoom = key !== null && to - from >= LABEL_SHARE_MIN;
      return hasRoom && [svg('circle', { cx: x, cy: y, r: 10.5 }), svg('text', { class: 'label', x, y }, key)];
    }),
    sectors.map(({ group, from, to }) =>
      group.copies.map((id, at) => {
        const [x, y] = ringPoint(RING.replicas - (at + 0.5) * step, (from + to) / 2);
        const hasRoom = to - from >= LABEL_SHARE_MIN && step >= LABEL_WIDTH_MIN && !isDown(id);
        return hasRoom && svg('text', { class: 'replica-label', x, y }, id);
      }),
    ),
    svg('text', { class: 'total', y: -12 }, count(ranges.total)),
    svg('text', { y: 12 }, ranges.total === 1 ? 'range' : 'ranges'),
    svg('text', { y: 29 }, `× ${many(settings.replication_factor, 'replica')}`),
    sectors.map((sector, at) => {
      const { primary, replicas, state } = described[at];
      const lines = [many(sector.group.ranges, 'range'), `Primary: ${primary}`, `Replicas: ${replicas}`, state];
      const [inner, outer] = [RING.replicas - depth * step, RING.primary + RING.primaryWidth / 2];
      const target = band('sector', (inner + outer) / 2, outer - inner, sector);
      target.append(svg('title', {}, lines.join('\n')));
      return target;
    }),
  );
  const rows = described.map(({ primary, replicas, state }, at) => [
    count(groups[at].ranges),
    primary,
    replicas,
    state,
  ]);
  return h(
    'figure',
    { class: 'ring' },
    picture,
    ringLegend(groups, Boolean(picture.querySelector('.down')), Boolean(picture.querySelector('.missing'))),
    h(
      'details',
      {},
      h('summary', {}, 'Show as table'),
      h(
        'div',
        { class: 'scrolls', tabindex: 0 },
        table('Placement of the ranges', [numeric('Ranges'), 'Primary', 'Replicas', 'State'], rows),
      ),
    ),
  );
}

/**
 * Explains the marks and patterns that the picture has.
 * @param {RangeGroup[]} groups
 * @param {boolean} hasDownNode
 * @param {boolean} hasGap
 */
function ringLegend(groups, hasDownNode, hasGap) {
  const entry = (/** @type {string} */ kind, /** @type {string} */ text) =>
    h('span', {}, h('i', { class: `swatch ${kind}` }), text);
  const states = Object.entries(RANGE_STATES).map(([state, name]) => {
    const total = groups.reduce((sum, group) => sum + (rangeState(group) === state ? group.ranges : 0), 0);
    return total > 0 && entry(`mark ${state}`, `${count(total)} ${name.toLowerCase()}`);
  });
  const isFilling = groups.some((group) => group.pending !== null);
  return h(
    'figcaption',
    {},
    states,
    hasGap && entry('missing', 'missing replica'),
    hasDownNode && entry('striped critical', 'on a node that is down'),
    isFilling && entry('striped info', 'replica being filled'),
    !states.some(Boolean) && entry('mark good', 'All ranges are in place'),
  );
}
