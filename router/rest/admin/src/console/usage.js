// The Usage screen: the advice, which keys are used most, and what takes the memory.
// The memory reports scan all items, so they wait for a button.

import { adviceCards, sentences } from './advice.js';
import { call, seesCluster, session } from './api.js';
import { button, foreign, h, part, show } from './dom.js';
import { attempt, follow } from './parts.js';
import { link } from './route.js';
import { bytes, count, duration, many, matchedAs, percent, rate } from './text.js';
import { card, emptyState, gauge, gauges, numeric, table, typeLabel } from './widgets.js';

const USAGE_SECONDS = 15;
const USAGE_ROWS = 10;

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} _
 * @param {AbortSignal} signal
 */
export async function usageScreen(main, _, signal) {
  const query = { backend: session.backend, limit: USAGE_ROWS };
  show(
    main,
    h('div', { class: 'columns', id: 'traffic' }),
    seesCluster() && h('section', { id: 'advice' }),
    h('section', { id: 'survey' }),
  );
  showSurvey(null, signal);
  if (seesCluster()) {
    follow(USAGE_SECONDS, signal, async () => {
      const advice = await call('GET', 'cache/analytics/advice', { signal });
      if (!signal.aborted) show(part('#advice'), adviceCards(advice));
    });
  }
  await follow(USAGE_SECONDS, signal, async () => {
    const [stats, hot, patterns] = await Promise.all([
      call('GET', 'cache/stats', { query: { backend: session.backend }, signal }),
      call('GET', 'cache/analytics/hot-keys', { query, signal }),
      call('GET', 'cache/analytics/access-patterns', { query, signal }),
    ]);
    if (!signal.aborted) show(part('#traffic'), hotKeys(hot), trafficByPrefix(patterns), missesByCause(stats));
  });
}

/** @param {any} answer */
function hotKeys({ hot_keys: keys, window_seconds: seconds }) {
  const rows = keys.map((/** @type {any} */ one) => [
    h('a', { class: 'key', href: link('keys', { key: one.key }) }, foreign(one.key)),
    gauge(count(one.count), one.count, keys[0].count),
    rate(one.per_second),
  ]);
  return card(
    { title: 'Hot keys', about: `The most used keys of the last ${duration(seconds)}`, id: 'hot' },
    rows.length
      ? table('Hot keys', ['Key', gauges('Operations'), numeric('Per second')], rows)
      : emptyState('No hot keys', 'No key was used in the last few minutes.'),
  );
}

/** @param {{misses_by_cause?: Record<string, number>}} stats */
function missesByCause({ misses_by_cause: causes }) {
  const found = Object.entries(causes || {}).filter(([, misses]) => misses > 0);
  found.sort(([, one], [, other]) => other - one);
  const rows = found.map(([cause, misses]) => [
    cause === 'unknown' ? 'never stored, or removed long ago' : cause,
    gauge(count(misses), misses, found[0][1]),
  ]);
  const title = 'Misses by cause';
  const list = rows.length ? table(title, ['The key was', gauges('Misses')], rows) : emptyState('No misses');
  return causes && card({ title, about: 'Since the nodes started', id: 'misses' }, list);
}

/** @param {any} response */
function largestKeys({ largest_keys: keys, is_sample: isSample }) {
  const rows = keys.map((/** @type {any} */ one) => [
    h('a', { class: 'key', href: link('keys', { key: one.key }) }, foreign(one.key)),
    gauge(bytes(one.bytes), one.bytes, keys[0].bytes),
    count(one.access_count),
  ]);
  const title = 'Largest keys';
  return card(
    { title, about: isSample && 'Among the items that were scanned in time', id: 'largest' },
    rows.length ? table(title, ['Key', gauges('Memory'), numeric('Reads')], rows) : emptyState('No items'),
  );
}

/**
 * Links to the keys with a prefix.
 * @param {string | null} prefix
 */
const prefixLink = (prefix) =>
  prefix === null
    ? h('span', { class: 'faint' }, 'no prefix')
    : h('a', { class: 'key', href: link('keys', { text: `${matchedAs(prefix)}:` }) }, foreign(`${prefix}:`));

/** @param {any} answer */
function trafficByPrefix({ prefixes }) {
  const rows = prefixes.map((/** @type {any} */ one) => [
    prefixLink(one.prefix),
    gauge(count(one.operations), one.operations, prefixes[0].operations),
    percent((100 * one.writes) / (one.operations || 1)),
    one.hits + one.misses ? percent(one.hit_rate) : '–',
  ]);
  return card(
    { title: 'Traffic by prefix', about: 'Since the nodes started', id: 'prefixes' },
    rows.length
      ? table('Traffic by prefix', ['Prefix', gauges('Operations'), numeric('Writes'), numeric('Hit rate')], rows)
      : emptyState('No traffic yet'),
  );
}

