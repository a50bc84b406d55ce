// The tree of key prefixes beside the list of keys.
//
// The top level comes from the nodes' memory report. Deeper levels are counted from one page of a cursor scan, which is in hash order and
// therefore a fair sample. Counts that are extrapolated from a sample are marked.

import { call, session, told } from './api.js';
import { foreign, h, show } from './dom.js';
import { link } from './route.js';
import { searchKind, wanted } from './search.js';
import { compact, count, matchedAs } from './text.js';

/** @typedef {{groups: Array<{prefix: string, keys: number}>, total: number, isEstimate: boolean}} PrefixLevel */

const TOP_PREFIXES_MAX = 30;
const CHILD_PREFIXES_MAX = 12;
const PREFIX_DEPTH_MAX = 5;
const SAMPLE_KEYS = 1000;

/** @type {Map<string, PrefixLevel>} The levels that were loaded, by their parent prefix. */
const prefixLevels = new Map();

/** Makes the next `showPrefixes` count again. */
export const forgetPrefixes = () => prefixLevels.clear();

/**
 * @param {AbortSignal} signal
 * @returns {Promise<PrefixLevel>}
 */
async function topLevel(signal) {
  const query = { backend: session.backend, limit: TOP_PREFIXES_MAX };
  const report = await call('GET', 'cache/analytics/memory', { query, signal });
  const groups = report.prefixes
    .filter((/** @type {any} */ one) => one.prefix !== null)
    .map((/** @type {any} */ one) => ({ prefix: `${matchedAs(one.prefix)}:`, keys: one.items }));
  return { groups, total: report.total_items, isEstimate: report.is_sample };
}

/**
 * @param {string} parent
 * @param {AbortSignal} signal
 * @returns {Promise<PrefixLevel>}
 */
async function childLevel(parent, signal) {
  const query = { ...wanted({ text: parent }), backend: session.backend, cursor: null, limit: SAMPLE_KEYS };
  const { keys, total_keys: total, next_cursor: more } = await call('GET', 'cache/keys', { query, signal });
  /** @type {Map<string, number>} */
  const seen = new Map();
  for (const { key } of keys) {
    const text = matchedAs(key);
    const prefix = text.slice(0, text.indexOf(':', parent.length) + 1);
    if (prefix) seen.set(prefix, (seen.get(prefix) || 0) + 1);
  }
  const isEstimate = more !== null && keys.length < total;
  const scale = isEstimate ? total / keys.length : 1;
  // A few hits in a sample say little, and a prefix with one key is no group.
  const groups = [...seen].filter(([, hits]) => hits >= (isEstimate ? 5 : 2));
  return { groups: groups.map(([prefix, hits]) => ({ prefix, keys: Math.round(hits * scale) })), total, isEstimate };
}

/**
 * @param {string} parent
 * @param {Record<string, string>} search
 * @returns {import('./dom.js').Child}
 */
function prefixBranch(parent, search) {
  const level = prefixLevels.get(parent);
  if (!level?.groups.length) return null;
  const selected = searchKind(search) === 'prefix' ? search.text || '' : '';
  const groups = [...level.groups]
    .sort((one, other) => other.keys - one.keys || one.prefix.localeCompare(other.prefix))
    .slice(0, parent ? CHILD_PREFIXES_MAX : TOP_PREFIXES_MAX);
  const figure = (/** @type {number} */ keys) =>
    level.isEstimate
      ? h('span', { title: 'Estimated from a sample' }, `≈ ${compact(Number(keys.toPrecision(2)))}`)
      : h('span', {}, count(keys));
  const items = groups.map(({ prefix, keys }) =>
    h(
      'li',
      { 'data-key': prefix },
      h(
        'a',
        { href: link('keys', { text: prefix, view: search.view }), 'aria-current': prefix === selected && 'true' },
        foreign(prefix.slice(parent.length)),
        figure(keys),
      ),
      selected.startsWith(prefix) && prefixBranch(prefix, search),
    ),
  );
  // The remainder shows that the tree does not cover every key.
  const rest = groups.reduce((left, { keys }) => left - keys, level.total);
  const hasRest = rest > (level.isEstimate ? level.total / 100 : 0);
  return h('ul', {}, items, hasRest && h('li', { class: 'rest' }, 'other keys', figure(rest)));
}

/**
 * Shows the prefixes, and opens the branch of the one that is searched for.
 * @param {HTMLElement} place
 * @param {Record<string, string>} search
 * @param {AbortSignal} signal
 */
export async function showPrefixes(place, search, signal) {
  const draw = (note = '') => {
    const top = prefixLevels.get('');
    const all = { href: link('keys', { view: search.view }), 'aria-current': !search.text && 'true' };
    show(
      place,
      h('a', all, 'All keys', top && h('span', {}, count(top.total))),
      prefixBranch('', search),
      note && h('p', { class: 'faint' }, note),
    );
  };
  const selected = searchKind(search) === 'prefix' ? search.text || '' : '';
  try {
    let parent = /** @type {string | undefined} */ ('');
    for (let depth = 0; parent !== undefined && depth < PREFIX_DEPTH_MAX; depth += 1) {
      if (!prefixLevels.has(parent)) {
        draw(parent ? '' : 'Counting …');
        prefixLevels.set(parent, await (parent ? childLevel(parent, signal) : topLevel(signal)));
      }
      parent = prefixLevels.get(parent)?.groups.find(({ prefix }) => selected.startsWith(prefix))?.prefix;
    }
    draw();
  } catch (fault) {
    if (!signal.aborted) draw(`The prefixes could not be counted. ${told(fault)}.`);
  }
}
