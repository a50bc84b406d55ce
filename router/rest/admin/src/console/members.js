// Shows a hash, set, sorted set or list as a table whose rows can be added, edited and removed.
//
// The rows come from the item's value, which was read with `peek`, so looking at them does not count as an access. Changes go to the
// `members` endpoint, which leaves all other members as they are.

import { call, fitsPath, may, session, told } from './api.js';
import { button, choice, foreign, h, marked, show } from './dom.js';
import { readItem } from './item.js';
import { members } from './json.js';
import { ask, say } from './parts.js';
import { hasWildcards, patternTest } from './search.js';
import { count, duration, many } from './text.js';
import { controls, emptyState, iconButton, numeric, table } from './widgets.js';

/** @typedef {import('./item.js').Item} Item */
/** @typedef {{name: string, value: string}} MemberRow A list's index is its name. A set's members have an empty value. */

/**
 * @typedef {object} Structure
 * @property {string} type Its name in the `members` endpoint.
 * @property {string} noun
 * @property {string} name The heading of the first column.
 * @property {string} value The heading of the second column, or empty if there is none.
 * @property {(row: MemberRow) => object} set
 * @property {(row: MemberRow) => object} remove
 */

/** @type {Record<string, Structure>} */
export const STRUCTURES = {
  hash: {
    type: 'hash',
    noun: 'field',
    name: 'Field',
    value: 'Value',
    set: ({ name, value }) => ({ op: 'set', field: name, value }),
    remove: ({ name }) => ({ op: 'remove', field: name }),
  },
  set: {
    type: 'set',
    noun: 'member',
    name: 'Member',
    value: '',
    set: ({ name }) => ({ op: 'set', member: name }),
    remove: ({ name }) => ({ op: 'remove', member: name }),
  },
  sorted_set: {
    type: 'sorted_set',
    noun: 'member',
    name: 'Member',
    value: 'Score',
    set: ({ name, value }) => ({ op: 'set', member: name, score: parseScore(value) }),
    remove: ({ name }) => ({ op: 'remove', member: name }),
  },
  list: {
    type: 'list',
    noun: 'element',
    name: 'Index',
    value: 'Value',
    set: ({ name, value }) => ({ op: 'set', index: Number(name), value }),
    remove: ({ name }) => ({ op: 'remove', index: Number(name) }),
  },
};

const MEMBERS_PER_PAGE = 50;
/** A cell shows at most this many characters. The editor has all of them. */
const CELL_MAX = 500;

/** The filter and page of the open structure, which survive a change. */
const memberView = { key: '', filter: '', offset: 0 };

/**
 * Returns a score as the API takes it.
 * @param {string} text
 */
function parseScore(text) {
  const score = text.trim();
  if (/^[+-]?inf$/i.test(score)) return score.startsWith('-') ? '-inf' : 'inf';
  if (!score || !Number.isFinite(Number(score))) throw new Error('The score must be a number, inf or -inf');
  return Number(score);
}

/**
 * Returns the whole seconds that a field of a hash has left, or null if it has no TTL.
 * @param {Item} item
 * @param {string | undefined} name
 */
function fieldSecondsLeft({ about, readAt }, name) {
  const ttls = about.field_ttls_ms;
  if (!ttls || name === undefined || !Object.hasOwn(ttls, name)) return null;
  return Math.max(1, Math.ceil((ttls[name] - (performance.now() - readAt)) / 1000));
}

/**
 * Makes the input for the TTL of a hash field. Storing a value clears the TTL, so `changes` sets it again.
 * @param {Item} item
 * @param {MemberRow | null} row
 */
function ttlEditor(item, row) {
  const shown = String(fieldSecondsLeft(item, row?.name) ?? '');
  const { field, read } = memberField('TTL in seconds', shown);
  const changes = (/** @type {string} */ name) => {
    const text = read().trim();
    if (!/^\d*$/.test(text)) throw new Error('The TTL must be a whole number of seconds, or empty for no expiry');
    const ttl = text === shown ? fieldSecondsLeft(item, row?.name) : Number(text);
    return ttl ? [{ op: 'expire', field: name, ttl }] : [];
  };
  return { field, changes };
}

/**
 * Returns a structure's rows. Those of a sorted set are in the order of their scores.
 * @param {Item} item
 * @returns {MemberRow[]}
 */
function memberRows({ value, about }) {
  const rows = members(value).map((member, index) => {
    const text = member.value.startsWith('"') ? JSON.parse(member.value) : member.value;
    if (about.structure === 'set') return { name: text, value: '' };
    return { name: member.name === null ? String(index) : JSON.parse(member.name), value: text };
  });
  const score = (/** @type {MemberRow} */ row) => Number(row.value.replace('inf', 'Infinity'));
  return about.structure === 'sorted_set' ? rows.sort((one, other) => score(one) - score(other) || 0) : rows;
}

