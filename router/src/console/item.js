// One item: read without being used, and shown exactly as it is stored.

import { call, callText, fitsPath, may, Refusal, session } from './api.js';
import { button, choice, foreign, h, labelled, marked, show } from './dom.js';
import { editItem, lifetimes, secondsOf } from './edit.js';
import { inside, kindOf, members, pretty } from './json.js';
import { ask, attempt, copy, say } from './parts.js';
import { go, link } from './route.js';
import { ago, bytes, count, duration, many, moment, quoted } from './text.js';

/**
 * @typedef {object} Item
 * @property {string} key
 * @property {string} value The JSON text.
 * @property {string} metadata The same.
 * @property {{data_type: string, ttl: number | null, created_at: string, accessed_at: string, access_count: number,
 *   size: number, version: string, strategy: string, backend: string, structure?: string}} about
 * @property {number} readAt By the clock of `performance`.
 */

/** So much of a value is shown at first. */
const SHOWN_MAX = 64 * 1024;
/** Rows of a table of members or bytes. */
const ROWS_MAX = 1000;

/**
 * Looks at an item, which does not count as a use.
 * @param {string} key
 * @param {AbortSignal} [signal]
 * @returns {Promise<Item | null>}
 */
export async function readItem(key, signal) {
  const query = { peek: true, backend: session.backend };
  // Not by its path: browsers change some keys there, and paths are logged.
  const text = await callText('POST', 'cache/get-batch', { query, body: JSON.stringify([key]), signal });
  const result = inside(text, 'results', 0) || '{}';
  const fault = inside(result, 'error');
  if (fault) {
    const { detail } = JSON.parse(fault);
    throw new Refusal(Array.isArray(detail) ? detail.map((one) => one.msg).join('; ') : String(detail), 422);
  }
  const item = inside(result, 'result', 'cache_item');
  if (!item) return null;
  const metadata = inside(item, 'metadata') || 'null';
  return { key, value: inside(item, 'value') || 'null', metadata, about: JSON.parse(item), readAt: performance.now() };
}

/**
 * Seconds that an item has left; none: it stays for ever.
 * @param {Item} item
 */
export const secondsLeft = ({ about, readAt }) =>
  about.ttl === null ? null : Math.max(0, about.ttl - (performance.now() - readAt) / 1000);

/**
 * Shows an item beside the list.
 * @param {HTMLElement} panel
 * @param {string} key
 * @param {AbortSignal} signal
 * @param {() => void} onchange The list has to be read again.
 */
export async function openItem(panel, key, signal, onchange) {
  const close = () => {
    const { key: _, ...parameters } = Object.fromEntries(new URLSearchParams(location.hash.split('?')[1]));
    go('keys', parameters);
  };
  const head = (/** @type {import('./dom.js').Child[]} */ ...actions) =>
    h(
      'header',
      {},
      h('h2', {}, foreign(key)),
      h('div', { class: 'actions' }, actions, button('Close', close, { 'data-key': 'close' })),
    );
  let item;
  try {
    item = await readItem(key, signal);
  } catch (fault) {
    if (signal.aborted) return;
    show(panel, head(), h('p', { class: 'fault' }, fault instanceof Error ? fault.message : ''));
    return;
  }
  const again = () => attempt(() => openItem(panel, key, signal, onchange));
  const changed = () => {
    onchange();
    return again();
  };
  if (!item) {
    const add = () => attempt(async () => (await editItem(key, null)) && changed());
    show(
      panel,
      head(may('write') && button('New item', add)),
      h('p', {}, 'There is no such item. It may have expired.'),
    );
    return;
  }
  const found = item;
  const edit = () => attempt(async () => (await editItem(key, found)) && changed());
  const remove = () =>
    attempt(async () => {
      if (!(await removeItem(found))) return;
      onchange();
      close();
    });
  const retime = () => attempt(async () => (await changeLifetime(found)) && changed());
  const left = h('dd', { id: 'left' });
  const value = h('div', { class: 'value' });
  const writes = may('write') && [
    // Only their own protocol changes members.
    found.about.structure ? '' : button('Edit', edit, { id: 'edit', class: 'main' }),
    button('Delete', remove, { class: 'danger' }),
  ];
  show(
    panel,
    head(writes, button('Refresh', again)),
    facts(found, left, may('write') && fitsPath(key) && retime),
    value,
    copies(found),
  );
  // What was made above may have been merged into what was there.
  const box = panel.querySelector('.value');
  if (box) showValue(box, found, views(found)[0], false);
  countDown(panel, found, signal);
}

