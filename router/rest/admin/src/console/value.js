// Shows an item's value, exactly as it is stored: as text, JSON, bytes or a table of members.

import { button, h, marked, show } from './dom.js';
import { jsonFault, kindOf, pretty } from './json.js';
import { membersTable } from './members.js';
import { bytes, many } from './text.js';

/** @typedef {import('./item.js').Item} Item */

/** At first, only so many characters of a value are shown. */
const SHOWN_MAX = 64 * 1024;
/** The most lines of a hex dump. */
const ROWS_MAX = 1000;

/**
 * Returns the views that a value has, the default first.
 * @param {Item} item
 */
function viewsOf({ value, about }) {
  if (about.structure) return ['Table', 'JSON'];
  if (about.data_type === 'binary') return ['Hex', 'JSON'];
  if (kindOf(value) !== 'string') return ['JSON'];
  // Redis clients store JSON as a string.
  const holdsJson = /^"[[{]/.test(value) && !jsonFault(JSON.parse(value));
  return [...(holdsJson ? ['Formatted'] : []), 'Text', 'JSON', 'Hex'];
}

/**
 * Makes the part of the item panel that shows the value.
 * @param {Item} item
 * @param {() => Promise<unknown>} onchange Reads the item again.
 */
export function valuePanel(item, onchange) {
  const [head, body, views] = [h('header'), h('div'), viewsOf(item)];
  const draw = (/** @type {string} */ view, isWhole = false) => {
    const buttons = views.map((name) => button(name, () => draw(name), { 'aria-pressed': String(name === view) }));
    const switcher = h('div', { class: 'segments', role: 'group', 'aria-label': 'Show the value as' }, buttons);
    show(head, h('h3', {}, 'Value'), views.length > 1 && switcher);
    if (view === 'Table') body.replaceChildren(membersTable(item, onchange));
    else body.replaceChildren(...valueText(item, view, isWhole ? null : () => draw(view, true)));
  };
  draw(views[0]);
  return [head, body];
}

/**
 * @param {Item} item
 * @param {string} view
 * @param {(() => void) | null} showAll Null if a long value is to be shown whole.
 */
function valueText({ value, about }, view, showAll) {
  if (view === 'Hex') return [h('pre', { tabindex: 0 }, dump(bytesOf(value, about.data_type)))];
  const text = view === 'Text' ? JSON.parse(value) : pretty(view === 'Formatted' ? JSON.parse(value) : value);
  const shown = showAll ? text.slice(0, SHOWN_MAX) : text;
  const block = h('pre', { class: 'text', tabindex: 0 }, view === 'Text' ? marked(shown, true) : coloured(shown));
  if (!showAll || shown === text) return [block];
  return [
    block,
    h('p', { class: 'actions' }, `Only the first ${bytes(SHOWN_MAX)} are shown.`, button('Show all', showAll)),
  ];
}

/**
 * @param {string} value
 * @param {string} type
 */
export function bytesOf(value, type) {
  const text = JSON.parse(value);
  return type === 'binary' ? Uint8Array.from(atob(text), (sign) => sign.charCodeAt(0)) : new TextEncoder().encode(text);
}

/** @param {Uint8Array} all */
function dump(all) {
  const lines = [];
  for (let at = 0; at < all.length && lines.length < ROWS_MAX; at += 16) {
    const row = [...all.subarray(at, at + 16)];
    const hex = row.map((byte) => byte.toString(16).padStart(2, '0')).join(' ');
    const text = row.map((byte) => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : '.')).join('');
    lines.push(`${at.toString(16).padStart(6, '0')}  ${hex.padEnd(48)} ${text}`);
  }
  const rest = all.length - ROWS_MAX * 16;
  return lines.join('\n') + (rest > 0 ? `\n… ${many(rest, 'more byte')}` : '');
}

const TOKENS = /("[^"\\]*(?:\\.[^"\\]*)*")(?=(:)?)|(-?\d[\d.eE+-]*)|(true|false|null)/g;

/** @param {string} text */
function coloured(text) {
  /** @type {import('./dom.js').Child[]} */
  const parts = [];
  let from = 0;
  for (const found of text.matchAll(TOKENS)) {
    const at = found.index || 0;
    const sort = found[2] ? 'name' : found[1] ? 'string' : found[3] ? 'number' : 'word';
    parts.push(text.slice(from, at), h('span', { class: sort }, marked(found[0], false)));
    from = at + found[0].length;
  }
  parts.push(text.slice(from));
  return parts;
}
