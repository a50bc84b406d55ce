// Namespaces with their quotas, and how the cache of one behaves.

import { call, may, session } from './api.js';
import { button, choice, foreign, h, labelled, part, show } from './dom.js';
import { ask, attempt, say, table } from './parts.js';
import { link } from './route.js';
import { bytes, count, many } from './text.js';

/** @type {Array<[string, string, string]>} Fields that are numbers, with names and what they mean. */
const NUMBERS = [
  ['max_items', 'Items', 'Most on one node, copies included; 0: no limit'],
  ['max_memory', 'Memory', 'Most bytes on one node, copies included; 0: no limit'],
  ['default_ttl', 'Time to live', 'Seconds of items that bring none; 0: for ever'],
];
const POLICIES = ['lru', 'lfu', 'fifo', 'ttl', 's3fifo', 'w_tinylfu', 'sieve', 'gdsf', 'write_through', 'write_behind'];
/** @type {Array<[string, string]>} */
const QUOTAS = [
  ['max_items', 'Items'],
  ['max_memory', 'Bytes'],
  ['max_value_size', 'Bytes of one value'],
  ['max_operations_per_second', 'Operations a second'],
  ['reserved_items', 'Reserved items'],
  ['reserved_memory', 'Reserved bytes'],
];

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} _
 * @param {AbortSignal} signal
 */
export async function spacesScreen(main, _, signal) {
  show(main, h('div', { id: 'spaces' }), h('div', { id: 'config' }));
  const look = async () => {
    const { namespaces } = await call('GET', 'namespaces', { signal });
    show(
      part('#spaces'),
      h('h2', {}, 'Namespaces'),
      spaces(namespaces, () => attempt(look)),
    );
  };
  await Promise.all([attempt(look), attempt(() => configure(signal))]);
}

/**
 * @param {any[]} all
 * @param {() => unknown} again
 */
function spaces(all, again) {
  const rows = all.map(({ name, quota, total_items: items, total_memory_usage: size }) => {
    const limits = QUOTAS.filter(([field]) => quota[field]).map(
      ([field, about]) => `${count(quota[field])} ${about.toLowerCase()}`,
    );
    const remove = () => attempt(async () => (await removeSpace(name, items)) && again());
    const limit = () => attempt(async () => (await setQuota(name, quota)) && again());
    return [
      h('a', { href: link('keys', { namespace: name }) }, foreign(name)),
      count(items),
      bytes(size),
      limits.join(', ') || 'none',
      may('admin') &&
        h(
          'div',
          { class: 'row-actions' },
          button('Quota', limit),
          name !== 'default' && button('Remove', remove, { class: 'danger' }),
        ),
    ];
  });
  return table('Each is a cache of its own', ['Name', 'Items', 'Memory', 'Quota', ''], rows);
}

/**
 * @param {string} name
 * @param {number} items
 */
const removeSpace = (name, items) =>
  ask({
    title: `Remove the namespace ${name}?`,
    body: [h('p', {}, `Its ${many(items, 'item')} go with it.`)],
    action: 'Remove',
    typed: name,
    isDanger: true,
    work: async () => {
      await call('DELETE', `namespaces/${encodeURIComponent(name)}`);
      say('Removed');
    },
  });

/**
 * @param {string} name
 * @param {Record<string, number | null>} quota
 */
function setQuota(name, quota) {
  const fields = QUOTAS.map(([field, about]) => ({
    field,
    about,
    input: h('input', { type: 'number', min: 1, value: quota[field] }),
  }));
  return ask({
    title: `Quota of ${name}`,
    body: [
      h('p', {}, 'An empty field sets no limit and reserves nothing. Other namespaces cannot evict what is reserved.'),
      ...fields.map(({ about, input }) => labelled(about, input)),
    ],
    action: 'Set',
    work: async () => {
      // An emptied field is sent as 0, because a reservation that is left out stays.
      const given = fields
        .filter(({ field, input }) => input.value || quota[field])
        .map(({ field, input }) => [field, Number(input.value)]);
      await call('PUT', `namespaces/${encodeURIComponent(name)}/quota`, {
        body: JSON.stringify(Object.fromEntries(given)),
      });
      say('The quota holds');
    },
  });
}

/** @param {AbortSignal} signal */
async function configure(signal) {
  const query = { backend: session.backend };
  const { config } = await call('GET', 'cache/config', { query, signal });
  const isFixed = !may('admin');
  const inputs = Object.fromEntries(
    NUMBERS.map(([field]) => [
      field,
      h('input', { type: 'number', min: 0, required: true, value: config[field], disabled: isFixed }),
    ]),
  );
  /** @type {Array<[string, string]>} */
  const policies = [...new Set([...POLICIES, config.strategy])].map((name) => [name, name]);
  const strategy = choice(policies, config.strategy, { disabled: isFixed });
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    const now = {
      strategy: strategy.value,
      ...Object.fromEntries(NUMBERS.map(([field]) => [field, Number(inputs[field].value)])),
    };
    const changed = Object.entries(now).filter(([field, value]) => value !== config[field]);
    attempt(async () => {
      if (!changed.length) say('Nothing is changed');
      else if (await changeConfig(config, Object.fromEntries(changed))) await configure(signal);
    });
  };
  part('#config').replaceChildren(
    h('h2', {}, `Configuration of ${session.namespace}, ${config.backend}`),
    h(
      'form',
      { class: 'sheet', onsubmit },
      labelled('Strategy', strategy, 'What is evicted first'),
      NUMBERS.map(([field, name, about]) => labelled(name, inputs[field], about)),
      !isFixed && h('p', { class: 'actions' }, h('button', { class: 'main' }, 'See what changes')),
    ),
  );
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
  return ask({
    title: 'Change the configuration?',
    body: [
      table(
        'What changes',
        ['Field', 'Now', 'Then'],
        Object.entries(after).map(([field, value]) => [field, String(before[field]), String(value)]),
      ),
      items > 0 && h('p', { class: 'fault' }, `About ${many(items, 'item')} and copies will be evicted at once.`),
      size > 0 && h('p', { class: 'fault' }, `Items and copies of about ${bytes(size)} will be evicted at once.`),
    ],
    action: 'Change',
    work: async () => say((await call('PATCH', 'cache/config', { query, body: JSON.stringify(after) })).message),
  });
}
