// The operator's actions on the cluster. Every change shows what it would move before it is applied.

import { call, may, session } from './api.js';
import { button, choice, h, labelled } from './dom.js';
import { ask, attempt, say } from './parts.js';
import { bytes, count, duration, many, sentence } from './text.js';
import { menu, numeric, table } from './widgets.js';

/** Whether the caller may change the cluster. */
export const isOperator = () => may('admin') && !session.who?.namespaces;

/** @param {import('./cluster.js').ClusterNode} node */
export function nodeMenu({ id, weight, membership }) {
  const action = (/** @type {string} */ text, /** @type {() => Promise<unknown>} */ work, kind = '') =>
    button(text, () => attempt(work), { class: kind });
  const drain = () =>
    changeCluster({
      title: `Drain node ${id}?`,
      about: 'The node hands its ranges over to the other nodes, and keeps serving until it has done so.',
      action: 'Drain node',
      change: { drain: [id] },
    });
  const remove = () =>
    changeCluster({
      title: `Remove node ${id} permanently?`,
      about: 'Remove only a node that will never return. To retire a running node, drain it.',
      action: 'Remove node',
      change: { remove: [id] },
      typed: String(id),
    });
  return menu(
    `Actions for node ${id}`,
    action('Check if safe to stop', () => checkSafeToStop(id)),
    isOperator() && [
      action('Change weight', () => changeWeight(id, weight)),
      membership === 'leaving' ? action('Cancel drain', () => cancelDrain(id)) : action('Drain node', drain),
      action('Remove node', remove, 'danger'),
    ],
  );
}

/** @param {number} id */
async function checkSafeToStop(id) {
  const { safe, reasons } = await call('GET', `cluster/nodes/${id}/safe-to-stop`);
  const list = reasons.map((/** @type {string} */ reason) => h('li', {}, sentence(reason)));
  await ask({
    title: `Node ${id} is ${safe ? 'safe' : 'not safe'} to stop`,
    body: [safe ? h('p', {}, 'Stopping it now loses no items.') : h('ul', {}, list)],
  });
}

/** @param {number} id */
async function cancelDrain(id) {
  await call('POST', `cluster/nodes/${id}/drain`, { body: '{"cancel":true}' });
  say(`Node ${id} is no longer being drained`);
}

/**
 * Previews a change, and applies it once it is confirmed.
 * @param {{title: string, about?: string, action: string, change: object, typed?: string}} request
 */
async function changeCluster({ title, about, action, change, typed }) {
  const body = JSON.stringify(change);
  const { plan } = await call('POST', 'cluster/plan', { body });
  await ask({
    title,
    body: [about && h('p', {}, about), planPreview(plan)],
    action,
    typed,
    isDanger: typed !== undefined,
    work: async () => say((await call('POST', 'cluster/apply', { body })).message),
  });
}

/** @param {any} plan */
function planPreview({ ranges, keys, bytes: size, seconds_at_least: seconds, dropped, is_paused: isPaused, nodes }) {
  const drops = dropped.map(
    (/** @type {{node: number, ranges: number}} */ one) => `${many(one.ranges, 'range')} of node ${one.node}`,
  );
  const rows = nodes.map((/** @type {any} */ node) => [
    `Node ${node.id}`,
    `${count(node.primary_ranges)} → ${count(node.planned_primary_ranges)}`,
    `${count(node.ranges)} → ${count(node.planned_ranges)}`,
  ]);
  const time = seconds ? `, which takes at least ${duration(seconds)}` : '';
  return [
    h(
      'p',
      {},
      ranges
        ? `${many(ranges, 'replica')} will be filled with about ${many(keys, 'key')} (${bytes(size)})${time}.`
        : 'No data has to be copied.',
    ),
    drops.length > 0 && h('p', {}, `These replicas are dropped without a replacement: ${drops.join(', ')}.`),
    isPaused && h('p', { class: 'fault' }, 'Rebalancing is paused, so nothing is copied until you resume it.'),
    table('Ranges before and after', ['Node', numeric('Primary ranges'), numeric('All ranges')], rows),
  ];
}

/**
 * Asks for a number before a change is previewed. Returns 0 if the dialog is cancelled.
 * @param {string} title
 * @param {string} label
 * @param {HTMLInputElement | HTMLSelectElement} field
 * @param {string} about
 */
async function askNumber(title, label, field, about) {
  const body = [labelled(label, field, about)];
  return (await ask({ title, body, action: 'Preview change', work: async () => {} })) ? Number(field.value) : 0;
}

/**
 * @param {number} id
 * @param {number} current
 */
async function changeWeight(id, current) {
  const field = h('input', { type: 'number', min: 1, max: 10000, value: current, required: true });
  const about = 'The default is 100. A node with 200 holds twice as many ranges.';
  const weight = await askNumber(`Weight of node ${id}`, 'Weight', field, about);
  if (!weight) return;
  const title = `Change the weight of node ${id} to ${weight}?`;
  await changeCluster({ title, action: 'Change weight', change: { weights: { [id]: weight } } });
}

/** @param {number} current */
export async function changeReplicas(current) {
  const field = choice(
    ['1', '2', '3', '4', '5'].map((factor) => [factor, factor]),
    String(current),
  );
  const about = 'The number of nodes that hold each item, including its primary.';
  const factor = await askNumber('Replication factor', 'Replicas', field, about);
  if (!factor) return;
  const title = `Change the replication factor from ${current} to ${factor}?`;
  await changeCluster({ title, action: 'Change replicas', change: { replication_factor: factor } });
}

/** @param {boolean} enabled */
export async function setMaintenance(enabled) {
  const field = h('input', { type: 'number', min: 1, max: 10080, value: 60, required: true });
  const about = enabled
    ? 'Nodes may then stop and return in any order. The replicas of a node that is down are not rebuilt elsewhere.'
    : 'Ranges whose nodes stay down will be rebuilt elsewhere, or reset to empty if they have no other replica.';
  const action = enabled ? 'Start maintenance' : 'End maintenance';
  await ask({
    title: `${action}?`,
    body: [h('p', {}, about), enabled && labelled('Minutes', field, 'The mode ends by itself after this time.')],
    action,
    work: async () => {
      const body = JSON.stringify({ enabled, seconds: 60 * Number(field.value) });
      await call('POST', 'cluster/maintenance', { body });
      say(`Maintenance mode is ${enabled ? 'on' : 'off'}`);
    },
  });
}