/**
 * @param {HTMLElement} panel
 * @param {Item} item
 * @param {AbortSignal} signal
 */
function countDown(panel, item, signal) {
  const place = panel.querySelector('#left .time');
  const seconds = secondsLeft(item);
  if (!place || signal.aborted || !place.isConnected || place.getAttribute('data-version') !== item.about.version)
    return;
  place.textContent = seconds === null ? 'for ever' : seconds > 0 ? duration(seconds) : 'over';
  if (seconds) setTimeout(() => countDown(panel, item, signal), 1000);
}

/**
 * @param {Item} item
 * @param {HTMLElement} left
 * @param {false | (() => unknown)} retime
 */
function facts({ key, about, metadata }, left, retime) {
  left.append(h('span', { class: 'time', 'data-version': about.version }), ' ', retime ? button('Change', retime) : '');
  const tags = members(inside(metadata, 'tags') || '[]').map((tag) => JSON.parse(tag.value));
  const others = members(metadata).some((one) => one.name !== '"tags"');
  /** @type {HTMLElement} */
  const places = h(
    'dd',
    {},
    button('Show', () => attempt(async () => show(places, await whereItIs(key)))),
  );
  /** @type {Array<[string, import('./dom.js').Child]>} */
  const rows = [
    ['Type', about.structure ? `${about.structure.replace('_', ' ')} of a Redis client` : about.data_type],
    ['Size', bytes(about.size)],
    ['Used', about.access_count ? `${many(about.access_count, 'time')}, last ${ago(about.accessed_at)}` : 'never read'],
    ['Written', moment(about.created_at)],
    ['Version', about.version],
    ['Kept by', `${about.strategy} in ${about.backend}`],
    [
      'Tags',
      tags.length
        ? tags.map((tag) => h('a', { class: 'tag', href: link('keys', { by: 'tag', text: tag }) }, foreign(tag)))
        : 'none',
    ],
  ];
  return h(
    'dl',
    { class: 'facts' },
    h('div', {}, h('dt', {}, 'Time left'), left),
    rows.map(([name, text]) => h('div', {}, h('dt', {}, name), h('dd', {}, text))),
    fitsPath(key) && h('div', { 'data-key': about.version }, h('dt', {}, 'Nodes'), places),
    others &&
      h('div', { class: 'wide' }, h('dt', {}, 'Metadata'), h('dd', {}, h('pre', {}, marked(pretty(metadata), true)))),
  );
}

/** @param {string} key */
async function whereItIs(key) {
  const { primary, copies: others, range } = await call('GET', `cache/locate/${encodeURIComponent(key)}`);
  const copiesText = others.length ? `, copies on ${others.join(', ')}` : ', no copy';
  return primary === null ? 'No node serves it now' : `${primary} (writes)${copiesText}; range ${range}`;
}

/**
 * The ways in which a value can be shown, the plainest first.
 * @param {Item} item
 */
function views({ value, about }) {
  if (about.data_type === 'binary') return ['Bytes', 'JSON'];
  const kind = kindOf(value);
  if (kind === 'string') return ['Text', 'JSON', 'Bytes'];
  return kind === 'dictionary' || kind === 'list' ? ['JSON', 'Members'] : ['JSON'];
}

/**
 * @param {Element} box
 * @param {Item} item
 * @param {string} view
 * @param {boolean} isWhole
 */
function showValue(box, item, view, isWhole) {
  const { value } = item;
  const change = (/** @type {Event} */ event) =>
    event.target instanceof HTMLSelectElement && showValue(box, item, event.target.value, isWhole);
  const names = views(item);
  const select = choice(
    names.map((name) => [name, name]),
    view,
    { onchange: change, 'aria-label': 'Show the value as' },
  );
  const isCut = !isWhole && value.length > SHOWN_MAX;
  const rest =
    isCut &&
    h(
      'p',
      {},
      `Only the first ${bytes(SHOWN_MAX)} are shown. `,
      button('Show all', () => showValue(box, item, view, true)),
    );
  show(box, h('h3', {}, 'Value ', names.length > 1 && select), viewed(item, view, isCut), rest);
}