/**
 * Applies changes to a structure in one step.
 * @param {string} key
 * @param {Structure} structure
 * @param {object[]} changes
 * @param {number} [ttl]
 */
export function changeMembers(key, { type }, changes, ttl) {
  if (session.backend && session.backend !== 'memory') throw new Error('Structures exist only in the backend memory');
  return call('POST', `cache/members/${encodeURIComponent(key)}`, { body: JSON.stringify({ type, changes, ttl }) });
}

/**
 * Fails if a change would overwrite something that the table does not show. The endpoint has no conditions, so a write in the moment
 * between this check and the change goes unnoticed.
 * @param {Item} item
 * @param {MemberRow | null} seen The row that is edited or removed.
 * @param {string | null} newName The name of a member that is added.
 */
async function checkUnchanged(item, seen, newName) {
  const now = await readItem(item.key);
  if (!now || now.about.structure !== item.about.structure) throw new Error('The item no longer exists');
  const rows = memberRows(now);
  if (seen && !rows.some(({ name, value }) => name === seen.name && value === seen.value)) {
    throw new Error('Somebody has changed this row since you opened the item. Refresh it and try again');
  }
  if (rows.some(({ name }) => name === newName)) throw new Error('It exists already. Edit its row instead');
}

/**
 * Makes a field for a member's text. Text that a text area would change is edited as a JSON string.
 * @param {string} label
 * @param {string} text
 */
function memberField(label, text) {
  const isQuoted = /[\r\0]/.test(text);
  const field = h('textarea', { rows: 1, spellcheck: 'false', 'aria-label': label, placeholder: label });
  field.value = isQuoted ? JSON.stringify(text) : text;
  const read = () => {
    if (!isQuoted) return field.value;
    if (!/^".*"$/.test(field.value)) throw new Error('This text contains control characters, so keep it in quotes');
    return String(JSON.parse(field.value));
  };
  return { field, read };
}

/**
 * Makes the cells of a row that is being edited or added.
 * @param {Item} item
 * @param {Structure} structure
 * @param {MemberRow | null} row
 * @param {{saved: () => unknown, cancel: () => void, fail: (fault: unknown) => void}} then
 */
function rowEditor(item, structure, row, { saved, cancel, fail }) {
  const isList = structure.type === 'list';
  const hasNewName = !isList && (!row || structure.type === 'set');
  const [name, value] = [memberField(structure.name, row?.name ?? ''), memberField(structure.value, row?.value ?? '')];
  const sides = /** @type {Array<[string, string]>} */ (Object.entries({ right: 'Last', left: 'First' }));
  const side = choice(sides, 'right', { 'aria-label': 'Position' });
  const ttl = structure.type === 'hash' ? ttlEditor(item, row) : null;
  let isSaving = false;
  const save = async () => {
    // A second click must not push a second element.
    if (isSaving) return;
    isSaving = true;
    try {
      const wanted = { name: hasNewName ? name.read() : (row?.name ?? ''), value: value.read() };
      const isNew = hasNewName && wanted.name !== row?.name;
      const change = isList && !row ? { op: 'push', side: side.value, value: wanted.value } : structure.set(wanted);
      const changes = [change, ...(ttl?.changes(wanted.name) ?? [])];
      await checkUnchanged(item, row, isNew ? wanted.name : null);
      // The new member comes first, so that renaming the only member does not delete the key with its TTL.
      await changeMembers(item.key, structure, row && isNew ? [...changes, structure.remove(row)] : changes);
      await saved();
    } catch (fault) {
      fail(fault);
    } finally {
      isSaving = false;
    }
  };
  for (const { field } of [name, value, ...(ttl ? [ttl] : [])]) {
    field.onkeydown = (event) => {
      if (event.key === 'Escape') cancel();
      if (event.key !== 'Enter' || event.shiftKey || event.isComposing) return;
      event.preventDefault();
      save();
    };
  }
  return [
    hasNewName ? name.field : row ? foreign(row.name) : side,
    ...(structure.value ? [value.field] : []),
    ...(ttl ? [ttl.field] : []),
    [iconButton('check', 'Save', save), iconButton('close', 'Cancel', cancel)],
  ];
}

/**
 * @param {Item} item
 * @param {Structure} structure
 * @param {MemberRow} row
 * @param {boolean} isLast
 */
const removeRow = (item, structure, row, isLast) =>
  ask({
    title: `Remove this ${structure.noun}?`,
    body: [
      h('pre', { class: 'text' }, foreign((structure.type === 'list' ? row.value : row.name).slice(0, CELL_MAX))),
      isLast && h('p', {}, 'It is the last one, so the key is deleted too.'),
    ],
    action: 'Remove',
    isDanger: true,
    work: async () => {
      await checkUnchanged(item, row, null);
      await changeMembers(item.key, structure, [structure.remove(row)]);
    },
  });

