// The Keys screen. A search may scan all keys, so it starts when the form is submitted, not with each letter.

import { call, may, seesSpace, session, told } from './api.js';
import { button, choice, foreign, h, part, show } from './dom.js';
import { editItem } from './edit.js';
import { openItem, tagLink } from './item.js';
import { showLive } from './live.js';
import { ask, attempt, say } from './parts.js';
import { forgetPrefixes, showPrefixes } from './prefixes.js';
import { removeFound } from './remove.js';
import { go, link } from './route.js';
import { hasWildcards, searchKind, wanted } from './search.js';
import { ago, bytes, count, duration, many } from './text.js';
import { card, controls, emptyState, iconButton, numeric, table, typeBadge } from './widgets.js';

/** The most tags in a row of the table. The item's page shows all. */
const ROW_TAGS = 10;

/**
 * @typedef {object} Row
 * @property {string} key
 * @property {string} data_type
 * @property {string} [structure]
 * @property {number} size
 * @property {number | null} ttl
 * @property {number} access_count
 * @property {string} last_accessed
 * @property {string[]} [tags]
 */

const PAGE = 100;
/** Beyond so many keys a page in order costs the nodes too much. */
const IN_ORDER_MAX = 5000;
/** The cursor of a first page, in the address. */
const FIRST = 'first';

/** The page that is shown, and the rows that are ticked. */
const list = {
  /** What was looked for. */
  search: '',
  /** @type {any} */
  page: null,
  /** @type {Set<string>} */
  ticked: new Set(),
};

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} parameters
 * @param {AbortSignal} signal
 */
export async function keysScreen(main, parameters, signal) {
  const { key, ...search } = parameters;
  if (!main.querySelector('.browser')) {
    forgetKeys();
    const refresh = iconButton('refresh', 'Count the keys again', () => {
      forgetKeys();
      window.dispatchEvent(new HashChangeEvent('hashchange'));
    });
    const tree = card({ title: 'Prefixes', tools: refresh, id: 'tree' }, h('nav', { 'aria-label': 'Prefixes' }));
    const found = [h('div', { id: 'finder' }), h('div', { id: 'found' })];
    const keys = h('section', { class: 'card', id: 'list', 'aria-label': 'Keys', onkeydown: moveFocus }, found);
    const item = h('section', { class: 'card', id: 'item', 'aria-label': 'Item' });
    main.replaceChildren(h('div', { class: 'browser' }, seesSpace() && tree, keys, item));
  }
  const [found, panel] = [part('#found'), part('#item')];
  part('.browser').classList.toggle('open', key !== undefined);
  panel.hidden = key === undefined;
  // The buttons of the previous item must not be clicked while the next one loads.
  if (panel.dataset.item !== key) panel.replaceChildren();
  panel.dataset.item = key ?? '';
  show(part('#finder'), searchForm(search), seesSpace() && viewTabs(parameters));
  const showKeys = () => {
    showPrefixes(part('#tree nav'), search, signal);
    if (search.view === 'live') showLive(found, parameters, signal);
    else attempt(() => load(found, parameters, signal));
  };
  const onchange = (/** @type {boolean} */ hasComeOrGone) => {
    list.page = null;
    if (hasComeOrGone) forgetPrefixes();
    if (seesSpace() && !signal.aborted) showKeys();
  };
  // Keys may change while the live view is open.
  if (search.view === 'live') list.page = null;
  if (seesSpace()) showKeys();
  else {
    const patterns = session.who?.key_patterns;
    const reason = patterns ? `grants access only to keys that match ${patterns.join(', ')}` : 'lacks the read scope';
    show(found, emptyState('Enter a whole key to open it', `Your API key ${reason}, so it cannot list keys.`));
  }
  if (key !== undefined) await attempt(() => openItem(panel, key, signal, onchange));
}

/** Drops the page and the counts that were loaded. */
function forgetKeys() {
  list.page = null;
  forgetPrefixes();
}

