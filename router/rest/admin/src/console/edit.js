// Writes items. What people did not change is sent as it was read.

import { call, fitsPath, Refusal, seesSpace, session } from './api.js';
import { choice, foreign, h, labelled, marked, show } from './dom.js';
import { readItem, secondsLeft } from './item.js';
import { jsonFault, kindOf, pretty } from './json.js';
import { changeMembers, STRUCTURES } from './members.js';
import { ask, say } from './parts.js';
import { duration } from './text.js';
import { AS_TIME, amountField, amountIn } from './units.js';

/** @typedef {import('./item.js').Item} Item */
/** @typedef {{select: HTMLSelectElement, seconds: HTMLInputElement}} Lifetime */

const KEY_EXISTS = 'An item with this key already exists';

/**
 * A choice of times to live.
 * @param {string} chosen
 * @param {string | false} kept What the item has, if it may keep that.
 * @returns {Lifetime}
 */
export function lifetimes(chosen, kept) {
  /** @type {Array<[string, string]>} */
  const options = [
    ['default', 'Default TTL'],
    ['60', '1 minute'],
    ['600', '10 minutes'],
    ['3600', '1 hour'],
    ['86400', '1 day'],
    ['604800', '7 days'],
    ['ever', 'No expiry'],
    ['other', 'Other …'],
  ];
  if (kept) options.unshift(['keep', `Keep the current TTL (${kept})`]);
  const seconds = amountField(AS_TIME, null, { 'aria-label': 'TTL', class: 'other-ttl', hidden: true });
  const select = choice(options, chosen, {
    onchange: () => {
      seconds.hidden = select.value !== 'other';
      seconds.required = !seconds.hidden;
      // A hidden field with an invalid value would block the form.
      seconds.disabled = seconds.hidden;
    },
  });
  return { select, seconds };
}

/**
 * What was chosen, as the API takes it: null is what the configuration says, 0 for ever.
 * @param {Lifetime} lifetime
 */
export function secondsOf({ select, seconds }) {
  if (select.value === 'default') return null;
  if (select.value === 'ever') return 0;
  return select.value === 'other' ? amountIn(seconds, AS_TIME) : Number(select.value);
}

/**
 * Lets people change an item, or make one.
 * @param {string} key
 * @param {Item | null} item
 */
export async function editItem(key, item) {
  const form = fields(key, item);
  const theirs = h('div');
  let there = item;
  return ask({
    title: item ? 'Edit item' : 'New item',
    body: [form.all, theirs],
    action: 'Save',
    work: async () => {
      const name = item ? key : form.key.value;
      try {
        if (form.type.value) await createStructure(name, form);
        else await save(name, there, form);
      } catch (fault) {
        if (!(fault instanceof Refusal && fault.status === 412)) throw fault;
        if (!item) throw new Error(KEY_EXISTS);
        there = await readItem(name);
        if (!there) throw new Error('The item no longer exists. Save again to create it');
        show(
          theirs,
          h('h3', {}, 'Current value'),
          h('pre', { class: 'text' }, marked(pretty(there.value).slice(0, 4000), true)),
        );
        throw new Error('Somebody has changed the item since you opened it. Save again to overwrite it');
      }
      say('Saved');
    },
  });
}

/**
 * @param {string} key
 * @param {Item | null} item
 */
