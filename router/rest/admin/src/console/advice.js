// The adviser's part of the Usage screen: its sentences, and the predicted hit rates by size and by policy.

import { lineChart } from './chart.js';
import { h } from './dom.js';
import { bytes, count, percent } from './text.js';
import { badge, card, gauge, gauges, table } from './widgets.js';

/**
 * Sets the parts of a sentence that are in backticks as code.
 * @param {string} text
 */
const withCode = (text) => text.split('`').map((piece, at) => (at % 2 ? h('code', {}, piece) : piece));

/** @param {{text: string, command: string | null}[]} advice */
export function sentences(advice) {
  const each = advice.map(({ text, command }) => [h('p', {}, withCode(text)), command && h('pre', {}, command)]);
  return h('div', { class: 'body' }, each);
}

/** @param {any} response */
export function adviceCards(response) {
  return [
    card(
      { title: 'Advice', about: 'From a simulation of the recent reads in all namespaces' },
      sentences(response.advice),
    ),
    response.sizes.length > 0 && h('div', { class: 'columns' }, sizeChart(response), policyBars(response)),
  ];
}

/** @param {{sizes: any[], binding_limit: string}} response */
function sizeChart({ sizes, binding_limit: limit }) {
  const labels = sizes.map((size) => (limit === 'max_items' ? count(size.max_items) : bytes(size.max_memory)));
  const current = sizes.findIndex((size) => size.factor === 1);
  return lineChart({
    title: 'Hit rate by size',
    unit: `${limit} per node, now ${labels[current]}`,
    steps: { name: limit, labels, current },
    series: [{ name: 'Hit rate', values: sizes.map((size) => size.hit_rate) }],
    format: percent,
    top: 100,
  });
}

/** @param {{policies: any[], policy_in_force: string}} response */
function policyBars({ policies, policy_in_force: inForce }) {
  const rows = policies.map(({ strategy, hit_rate: hitRate }) => [
    [h('code', {}, strategy), ' ', strategy === inForce && badge('active')],
    gauge(percent(hitRate), hitRate, 100),
  ]);
  const title = 'Hit rate by policy';
  return card({ title, about: 'At the current size' }, table(title, ['Policy', gauges('Hit rate')], rows));
}
