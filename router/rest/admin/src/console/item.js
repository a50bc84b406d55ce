// The panel of one item. Reading the item for it does not count as an access.

import { call, callText, fitsPath, may, Refusal, session, told } from './api.js';
import { button, foreign, h, labelled, marked, show } from './dom.js';
import { editItem, lifetimes, secondsOf } from './edit.js';
import { inside, kindOf, members, pretty } from './json.js';
import { ask, attempt, copy, say } from './parts.js';
import { go, link, place } from './route.js';
import { ago, bytes, count, duration, moment, quoted } from './text.js';
import { bytesOf, valuePanel } from './value.js';
import { emptyState, iconButton, menu, typeBadge } from './widgets.js';

/**
 * @typedef {object} Item
 * @property {string} key
 * @property {string} value The JSON text.
 * @property {string} metadata The same.
 * @property {{data_type: string, ttl: number | null, created_at: string, accessed_at: string, access_count: number,
 *   size: number, version: string, strategy: string, backend: string, structure?: string,
 *   field_ttls_ms?: Record<string, number>}} about
 * @property {number} readAt By the clock of `performance`.
 */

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
 * @param {(hasComeOrGone: boolean) => void} onchange Reads the list again.
 */
export async function openItem(panel, key, signal, onchange) {
  const close = () => go('keys', { ...place().parameters, key: '' });
  const head = (/** @type {import('./dom.js').Child} */ type = '') =>
    h('header', {}, h('h2', {}, foreign(key)), type, iconButton('close', 'Close', close, { 'data-key': 'close' }));
  let item;
  let nodes;
  try {
    [item, nodes] = await Promise.all([readItem(key, signal), nodesOfKey(key, signal)]);
  } catch (fault) {
    if (!signal.aborted) show(panel, head(), h('p', { class: 'fault' }, told(fault)));
    return;
  }
  if (signal.aborted) return;
  const again = () => attempt(() => openItem(panel, key, signal, onchange));
  const changed = (hasComeOrGone = false) => {
    onchange(hasComeOrGone);
    return again();
  };
  if (!item) {
    const add = () => attempt(async () => (await editItem(key, null)) && changed(true));
    const advice = emptyState('There is no such item', await whyMissing(key, signal));
    if (signal.aborted) return;
    show(
      panel,
      head(),
      advice,
      h('p', { class: 'actions' }, may('write') && button('Create it', add), button('Refresh', again)),
    );
    return;
  }
  const found = item;
  const edit = () => attempt(async () => (await editItem(key, found)) && changed());
  const remove = () =>
    attempt(async () => {
      if (!(await removeItem(found))) return;
      onchange(true);
      close();
    });
  const retime = () => attempt(async () => (await changeLifetime(found)) && changed());
  const actions = [
    // A structure is edited in its table.
    may('write') && !found.about.structure && button('Edit', edit, { id: 'edit', class: 'main' }),
    may('write') && fitsPath(key) && button('Set TTL', retime),
    button('Refresh', again),
    may('write') && button('Delete', remove, { class: 'danger' }),
    copies(found),
  ];
  show(
    panel,
    head(typeBadge(found.about)),
    h('div', { class: 'actions' }, actions),
    facts(found, nodes),
    h('div', { class: 'value' }),
  );
  // The elements above may have been merged into those that were there.
  panel.querySelector('.value')?.replaceChildren(...valuePanel(found, changed));
  countDown(found, signal);
}

/**
 * Explains why a key is missing.
 * @param {string} key
 * @param {AbortSignal} signal
 */
async function whyMissing(key, signal) {
  const request = { query: { backend: session.backend }, signal };
  const why = fitsPath(key) && (await call('GET', `cache/why/${encodeURIComponent(key)}`, request).catch(() => null));
  return why?.removal ? foreign(why.message) : 'It may have expired, or been deleted or evicted.';
}

let countDownTimer = 0;

/**
 * @param {Item} item
 * @param {AbortSignal} signal
 */
function countDown(item, signal) {
  if (signal.aborted) return;
  clearTimeout(countDownTimer);
  const [shown, seconds] = [document.querySelector('#item .time'), secondsLeft(item)];
  if (!shown) return;
  shown.textContent = seconds === null ? 'no expiry' : seconds > 0 ? duration(seconds) : 'expired';
  if (seconds) countDownTimer = setTimeout(() => countDown(item, signal), 1000);
}

/**
 * @param {Item} item
 * @param {import('./dom.js').Child} nodes
 */
function facts({ about, metadata }, nodes) {
  const tags = members(inside(metadata, 'tags') || '[]').map((tag) => JSON.parse(tag.value));
  const hasMoreThanTags = members(metadata).some((one) => one.name !== '"tags"');
  const fact = (/** @type {string} */ name, /** @type {import('./dom.js').Child} */ value, width = '') =>
    h('div', { class: width }, h('dt', {}, name), h('dd', {}, value));
  return h(
    'dl',
    { class: 'facts' },
    fact('TTL', h('span', { class: 'time', 'data-version': about.version })),
    fact('Size', bytes(about.size)),
    fact('Reads', count(about.access_count)),
    fact('Last read', about.access_count ? ago(about.accessed_at) : 'never'),
    fact('Written', h('time', { title: moment(about.created_at) }, ago(about.created_at))),
    fact('Version', about.version),
    fact('Strategy', about.strategy),
    fact('Backend', about.backend),
    fact('Stored on nodes', nodes),
    tags.length > 0 && fact('Tags', tags.map(tagLink), 'wide'),
    hasMoreThanTags && fact('Metadata', h('pre', {}, marked(pretty(metadata), true)), 'wide'),
  );
}

/**
 * Links to the items with a tag.
 * @param {string} tag
 */
export const tagLink = (tag) => h('a', { class: 'tag', href: link('keys', { by: 'tag', text: tag }) }, foreign(tag));

/**
 * Names the nodes that hold a key. The item is still shown if this fails.
 * @param {string} key
 * @param {AbortSignal} signal
 */
async function nodesOfKey(key, signal) {
  const found =
    fitsPath(key) && (await call('GET', `cache/locate/${encodeURIComponent(key)}`, { signal }).catch(() => null));
  if (!found || found.primary === null) return '–';
  return h('span', { title: `Range ${found.range}` }, [`${found.primary} (primary)`, ...found.copies].join(', '));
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
  return menu(
    'Copy or download',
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
    body: [h('pre', { class: 'text' }, foreign(key))],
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
    title: 'Set a new TTL',
    body: [labelled('TTL, counted from now', field.select), field.seconds],
    action: 'Save',
    work: async () => {
      const body = JSON.stringify({ ttl: secondsOf(field), backend: session.backend || null });
      const headers = { 'If-Match': `"${item.about.version}"` };
      const { found } = await call('POST', `cache/touch/${encodeURIComponent(item.key)}`, { body, headers });
      say(found ? 'TTL saved' : 'The item no longer exists', !found);
    },
  });
}