/** @param {Record<string, string>} search */
function searchForm({ text = '', by = hasWildcards(text) ? 'prefix' : 'auto', view = '' }) {
  const ways = Object.entries({
    auto: 'Automatic',
    prefix: 'Prefix',
    pattern: 'Pattern',
    tag: 'Tag',
    key: 'Exact key',
  });
  const how = choice(seesSpace() ? ways : ways.slice(-1), seesSpace() ? by : 'key', { 'aria-label': 'Search by' });
  const field = h('input', {
    id: 'search',
    type: 'search',
    value: text,
    autocomplete: 'off',
    spellcheck: 'false',
    'aria-label': 'Search text',
    placeholder: seesSpace() ? 'Search keys, such as user: or user:*' : 'Search keys',
  });
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    const form = /** @type {HTMLFormElement} */ (event.currentTarget);
    const [select, input] = [form.querySelector('select'), form.querySelector('input')];
    if (!select || !input) return;
    list.page = null;
    go('keys', select.value === 'key' ? { key: input.value } : { by: select.value, text: input.value, view });
  };
  const add = () => attempt(async () => (await editItem('', null)) && restart({ text, by, view })());
  return h(
    'form',
    { class: 'search', role: 'search', onsubmit },
    h('div', { class: 'joined' }, how, field, h('button', {}, 'Search')),
    may('write') && button('New item', add, { class: 'main' }),
  );
}

/** @param {Record<string, string>} parameters */
function viewTabs(parameters) {
  const tab = (/** @type {string} */ name, /** @type {string} */ view) =>
    h(
      'a',
      { href: link('keys', { ...parameters, view }), 'aria-current': view === (parameters.view || '') && 'true' },
      name,
    );
  return h('nav', { class: 'tabs', 'aria-label': 'Views' }, tab('Browse', ''), tab('Live changes', 'live'));
}

/**
 * Reads a page, unless it is there already.
 * @param {HTMLElement} place
 * @param {Record<string, string>} parameters
 * @param {AbortSignal} signal
 */
async function load(place, parameters, signal) {
  const { key: _, ...search } = parameters;
  const identity = JSON.stringify([search, session.namespace, session.backend, session.credential]);
  if (list.search !== identity || !list.page) {
    place.setAttribute('aria-busy', 'true');
    // The rows of another search must not be ticked or deleted while this one loads.
    if (list.search !== identity) {
      list.ticked.clear();
      show(place, emptyState('Loading …'));
    }
    try {
      const cursor = search.cursor === FIRST ? null : search.cursor;
      const query = { ...wanted(search), backend: session.backend, limit: PAGE, offset: search.offset, cursor };
      // A page of a prefix costs little however many keys match, so it is shown before they are counted.
      const isCountedLater = Boolean(search.text) && searchKind(search) === 'prefix' && !search.cursor;
      const page = await call('GET', 'cache/keys', { query: { ...query, include_total: !isCountedLater }, signal });
      list.page = page;
      list.search = identity;
    } catch (fault) {
      if (!signal.aborted) show(place, emptyState('The keys could not be listed', told(fault)));
      return;
    } finally {
      place.removeAttribute('aria-busy');
    }
  }
  const { page } = list;
  const isLast = page.next_offset === null && (page.keys.length > 0 || page.offset === 0);
  if (!search.cursor && isLast) page.total_keys ??= page.offset + page.keys.length;
  showPage(place, parameters);
  if (page.total_keys !== null || search.cursor) return;
  try {
    const query = { ...wanted(search), backend: session.backend, limit: 1 };
    page.total_keys = (await call('GET', 'cache/keys', { query, signal })).total_keys;
  } catch (fault) {
    if (!signal.aborted) throw fault;
  }
  if (list.page === page && !signal.aborted) showPage(place, parameters);
}

/**
 * @param {HTMLElement} place
 * @param {Record<string, string>} parameters
 */
function showPage(place, parameters) {
  const { keys, total_keys: total, offset } = list.page;
  const { key: opened, ...search } = parameters;
  const again = () => list.page && showPage(place, parameters);
  const rows = keys.map((/** @type {Row} */ row) => [
    may('write') && tickBox(row.key, again),
    h(
      'a',
      { class: 'key', href: link('keys', { ...search, key: row.key }), 'aria-current': opened === row.key && 'true' },
      foreign(row.key),
    ),
    typeBadge(row),
    firstTags(row.tags || []),
    bytes(row.size),
    row.ttl === null ? h('span', { class: 'faint' }, 'none') : duration(row.ttl),
    count(row.access_count),
    row.access_count ? ago(row.last_accessed) : h('span', { class: 'faint' }, 'never'),
  ]);
  const optional = (/** @type {string} */ name) => ({ name, class: 'numeric optional' });
  const columns = [
    controls('Select'),
    'Key',
    'Type',
    { name: 'Tags', class: 'optional' },
    optional('Size'),
    numeric('TTL'),
    optional('Reads'),
    optional('Last read'),
  ];
  const range =
    total === null
      ? many(keys.length, 'key')
      : `${count(offset + 1)}–${count(offset + keys.length)} of ${many(total, 'key')}`;
  show(
    place,
    h(
      'p',
      { class: 'actions summary' },
      h('strong', { role: 'status' }, keys.length ? range : 'No keys found'),
      list.ticked.size > 0 &&
        button(`Delete ${many(list.ticked.size, 'key')}`, () => attempt(() => removeTicked(search)), {
          class: 'danger',
        }),
      search.text &&
        total > 0 &&
        may('write') &&
        button(`Delete all ${count(total)} …`, () => attempt(() => removeFound(search, restart(search))), {
          class: 'danger',
        }),
    ),
    otherReading(search),
    keys.length > 0
      ? table('Keys', columns, rows, { class: 'keys' })
      : total === 0 &&
          !search.text &&
          emptyState('This namespace is empty', 'Items that REST or Redis clients store appear here.'),
    pager(search),
  );
}

