// The Namespaces screen: all namespaces with their load and quotas, and the configuration of the selected one.

import { call, fitsPath, may, session } from './api.js';
import { button, choice, foreign, h, labelled, part, show } from './dom.js';
import { ask, attempt, say } from './parts.js';
import { link } from './route.js';
import { bytes, count, many, percent, rate } from './text.js';
import { AS_COUNT, AS_SIZE, AS_TIME, amountField, amountIn } from './units.js';
import { card, controls, fullness, gauge, gauges, numeric, table } from './widgets.js';

/** @typedef {import('./units.js').Measure} Measure */

/** @type {Array<[string, string, Measure, string]>} The numeric fields, each with its label, measure and explanation. */
const NUMBERS = [
  ['max_items', 'Item limit', AS_COUNT, 'The maximum per node, including replicas. 0 means no limit.'],
  [
    'max_memory',
    'Memory limit',
    AS_SIZE,
    'The maximum per node, including replicas, such as 512 MiB. 0 means no limit.',
  ],
  ['default_ttl', 'Default TTL', AS_TIME, 'For items that are stored without a TTL, such as 10m. 0 means no expiry.'],
];
const POLICIES = [
  'auto',
  'lru',
  'lfu',
  'fifo',
  'ttl',
  's3fifo',
  'w_tinylfu',
  'sieve',
  'gdsf',
  'write_through',
  'write_behind',
];
/** @type {Array<[string, string, Measure]>} */
const QUOTAS = [
  ['max_items', 'Items', AS_COUNT],
  ['max_memory', 'Memory', AS_SIZE],
  ['max_value_size', 'Value size', AS_SIZE],
  ['max_operations_per_second', 'Operations per second', AS_COUNT],
  ['reserved_items', 'Reserved items', AS_COUNT],
  ['reserved_memory', 'Reserved memory', AS_SIZE],
];

/**
 * Returns the path of a namespace. The API spells the names `.` and `..` with a `~`, because browsers would resolve them.
 * @param {string} name
 */
const namespacePath = (name) => `namespaces/${fitsPath(name) ? '' : '~'}${encodeURIComponent(name)}`;

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} _
 * @param {AbortSignal} signal
 */
export async function spacesScreen(main, _, signal) {
  show(main, h('div', { id: 'comparison' }), h('div', { id: 'spaces' }), h('div', { id: 'config' }));
  const look = async () => {
    const { namespaces } = await call('GET', 'namespaces', { query: { include_activity: 'true' }, signal });
    show(part('#comparison'), comparison(namespaces));
    show(
      part('#spaces'),
      card(
        { title: 'Usage and quotas', about: 'The bars show each namespace’s share of the total' },
        spaces(namespaces, () => attempt(look)),
      ),
    );
  };
  await Promise.all([attempt(look), attempt(() => configure(signal))]);
}

/**
 * Compares the namespaces, the busiest first. One has no `activity` if the caller may read only some of its keys.
 * @param {any[]} all
 */
function comparison(all) {
  const ratio = (/** @type {number | null} */ value) => (value === null ? '–' : percent(value));
  const rows = all
    .filter(({ activity }) => activity)
    .sort((one, other) => other.activity.ops_per_second - one.activity.ops_per_second)
    .map(({ name, activity, total_memory_usage: size }) => [
      h('a', { class: 'key', href: link('usage', { namespace: name }) }, foreign(name)),
      ratio(activity.recent_hit_rate),
      ratio(activity.hit_rate),
      bytes(size),
      rate(activity.ops_per_second),
      rate(activity.evictions_per_second),
      percent(activity.node_cpu_percent),
    ]);
  const title = 'Hit ratio and load';
  const about = 'The hit ratio covers the last 3 minutes, and the overall one the time since the nodes started';
  const figures = ['Hit ratio', 'Overall', 'Memory', 'Ops/s', 'Evictions/s', 'Node CPU'].map(numeric);
  return rows.length > 0 && card({ title, about }, table(title, ['Namespace', ...figures], rows, { class: 'stacks' }));
}

/**
 * @param {any[]} all
 * @param {() => unknown} again
 */
function spaces(all, again) {
  const total = (/** @type {string} */ field) => all.reduce((sum, one) => sum + one[field], 0);
  const rows = all.map(({ name, quota, total_items: items, total_memory_usage: size }) => {
    const limits = QUOTAS.filter(([field]) => quota[field]).map(
      ([field, about, measure]) => `${(measure === AS_SIZE ? bytes : count)(quota[field])} ${about.toLowerCase()}`,
    );
    const remove = () => attempt(async () => (await removeSpace(name, items)) && again());
    const limit = () => attempt(async () => (await setQuota(name, quota)) && again());
    return [
      h('a', { class: 'key', href: link('keys', { namespace: name }) }, foreign(name)),
      gauge(count(items), items, total('total_items'), fullness(items, quota.max_items)),
      gauge(bytes(size), size, total('total_memory_usage'), fullness(size, quota.max_memory)),
      limits.length ? limits.map((text) => h('div', {}, text)) : h('span', { class: 'faint' }, 'none'),
      may('admin') &&
        h(
          'div',
          { class: 'actions' },
          name !== 'default' && button('Delete', remove, { class: 'danger' }),
          button('Edit quota', limit),
        ),
    ];
  });
  return table('Namespaces', ['Namespace', gauges('Items'), gauges('Memory'), 'Quota', controls()], rows, {
    class: 'stacks',
  });
}

/**
 * @param {string} name
 * @param {number} items
 */
const removeSpace = (name, items) =>
  ask({
    title: `Delete the namespace ${name}?`,
    body: [h('p', {}, `This also deletes its ${many(items, 'item')}.`)],
    action: 'Delete',
    typed: name,
    isDanger: true,
    work: async () => {
      await call('DELETE', namespacePath(name));
      say('Namespace deleted');
    },
  });

