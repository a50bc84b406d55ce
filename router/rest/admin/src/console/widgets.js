// The building blocks that all screens share: cards, tables, badges, bars and menus.

import { h, svg } from './dom.js';
import { icon } from './icons.js';

/** @typedef {import('./dom.js').Child} Child */
/** @typedef {'good' | 'warning' | 'critical' | 'info' | 'neutral'} Tone */
/** @typedef {string | {name: string, class: string}} Column */

/**
 * Makes a box with a heading.
 * @param {string | {title: string, about?: Child, tools?: Child, id?: string}} head
 * @param {Child[]} body
 */
export function card(head, ...body) {
  const { title, about = '', tools = '', id = '' } = typeof head === 'string' ? { title: head } : head;
  return h(
    'section',
    { class: 'card', id: id || false },
    h(
      'header',
      {},
      h('div', {}, h('h2', {}, title), about && h('p', {}, about)),
      tools && h('div', { class: 'actions' }, tools),
    ),
    body,
  );
}

/**
 * Stands in for a list or chart that has no content.
 * @param {string} title
 * @param {Child} [advice]
 */
export const emptyState = (title, advice = '') =>
  h('div', { class: 'empty' }, h('strong', {}, title), advice && h('p', {}, advice));

/**
 * Makes a row of headline figures.
 * @param {Array<{name: string, value: string, about?: Child, tone?: Tone | false}>} figures
 */
export const headline = (figures) =>
  h(
    'dl',
    { class: 'headline' },
    figures.map(({ name, value, about, tone }) =>
      h('div', {}, h('dt', {}, name), h('dd', {}, h('strong', { class: tone }, value), h('small', {}, about))),
    ),
  );

/**
 * @param {Child} text
 * @param {Tone} [tone]
 */
export const badge = (text, tone = 'neutral') => h('span', { class: `badge ${tone}` }, text);

/**
 * Makes a word with a coloured dot before it.
 * @param {string} text
 * @param {Tone} tone
 */
export const statusDot = (text, tone) => h('span', { class: `status ${tone}` }, text);

/** @type {Record<string, string>} The labels that differ from the API's names. */
const TYPE_LABELS = { dictionary: 'object', list: 'array', json: 'JSON', sorted_set: 'sorted set' };

/**
 * Returns the label of a JSON type.
 * @param {string} type
 */
export const typeLabel = (type) => TYPE_LABELS[type] || type;

/**
 * Shows an item's type. A Redis list is a "list", and a JSON array an "array", although both have the `data_type` "list".
 * @param {{data_type: string, structure?: string}} item
 */
export const typeBadge = ({ data_type: type, structure }) =>
  h(
    'span',
    { class: `badge type ${structure ? `structure-${structure}` : `value-${type}`}` },
    structure ? structure.replace('_', ' ') : typeLabel(type),
  );

/**
 * Makes a bar. It repeats a figure beside it, so screen readers skip it. Its width is an attribute, because the page's policy forbids
 * inline styles.
 * @param {number} value
 * @param {number} max
 * @param {string} [tone]
 */
export function bar(value, max, tone = '') {
  const width = value > 0 && max > 0 ? Math.min(100, Math.max(1.5, (100 * value) / max)) : 0;
  return svg(
    'svg',
    { class: `bar ${tone}`, 'aria-hidden': 'true' },
    svg('rect', { width: `${width.toFixed(1)}%`, height: '100%', rx: 3 }),
  );
}

/**
 * Shows a figure with a bar beside it.
 * @param {Child} text
 * @param {number} value
 * @param {number} max
 * @param {string} [tone]
 */
export const gauge = (text, value, max, tone) =>
  h('div', { class: 'gauge' }, h('span', {}, text), bar(value, max, tone));

/**
 * Returns the colour of a bar that shows how much of a limit is used. A full cache is normal, so it is never red.
 * @param {number} value
 * @param {number} limit 0 means no limit.
 */
export const fullness = (value, limit) => (limit > 0 && value >= 0.9 * limit ? 'warning' : '');

/** A column of right-aligned figures. */
export const numeric = (/** @type {string} */ name) => ({ name, class: 'numeric' });

/** A column of gauges. */
export const gauges = (/** @type {string} */ name) => ({ name, class: 'gauges' });

/** A narrow column of controls, whose heading is only for screen readers. */
export const controls = (name = 'Actions') => ({ name, class: 'controls' });

/**
 * Makes a table. With the class `stacks`, each row becomes a block on narrow screens.
 * @param {string} about The caption, for screen readers.
 * @param {Column[]} columns
 * @param {Child[][]} rows
 * @param {Record<string, unknown>} [properties]
 * @param {(row: number) => Record<string, unknown>} [rowProperties]
 */
export function table(about, columns, rows, properties = {}, rowProperties = () => ({})) {
  const all = columns.map((column) => (typeof column === 'string' ? { name: column, class: null } : column));
  const heading = (/** @type {typeof all[0]} */ column) =>
    h('th', { scope: 'col', class: column.class }, h('span', {}, column.name));
  const cell = (/** @type {Child} */ child, /** @type {number} */ at) =>
    h('td', { 'data-name': all[at].name, class: all[at].class }, child);
  return h(
    'table',
    properties,
    h('caption', {}, about),
    h('thead', {}, h('tr', {}, all.map(heading))),
    h(
      'tbody',
      {},
      rows.map((row, at) => h('tr', rowProperties(at), row.map(cell))),
    ),
  );
}

/**
 * Makes a button that shows only an icon.
 * @param {import('./icons.js').IconName} name
 * @param {string} label
 * @param {() => unknown} onclick
 * @param {Record<string, unknown>} [properties]
 */
export const iconButton = (name, label, onclick, properties = {}) =>
  h(
    'button',
    { type: 'button', class: 'plain', 'aria-label': label, title: label, onclick, ...properties },
    icon(name),
  );

/**
 * Makes a menu of buttons behind one icon.
 * @param {string} label
 * @param {Child[]} buttons
 */
export const menu = (label, ...buttons) =>
  h(
    'details',
    { class: 'menu' },
    h('summary', { 'aria-label': label, title: label }, icon('more')),
    h('div', {}, buttons),
  );

/**
 * Closes open menus after a click or the Escape key, except the one that is being toggled. Returns whether any was open.
 * @param {Event} event
 */
export function closeMenus(event) {
  const target = event.target instanceof Element ? event.target : null;
  const toggled = event.type === 'click' && target?.closest('summary')?.parentElement;
  const menus = [...document.querySelectorAll('details.menu[open]')].filter((one) => one !== toggled);
  for (const one of menus) {
    if (one.contains(target)) one.querySelector('summary')?.focus();
    one.removeAttribute('open');
  }
  return menus.length > 0;
}