/**
 * @param {Item} item
 * @param {string} view
 * @param {boolean} isCut
 */
function viewed({ value, about }, view, isCut) {
  if (view === 'Members') {
    const rows = members(value, ROWS_MAX).map(({ name, value: one }, at) =>
      h(
        'tr',
        {},
        h('th', { scope: 'row' }, name === null ? count(at) : foreign(JSON.parse(name))),
        h('td', {}, marked(one.slice(0, 1000), false)),
      ),
    );
    return h('table', { class: 'members' }, h('caption', {}, 'Members of the value'), h('tbody', {}, rows));
  }
  if (view === 'Bytes') return h('pre', { class: 'bytes', tabindex: 0 }, dump(bytesOf(value, about.data_type)));
  const text = view === 'Text' ? JSON.parse(value) : pretty(value);
  const shown = isCut ? text.slice(0, SHOWN_MAX) : text;
  return h('pre', { class: 'text', tabindex: 0 }, view === 'Text' ? marked(shown, true) : coloured(shown));
}

/**
 * @param {string} value
 * @param {string} type
 */
function bytesOf(value, type) {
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

/** @param {Item} item */
function copies({ key, value, about }) {
  const text = kindOf(value) === 'string' && about.data_type !== 'binary' ? () => JSON.parse(value) : () => value;
  const url = new URL(`api/cache/get/${encodeURIComponent(key)}`, document.baseURI);
  if (session.backend) url.searchParams.set('backend', session.backend);
  const headers = [
    session.credential && `-H "X-API-Key: $RINGHOLD_KEY"`,
    session.namespace !== 'default' && `-H ${quoted(`X-Cache-Namespace: ${session.namespace}`)}`,
  ];
  const curl = ['curl -s', ...headers, quoted(String(url))].filter(Boolean).join(' ');
  const save = () => {
    const isBinary = about.data_type === 'binary';
    const file = URL.createObjectURL(new Blob([isBinary ? bytesOf(value, 'binary') : text()]));
    h('a', {
      href: file,
      download: `${key.replace(/[^\w.-]+/g, '_').slice(0, 80)}${isBinary ? '.bin' : '.txt'}`,
    }).click();
    setTimeout(() => URL.revokeObjectURL(file), 10000);
  };
  return h(
    'p',
    { class: 'actions' },
    button('Copy key', () => copy(key, 'Key')),
    button('Copy value', () => copy(text(), 'Value')),
    button('Copy as curl', () => copy(curl, 'Command')),
    button('Download', save),
  );
}

/** @param {Item} item */
const removeItem = ({ key, about }) =>
  ask({
    title: 'Delete this item?',
    body: [h('p', {}, foreign(key))],
    action: 'Delete',
    isDanger: true,
    work: async () => {
      const query = { backend: session.backend };
      const headers = { 'If-Match': `"${about.version}"` };
      if (fitsPath(key)) await call('DELETE', `cache/delete/${encodeURIComponent(key)}`, { query, headers });
      else await call('POST', 'cache/delete-batch', { query, body: JSON.stringify([key]) });
      say('Deleted');
    },
  });

/** @param {Item} item */
function changeLifetime(item) {
  const field = lifetimes(item.about.ttl === null ? 'ever' : 'default', false);
  return ask({
    title: 'How long is it to live from now on?',
    body: [labelled('Time to live', field.select), field.seconds],
    action: 'Change',
    work: async () => {
      const body = JSON.stringify({ ttl: secondsOf(field), backend: session.backend || null });
      const headers = { 'If-Match': `"${item.about.version}"` };
      const { found } = await call('POST', `cache/touch/${encodeURIComponent(item.key)}`, { body, headers });
      say(found ? 'Its time was changed' : 'There is no such item any more', !found);
    },
  });
}
