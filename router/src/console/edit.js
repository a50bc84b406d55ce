// Writes items. What people did not change is sent as it was read.

import { call, Refusal, seesSpace, session } from './api.js';
import { choice, foreign, h, labelled, marked, show } from './dom.js';
import { readItem, secondsLeft } from './item.js';
import { jsonFault, kindOf, pretty } from './json.js';
import { ask, say } from './parts.js';
import { duration } from './text.js';

/** @typedef {import('./item.js').Item} Item */
/** @typedef {{select: HTMLSelectElement, seconds: HTMLInputElement}} Lifetime */

/**
 * A choice of times to live.
 * @param {string} chosen
 * @param {string | false} kept What the item has, if it may keep that.
 * @returns {Lifetime}
 */
export function lifetimes(chosen, kept) {
  /** @type {Array<[string, string]>} */
  const options = [
    ['default', 'As the configuration says'],
    ['60', '1 minute'],
    ['600', '10 minutes'],
    ['3600', '1 hour'],
    ['86400', '1 day'],
    ['604800', '7 days'],
    ['ever', 'For ever'],
    ['other', 'Other …'],
  ];
  if (kept) options.unshift(['keep', `Keep what it has: ${kept}`]);
  const seconds = h('input', {
    type: 'number',
    min: 1,
    step: 1,
    'aria-label': 'Seconds',
    placeholder: 'Seconds',
    hidden: true,
  });
  const select = choice(options, chosen, {
    onchange: () => {
      seconds.hidden = select.value !== 'other';
      seconds.required = !seconds.hidden;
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
  return Number(select.value === 'other' ? seconds.value : select.value);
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
    title: item ? 'Edit' : 'New item',
    body: [form.all, theirs],
    action: 'Save',
    work: async () => {
      const name = item ? key : form.key.value;
      try {
        await save(name, there, form);
      } catch (fault) {
        if (!(fault instanceof Refusal && fault.status === 412)) throw fault;
        if (!item) throw new Error('There is an item with this key already');
        there = await readItem(name);
        if (!there) throw new Error('The item is gone meanwhile. Save again to make it anew');
        show(
          theirs,
          h('h3', {}, 'What is there now'),
          h('pre', { class: 'text' }, marked(pretty(there.value).slice(0, 4000), true)),
        );
        throw new Error('Somebody has changed the item since you opened it. Save again to write over it');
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
  const value = h('textarea', { rows: 14, spellcheck: 'false', required: !isText, class: 'code' });
  value.value = before;
  const metadata = h('textarea', { rows: 4, spellcheck: 'false', class: 'code' });
  metadata.value = item ? pretty(item.metadata) : '{"tags": []}';
  const seconds = item && secondsLeft(item);
  const kept = item !== null && (seconds === null ? 'for ever' : duration(seconds));
  const lifetime = lifetimes(item ? 'keep' : 'default', kept);
  const name = h('input', { required: true, autocomplete: 'off', spellcheck: 'false', value: key });
  const about = isText ? 'Text, as it is' : 'JSON: text stands in quotes';
  const all = [
    item ? h('p', {}, foreign(key)) : labelled('Key', name),
    labelled('Value', value, about),
    labelled('Time to live', lifetime.select),
    lifetime.seconds,
    h(
      'details',
      {},
      h('summary', {}, 'Tags and other metadata'),
      labelled('JSON', metadata, 'Such as {"tags": ["user"]}'),
    ),
  ];
  return { all, key: name, value, metadata, lifetime, isText, before, metadataBefore: metadata.value };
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
    if (fault) throw new Error(`The ${name} is no JSON: ${fault}`);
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