/**
 * @param {{pattern: string, memory: any, ttl: any, largest?: any, compression?: any} | null} reports
 * @param {AbortSignal} signal
 * @param {string} [typed] The text of the pattern's field.
 * @param {boolean} [isScanning]
 */
function showSurvey(reports, signal, typed = '', isScanning = false) {
  if (signal.aborted) return;
  const field = h('input', {
    class: 'code',
    value: typed,
    placeholder: 'Pattern, such as shop:*',
    'aria-label': 'Pattern of the keys to analyse',
    autocomplete: 'off',
    disabled: isScanning,
    onkeydown: (/** @type {KeyboardEvent} */ event) => {
      if (event.key === 'Enter') attempt(scan);
    },
  });
  const scan = async () => {
    // A redraw keeps the page's earlier field, so `field` may be detached.
    const pattern = part('#survey').querySelector('input')?.value ?? '';
    showSurvey(reports, signal, pattern, true);
    let newest = reports;
    try {
      const query = { backend: session.backend, pattern };
      const memory = await call('GET', 'cache/analytics/memory', { query: { ...query, limit: USAGE_ROWS }, signal });
      newest = { pattern, memory, ttl: await call('GET', 'cache/analytics/ttl', { query, signal }) };
      const limited = { ...query, limit: USAGE_ROWS };
      newest.largest = await call('GET', 'cache/analytics/largest-keys', { query: limited, signal });
      newest.compression = await call('GET', 'cache/analytics/compression', { query: { estimate: true }, signal });
    } finally {
      showSurvey(newest, signal, pattern);
    }
  };
  const { total_items: items = 0, total_memory_usage: size = 0, is_sample: isSample = false } = reports?.memory || {};
  const matching = reports?.pattern ? ` matching ${reports.pattern}` : '';
  const about = reports
    ? `${many(items, 'item')}${matching} in ${bytes(size)}, without replicas${isSample ? ', estimated from a sample' : ''}`
    : 'Shows what takes the memory, by key, prefix, type and TTL. The nodes scan all items for this, so it runs only on request.';
  const text = isScanning ? 'Scanning …' : reports ? 'Analyse again' : 'Analyse memory';
  const tools = [field, button(text, () => isScanning || attempt(scan), { class: reports ? '' : 'main' })];
  show(
    part('#survey'),
    card({ title: 'Memory', about, tools }),
    reports && surveyCards(reports),
    reports?.compression &&
      card(
        { title: 'Compression', about: 'Estimated from a sample of the values', id: 'compression' },
        sentences(reports.compression.advice),
      ),
  );
}

/** @param {{memory: any, ttl: any, largest?: any, compression?: any}} reports */
function surveyCards({ memory, ttl, largest }) {
  /** @type {(title: string, name: string, groups: Array<[import('./dom.js').Child, any]>) => HTMLElement} */
  const breakdown = (title, name, groups) => {
    const most = Math.max(...groups.map(([, held]) => held.bytes));
    const rows = groups.map(([label, held]) => [
      label,
      gauge(bytes(held.bytes), held.bytes, most),
      percent(held.percent_of_bytes),
      count(held.items),
    ]);
    const columns = [name, gauges('Memory'), numeric('Share'), numeric('Items')];
    return card(title, rows.length ? table(title, columns, rows) : emptyState('No items'));
  };
  const prefixes = memory.prefixes.map((/** @type {any} */ one) => [prefixLink(one.prefix), one]);
  if (memory.other_prefixes.items) prefixes.push([h('span', { class: 'faint' }, 'all others'), memory.other_prefixes]);
  const types = memory.data_types.map((/** @type {any} */ one) => [typeLabel(one.data_type), one]);
  const buckets = ttl.buckets.map((/** @type {any} */ one, /** @type {number} */ at) => [
    one.within_seconds === null
      ? 'later'
      : `${at ? duration(ttl.buckets[at - 1].within_seconds) : 0} to ${duration(one.within_seconds)}`,
    one,
  ]);
  return h(
    'div',
    { class: 'columns' },
    h('div', { class: 'stack' }, breakdown('By prefix', 'Prefix', prefixes), largest && largestKeys(largest)),
    h(
      'div',
      { class: 'stack' },
      breakdown('By TTL', 'Expires', [...buckets, ['never', ttl.never]]),
      breakdown('By JSON type', 'Type', types),
    ),
  );
}