/**
 * Says how a text with wildcards was read and links to the other reading, because keys may contain these characters.
 * @param {Record<string, string>} search
 */
function otherReading(search) {
  const { by, text = '' } = search;
  if (by === 'tag' || by === 'pattern' || !hasWildcards(text)) return null;
  const [note, other, offer] =
    searchKind(search) === 'pattern'
      ? ['The text was read as a pattern.', 'prefix', 'Search for it as a literal prefix']
      : ['The text was read as a literal prefix.', 'auto', 'Search for it as a pattern'];
  return h('p', { class: 'actions faint' }, note, h('a', { href: link('keys', { by: other, text }) }, offer));
}

/**
 * Repeats a search from its first page, after keys were created or deleted.
 * @param {Record<string, string>} search
 */
const restart = (search) => () => {
  forgetKeys();
  go('keys', { ...search, offset: '', cursor: '' });
};

/**
 * @param {string} key
 * @param {() => void} again
 */
function tickBox(key, again) {
  const onchange = () => {
    if (!list.ticked.delete(key)) list.ticked.add(key);
    again();
  };
  return h('input', { type: 'checkbox', checked: list.ticked.has(key), onchange, 'aria-label': `Select ${key}` });
}

/** @param {Record<string, string>} search */
function pager(search) {
  const { next_offset: next, next_cursor: cursor, offset } = list.page;
  const turn = (/** @type {string} */ text, /** @type {Record<string, string>} */ to) =>
    h('a', { class: 'button', href: link('keys', { ...search, ...to }) }, text);
  const isFar = next !== null && next > IN_ORDER_MAX;
  const walk = search.by !== 'tag' && turn('Scan all keys, unsorted', { cursor: FIRST, offset: '' });
  return h(
    'nav',
    { class: 'actions', 'aria-label': 'Pages' },
    offset > 0 && turn('Previous', { offset: String(Math.max(0, offset - PAGE) || '') }),
    next !== null && !isFar && turn('Next', { offset: String(next) }),
    cursor && turn('Next', { cursor }),
    isFar && h('span', {}, `Only the first ${count(IN_ORDER_MAX)} keys can be listed in order.`),
    isFar && walk,
  );
}

/**
 * Arrows go from the search into the list, and through it.
 * @param {KeyboardEvent} event
 */
function moveFocus(event) {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const rows = [...document.querySelectorAll('table.keys tbody a:not(.tag)')];
  const at = rows.indexOf(/** @type {Element} */ (event.target));
  const isInside = at >= 0 || event.target === part('#search');
  const next = step && isInside && rows[at + step];
  if (!(next instanceof HTMLElement)) return;
  event.preventDefault();
  next.focus();
}

/** @param {Record<string, string>} search */
async function removeTicked(search) {
  const keys = [...list.ticked];
  const shown = keys.slice(0, 20).map((key) => h('li', {}, foreign(key)));
  const isDone = await ask({
    title: `Delete ${many(keys.length, 'key')}?`,
    body: [h('ul', { class: 'code' }, shown), keys.length > 20 && h('p', {}, `and ${many(keys.length - 20, 'other')}`)],
    action: 'Delete',
    isDanger: true,
    work: async () => {
      const body = JSON.stringify(keys);
      const { deleted_count: done, failed_count: failed } = await call('POST', 'cache/delete-batch', {
        query: { backend: session.backend },
        body,
      });
      if (failed) throw new Error(`${many(failed, 'key')} could not be deleted. Try again`);
      say(`${many(done, 'item')} deleted`);
    },
  });
  if (!isDone) return;
  list.ticked.clear();
  restart(search)();
}

/** @param {string[]} tags */
function firstTags(tags) {
  const links = tags.slice(0, ROW_TAGS).map(tagLink);
  return tags.length > ROW_TAGS ? [...links, `and ${tags.length - ROW_TAGS} more`] : links;
}