/**
 * @param {string} name
 * @param {Record<string, number | null>} quota
 */
function setQuota(name, quota) {
  const fields = QUOTAS.map(([field, about, measure]) => ({
    field,
    about,
    measure,
    input: amountField(measure, quota[field]),
  }));
  return ask({
    title: `Quota of ${name}`,
    body: [
      h('p', {}, 'An empty field sets no limit and reserves nothing. Other namespaces cannot evict what is reserved.'),
      h(
        'div',
        { class: 'fields' },
        fields.map(({ about, input }) => labelled(about, input)),
      ),
    ],
    action: 'Save',
    work: async () => {
      // An emptied field is sent as 0, because a reservation that is left out stays.
      const given = fields
        .filter(({ field, input }) => input.value || quota[field])
        .map(({ field, input, measure }) => [field, amountIn(input, measure)]);
      await call('PUT', `${namespacePath(name)}/quota`, {
        body: JSON.stringify(Object.fromEntries(given)),
      });
      say('Quota saved');
    },
  });
}

/** @param {AbortSignal} signal */
async function configure(signal) {
  const query = { backend: session.backend };
  const { config, sources = {} } = await call('GET', 'cache/config', { query, signal });
  const isFixed = !may('admin');
  const inputs = Object.fromEntries(
    NUMBERS.map(([field, , measure]) => [
      field,
      amountField(measure, config[field], { required: true, disabled: isFixed }),
    ]),
  );
  /** @type {Array<[string, string]>} */
  const policies = [...new Set([...POLICIES, config.strategy])].map((name) => [name, name]);
  const strategy = choice(policies, config.strategy, { disabled: isFixed });
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    const now = {
      strategy: strategy.value,
      ...Object.fromEntries(NUMBERS.map(([field, , measure]) => [field, amountIn(inputs[field], measure)])),
    };
    const changed = Object.entries(now).filter(([field, value]) => value !== config[field]);
    attempt(async () => {
      if (!changed.length) say('Nothing has changed');
      else if (await changeConfig(config, Object.fromEntries(changed))) await configure(signal);
    });
  };
  const isOwn = (/** @type {string} */ field) => session.namespace !== 'default' && sources[field] === 'own';
  const ownFields = Object.keys(sources).filter(isOwn);
  /** @type {(field: string, name: string) => string} */
  const withSource = (field, name) => (sources[field] === 'inherited' ? `${name} (inherited)` : name);
  const inherit = () => attempt(async () => (await inheritAgain(ownFields)) && configure(signal));
  part('#config').replaceChildren(
    card(
      {
        title: 'Configuration',
        about: ['Namespace ', h('code', {}, session.namespace), ', backend ', h('code', {}, config.backend)],
        tools: !isFixed && ownFields.length > 0 && button('Inherit again', inherit),
      },
      h(
        'form',
        { class: 'body', onsubmit },
        h(
          'div',
          { class: 'fields' },
          labelled(
            withSource('strategy', 'Strategy'),
            strategy,
            'The eviction policy, or write-through or write-behind.',
          ),
          NUMBERS.map(([field, name, , about]) => labelled(withSource(field, name), inputs[field], about)),
        ),
        !isFixed && h('button', { class: 'main' }, 'Preview change'),
      ),
    ),
  );
}

/** @param {string[]} fields The fields that the namespace has set. */
function inheritAgain(fields) {
  const boxes = fields.map((field) => h('input', { type: 'checkbox', name: field }));
  return ask({
    title: 'Inherit from the namespace default?',
    body: [
      h('p', {}, 'The chosen fields follow the namespace default from now on. A lower limit evicts items.'),
      boxes.map((box) => h('label', { class: 'option' }, box, h('code', {}, box.name))),
    ],
    action: 'Inherit',
    work: async () => {
      const unset = boxes.filter((box) => box.checked).map((box) => box.name);
      const request = { query: { backend: session.backend }, body: JSON.stringify({ unset }) };
      say(unset.length ? (await call('PATCH', 'cache/config', request)).message : 'Nothing has changed');
    },
  });
}

/**
 * @param {any} before
 * @param {Record<string, any>} after
 */
async function changeConfig(before, after) {
  const query = { backend: session.backend };
  const { nodes } = await call('GET', 'cache/stats', { query });
  const held = nodes
    .filter((/** @type {any} */ node) => node.statistics)
    .map((/** @type {any} */ node) => node.statistics);
  const over = (/** @type {number} */ max, /** @type {(one: any) => number} */ has) =>
    max ? held.reduce((/** @type {number} */ sum, /** @type {any} */ one) => sum + Math.max(0, has(one) - max), 0) : 0;
  const items = over(after.max_items, (one) => one.total_items + one.copy_items);
  const size = over(after.max_memory, (one) => one.total_memory_usage + one.copy_memory_usage);
  const asTyped = (/** @type {string} */ field, /** @type {any} */ value) =>
    NUMBERS.find(([name]) => name === field)?.[2].format(value) ?? String(value);
  return ask({
    title: 'Change the configuration?',
    body: [
      table(
        'What changes',
        ['Setting', 'Current', 'New'],
        Object.entries(after).map(([field, value]) => [field, asTyped(field, before[field]), asTyped(field, value)]),
      ),
      items > 0 &&
        h('p', { class: 'fault' }, `About ${many(items, 'item')}, including replicas, will be evicted at once.`),
      size > 0 &&
        h('p', { class: 'fault' }, `About ${bytes(size)} of items, including replicas, will be evicted at once.`),
    ],
    action: 'Apply',
    work: async () => say((await call('PATCH', 'cache/config', { query, body: JSON.stringify(after) })).message),
  });
}
