// How the keys are used and what they take. The nodes count some of it only when they are asked, so that waits for a button.

import { call, session } from './api.js';
import { button, foreign, h, part, show } from './dom.js';
import { attempt, follow, table } from './parts.js';
import { link } from './route.js';
import { bytes, count, duration, many, matchedAs, percent } from './text.js';

const USAGE_SECONDS = 15;
const ROWS = 20;

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} _
 * @param {AbortSignal} signal
 */
export async function usageScreen(main, _, signal) {
  const query = { backend: session.backend, limit: ROWS };
  const survey = () => attempt(() => surveyed(signal));
  show(
    main,
    h('div', { id: 'hot' }),
    h('div', { id: 'prefixes' }),
    h('h2', {}, 'What the items take'),
    h('div', { id: 'survey' }, h('p', {}, 'The nodes look at all items for this. ', button('Look now', survey))),
  );
  await follow(USAGE_SECONDS, signal, async () => {
    const [hot, patterns] = await Promise.all([
      call('GET', 'cache/analytics/hot-keys', { query, signal }),
      call('GET', 'cache/analytics/access-patterns', { query, signal }),
    ]);
    if (signal.aborted) return;
    show(part('#hot'), hotKeys(hot));
    show(part('#prefixes'), prefixes(patterns));
  });
}

/** @param {any} answer */
function hotKeys({ hot_keys: keys, window_seconds: seconds }) {
  const rows = keys.map((/** @type {any} */ one) => [
    h('a', { href: link('keys', { key: one.key }) }, foreign(one.key)),
    count(one.count),
    one.per_second.toFixed(1),
  ]);
  if (!rows.length) return [h('h2', {}, 'Hot keys'), h('p', {}, 'No key was used in the last minutes.')];
  return [
    h('h2', {}, 'Hot keys'),
    table(`The most used keys of the last ${duration(seconds)}`, ['Key', 'Uses', 'A second'], rows),
  ];
}

/**
 * The keys that begin so, as a link.
 * @param {string | null} prefix
 */
const group = (prefix) =>
  prefix === null
    ? 'keys without “:”'
    : h('a', { href: link('keys', { by: 'prefix', text: `${matchedAs(prefix)}:` }) }, foreign(`${prefix}:`));

/** @param {any} answer */
function prefixes({ prefixes: all }) {
  const rows = all.map((/** @type {any} */ one) => [
    group(one.prefix),
    count(one.operations),
    count(one.writes),
    one.hits + one.misses ? percent(one.hit_rate) : '–',
  ]);
  return (
    rows.length > 0 && [
      h('h2', {}, 'Use by prefix'),
      table('Since the nodes started', ['Keys', 'Operations', 'Writes', 'Hit rate'], rows),
    ]
  );
}

/** @param {AbortSignal} signal */
async function surveyed(signal) {
  const place = part('#survey');
  show(place, h('p', {}, 'The nodes are looking …'));
  const query = { backend: session.backend };
  const memory = await call('GET', 'cache/analytics/memory', { query, signal });
  const lives = await call('GET', 'cache/analytics/ttl', { query, signal });
  const part_ = (/** @type {any} */ one) => [count(one.items), bytes(one.bytes), percent(one.percent_of_bytes)];
  const columns = ['Items', 'Bytes', 'Part'];
  const within = (/** @type {number | null} */ seconds) => (seconds === null ? 'later' : `within ${duration(seconds)}`);
  show(
    place,
    h(
      'p',
      {},
      `${many(memory.total_items, 'item')}, ${bytes(memory.total_memory_usage)}.`,
      memory.is_sample && ' Told from a sample.',
    ),
    table(
      'By prefix',
      ['Keys', ...columns],
      memory.prefixes.map((/** @type {any} */ one) => [group(one.prefix), ...part_(one)]),
    ),
    table(
      'By type',
      ['Type', ...columns],
      memory.data_types.map((/** @type {any} */ one) => [one.data_type, ...part_(one)]),
    ),
    table(
      'By end',
      ['Ends', ...columns],
      [
        ...lives.buckets.map((/** @type {any} */ one) => [within(one.within_seconds), ...part_(one)]),
        ['never', ...part_(lives.never)],
      ],
    ),
  );
}