/**
 * Returns the rows that contain a text, or that have a cell which matches it as a pattern. Case is ignored.
 * @param {MemberRow[]} rows
 * @param {string} filter
 */
function filteredRows(rows, filter) {
  if (!filter) return rows;
  const text = filter.toLowerCase();
  const matches = hasWildcards(text) ? patternTest(text) : () => false;
  const isFound = (/** @type {string} */ cell) => cell.includes(text) || matches(cell);
  return rows.filter(({ name, value }) => isFound(name.toLowerCase()) || isFound(value.toLowerCase()));
}

/**
 * Makes the table of a structure, with its filter and pages.
 * @param {Item} item
 * @param {() => Promise<unknown>} onchange Reads the item again.
 */
export function membersTable(item, onchange) {
  const structure = STRUCTURES[item.about.structure || ''];
  const [all, isEditable] = [memberRows(item), may('write') && fitsPath(item.key)];
  if (memberView.key !== item.key) Object.assign(memberView, { key: item.key, filter: '', offset: 0 });
  const [body, fault] = [h('div'), h('p', { class: 'fault', role: 'alert' })];
  const finish = async (/** @type {string} */ message) => {
    await onchange();
    say(message);
    /** @type {HTMLElement | null} */ (document.querySelector('#add-member'))?.focus({ preventScroll: true });
  };
  const then = {
    saved: () => finish('Saved'),
    cancel: () => {
      draw();
      add.focus();
    },
    fail: (/** @type {unknown} */ reason) => show(fault, told(reason)),
  };
  const cell = (/** @type {string} */ text) =>
    h('bdi', {}, marked(text.slice(0, CELL_MAX), true), text.length > CELL_MAX && ' …');
  const cells = (/** @type {MemberRow} */ row, /** @type {boolean} */ hasTtls) => {
    const remove = async () => (await removeRow(item, structure, row, all.length === 1)) && finish('Removed');
    const label = `${structure.noun} ${row.name.slice(0, 40)}`;
    const actions = [
      iconButton('edit', `Edit ${label}`, () => draw(row)),
      iconButton('remove', `Remove ${label}`, remove),
    ];
    const left = fieldSecondsLeft(item, row.name);
    const ttl = hasTtls ? [left === null ? '' : duration(left)] : [];
    return [cell(row.name), ...(structure.value ? [cell(row.value)] : []), ...ttl, isEditable && actions];
  };
  const turn = (/** @type {string} */ text, /** @type {number} */ pages) =>
    button(text, () => {
      memberView.offset += pages * MEMBERS_PER_PAGE;
      draw();
      filter.focus();
    });
  /** @param {MemberRow | null} [edited] Null stands for a new row. */
  const draw = (edited) => {
    const found = filteredRows(all, memberView.filter);
    if (memberView.offset >= found.length) memberView.offset = 0;
    const { offset } = memberView;
    const page = found.slice(offset, offset + MEMBERS_PER_PAGE);
    const hasTtls = structure.type === 'hash' && (edited !== undefined || Boolean(item.about.field_ttls_ms));
    const rows = page.map((row) => (row === edited ? rowEditor(item, structure, row, then) : cells(row, hasTtls)));
    if (edited === null) rows.unshift(rowEditor(item, structure, null, then));
    const second = structure.type === 'sorted_set' ? numeric(structure.value) : structure.value;
    const columns = [structure.name, ...(second ? [second] : []), ...(hasTtls ? [numeric('TTL')] : []), controls()];
    const pager = h(
      'p',
      { class: 'actions' },
      h('span', { class: 'faint' }, `${count(offset + 1)}–${count(offset + page.length)} of ${count(found.length)}`),
      offset > 0 && turn('Previous', -1),
      offset + page.length < found.length && turn('Next', 1),
    );
    show(fault);
    body.replaceChildren(
      rows.length
        ? table('Members', columns, rows, { class: `members ${structure.type}` })
        : emptyState('Nothing matches'),
      found.length > MEMBERS_PER_PAGE ? pager : '',
    );
    body.querySelector('textarea')?.focus();
  };
  const oninput = () => {
    Object.assign(memberView, { filter: filter.value, offset: 0 });
    draw();
  };
  const placeholder = `Filter ${many(all.length, structure.noun)}`;
  /** @type {HTMLInputElement} */
  const filter = h('input', {
    type: 'search',
    value: memberView.filter,
    placeholder,
    'aria-label': placeholder,
    oninput,
  });
  /** @type {HTMLButtonElement} */
  const add = button(`Add ${structure.noun}`, () => draw(null), { id: 'add-member' });
  draw();
  return h('div', {}, h('div', { class: 'search' }, filter, isEditable && add), fault, body);
}