function fields(key, item) {
  // A text area would change these signs.
  const isText = item !== null && kindOf(item.value) === 'string' && !/\\r|\\u0000|\\ud[89a-f]/i.test(item.value);
  const before = item === null ? '' : isText ? JSON.parse(item.value) : pretty(item.value);
  const value = h('textarea', { rows: item ? 12 : 7, spellcheck: 'false', required: !isText, class: 'code' });
  value.value = before;
  const metadata = h('textarea', { rows: 4, spellcheck: 'false', class: 'code' });
  metadata.value = item ? pretty(item.metadata) : '{"tags": []}';
  const seconds = item && secondsLeft(item);
  const kept = item !== null && (seconds === null ? 'no expiry' : duration(seconds));
  const lifetime = lifetimes(item ? 'keep' : 'default', kept);
  const name = h('input', { required: true, autocomplete: 'off', spellcheck: 'false', value: key });
  const about = isText ? 'Plain text.' : 'JSON. Put text in double quotes.';
  const valueField = labelled('Value', value, about);
  const more = h(
    'details',
    {},
    h('summary', {}, 'Tags and other metadata'),
    labelled('Metadata', metadata, 'A JSON object, such as {"tags": ["user"]}.'),
  );
  const member = {
    name: h('input', { class: 'code', autocomplete: 'off' }),
    value: h('input', { class: 'code', autocomplete: 'off' }),
  };
  const firstMember = h('div', { class: 'fields', id: 'first-member' });
  const onchange = () => {
    const structure = STRUCTURES[type.value];
    for (const element of [valueField, more]) element.hidden = Boolean(structure);
    value.disabled = Boolean(structure);
    firstMember.replaceChildren(
      structure && structure.type !== 'list' ? labelled(structure.name, member.name) : '',
      structure?.value ? labelled(structure.value, member.value) : '',
    );
  };
  const types = Object.entries({ '': 'JSON value', hash: 'Hash', set: 'Set', sorted_set: 'Sorted set', list: 'List' });
  /** @type {HTMLSelectElement} */
  const type = choice(types, '', { id: 'type', onchange });
  // Creating a structure reads the key and the configuration first.
  const hasTypes = seesSpace() && ['', 'memory'].includes(session.backend);
  const all = [
    item
      ? h('p', { class: 'code' }, foreign(key))
      : h('div', { class: 'fields' }, labelled('Key', name), hasTypes && labelled('Type', type)),
    valueField,
    firstMember,
    labelled('TTL', lifetime.select),
    lifetime.seconds,
    more,
  ];
  return { all, key: name, type, member, value, metadata, lifetime, isText, before, metadataBefore: metadata.value };
}

/**
 * Creates a hash, set, sorted set or list with its first member.
 * @param {string} key
 * @param {ReturnType<typeof fields>} form
 */
async function createStructure(key, { type, member, lifetime }) {
  const structure = STRUCTURES[type.value];
  const row = { name: member.name.value, value: member.value.value };
  const change = structure.type === 'list' ? { op: 'push', side: 'right', value: row.value } : structure.set(row);
  if (!fitsPath(key)) throw new Error('A browser cannot create a structure with this key');
  if (await readItem(key)) throw new Error(KEY_EXISTS);
  // Unlike other items, a structure does not get the default TTL by itself.
  const ttl =
    secondsOf(lifetime) ?? (await call('GET', 'cache/config', { query: { backend: 'memory' } })).config.default_ttl;
  await changeMembers(key, structure, [change], ttl);
}

/**
 * @param {string} key
 * @param {Item | null} there What is written over.
 * @param {ReturnType<typeof fields>} form
 */
async function save(key, there, form) {
  const isSame = there !== null && form.value.value === form.before;
  const value = isSame ? there.value : form.isText ? JSON.stringify(form.value.value) : form.value.value;
  const metadata =
    there !== null && form.metadata.value === form.metadataBefore ? there.metadata : form.metadata.value || 'null';
  for (const [name, text] of [
    ['value', value],
    ['metadata', metadata],
  ]) {
    const fault = jsonFault(text);
    if (fault) throw new Error(`The ${name} is not valid JSON: ${fault}`);
  }
  const keepsTime = form.lifetime.select.value === 'keep';
  const left = there && secondsLeft(there);
  // `keep_kind` leaves the value of a Redis client as raw bytes. `ttl` is sent too, for routers that do not know `keep_ttl`.
  const query = { keep_ttl: keepsTime || undefined, keep_kind: there ? true : undefined };
  const ttl = keepsTime ? (left === null ? 0 : Math.max(1, Math.ceil(left))) : secondsOf(form.lifetime);
  const others = { ttl, backend: session.backend || null, ...(there && (await kept(there, value))) };
  const rest = JSON.stringify(others).slice(1);
  // Put together as text, because an object would change long numbers.
  const body = `{"key":${JSON.stringify(key)},"value":${value},"metadata":${metadata},${rest}`;
  /** @type {Record<string, string>} */
  const headers = there ? { 'If-Match': `"${there.about.version}"` } : { 'If-None-Match': '*' };
  await call('POST', 'cache/set', { query, body, headers });
}

/**
 * What else an item has of its own. A type is inferred where the new value is of another kind.
 * @param {Item} item
 * @param {string} value
 */
async function kept({ value: before, about }, value) {
  const isAny = about.data_type === 'json';
  const type = isAny || kindOf(before) === kindOf(value) ? about.data_type : undefined;
  // The answer does not say whose strategy it is. Only one that is not the configured one is surely the item's.
  const { config } = seesSpace()
    ? await call('GET', 'cache/config', { query: { backend: session.backend } })
    : { config: null };
  return { data_type: type, strategy: config?.strategy === about.strategy ? undefined : about.strategy };
}
