// The Access screen, for administrators: API keys and the audit log.

import { call, session } from './api.js';
import { button, foreign, h, labelled, part, show } from './dom.js';
import { ask, attempt, copy, say } from './parts.js';
import { ago, callerName, moment } from './text.js';
import { badge, card, controls, emptyState, table } from './widgets.js';

const ENTRIES = 50;

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} _
 * @param {AbortSignal} signal
 */
export async function accessScreen(main, _, signal) {
  show(main, h('div', { id: 'keys' }), h('div', { id: 'audit' }));
  await Promise.all([attempt(() => listKeys(signal)), attempt(() => listEntries(signal, ''))]);
}

/** @param {AbortSignal} signal */
async function listKeys(signal) {
  if (!session.who?.is_authentication_on) {
    show(
      part('#keys'),
      card(
        'API keys',
        emptyState(
          'Authentication is off',
          'Anyone who can reach this router has full access. Set CACHE_AUTH_ENABLED=true to require API keys.',
        ),
      ),
    );
    return;
  }
  const { keys } = await call('GET', 'keys', { signal });
  const again = () => listKeys(signal);
  const rows = keys.map((/** @type {any} */ key) => [
    h('strong', {}, foreign(key.name)),
    key.scopes.map((/** @type {string} */ scope) => [badge(scope, scope === 'admin' ? 'warning' : 'neutral'), ' ']),
    key.namespaces ? key.namespaces.join(', ') : 'all',
    key.key_patterns ? h('code', {}, foreign(key.key_patterns.join(', '))) : 'all',
    key.last_used ? ago(key.last_used) : 'never',
    key.expires_at ? moment(key.expires_at) : 'never',
    h(
      'div',
      { class: 'actions' },
      button('Rotate', () => attempt(async () => (await rotate(key)) && again())),
      button('Revoke', () => attempt(async () => (await revoke(key)) && again()), { class: 'danger' }),
    ),
  ]);
  const tools = button('New API key', () => attempt(async () => (await create()) && again()), { class: 'main' });
  const columns = ['Name', 'Scopes', 'Namespaces', 'Key patterns', 'Last used', 'Expires', controls()];
  const list = rows.length ? table('API keys', columns, rows, { class: 'stacks' }) : emptyState('No API keys yet');
  show(part('#keys'), card({ title: 'API keys', tools }, list));
}

async function create() {
  const name = h('input', { required: true, autocomplete: 'off' });
  const scopes = ['read', 'write', 'admin'].map((scope) =>
    h('input', { type: 'checkbox', value: scope, checked: scope === 'read' }),
  );
  const [spaces, patterns] = [h('input', { autocomplete: 'off' }), h('input', { autocomplete: 'off' })];
  const days = h('input', { type: 'number', min: 1 });
  const words = (/** @type {HTMLInputElement} */ field) =>
    field.value
      .split(',')
      .map((word) => word.trim())
      .filter(Boolean);
  let text = '';
  const isMade = await ask({
    title: 'New API key',
    body: [
      labelled('Name', name, 'The application or person that will use it.'),
      h(
        'fieldset',
        {},
        h('legend', {}, 'Scopes'),
        scopes.map((box) => h('label', { class: 'option' }, box, box.value)),
      ),
      labelled('Namespaces', spaces, 'Separate them with commas. Leave it empty for all namespaces.'),
      labelled('Key patterns', patterns, 'Such as cart:*. Leave it empty for all keys.'),
      labelled('Expires after (days)', days, 'Leave it empty if the API key should not expire.'),
    ],
    action: 'Create',
    work: async () => {
      const [namespaces, keyPatterns] = [words(spaces), words(patterns)];
      const body = {
        name: name.value,
        scopes: scopes.filter((box) => box.checked).map((box) => box.value),
        ...(namespaces.length && { namespaces }),
        ...(keyPatterns.length && { key_patterns: keyPatterns }),
        ...(days.value && { expires_in: Number(days.value) * 86400 }),
      };
      text = (await call('POST', 'keys', { body: JSON.stringify(body) })).api_key;
    },
  });
  if (isMade) await hand(text);
  return isMade;
}

/**
 * Shows the secret of an API key, which cannot be retrieved later.
 * @param {string} text
 */
const hand = (text) =>
  ask({
    title: 'Copy the API key now',
    body: [
      h('p', {}, 'It will not be shown again.'),
      h('pre', { class: 'text' }, text),
      button('Copy', () => copy(text, 'API key')),
    ],
    action: 'Done',
  });

/** @param {{id: string, name: string}} key */
async function rotate({ id, name }) {
  let text = '';
  const isDone = await ask({
    title: `Rotate the API key ${name}?`,
    body: [h('p', {}, 'It gets a new secret. The old secret keeps working for one hour.')],
    action: 'Rotate',
    work: async () => {
      text = (await call('POST', `keys/${id}/rotate`, { body: '{"overlap":3600}' })).api_key;
    },
  });
  if (isDone) await hand(text);
  return isDone;
}

/** @param {{id: string, name: string}} key */
const revoke = ({ id, name }) =>
  ask({
    title: `Revoke the API key ${name}?`,
    body: [h('p', {}, 'Clients that use it are refused immediately.')],
    action: 'Revoke',
    isDanger: true,
    work: async () => say((await call('DELETE', `keys/${id}`)).message),
  });

/**
 * Shows how one field changed. A field that was created or removed has only one value.
 * @param {{field: string, before: string | null, after: string | null}} change
 */
function auditChange({ field, before, after }) {
  if (!before && (!after || (field.endsWith('_at_ms') && after === 'never'))) return null;
  const text = before === null ? String(after) : `${before || 'none'} → ${after || 'none'}`;
  return h('div', {}, h('span', { class: 'faint' }, `${field} `), foreign(text));
}

/**
 * @param {AbortSignal} signal
 * @param {string} cursor
 */
async function listEntries(signal, cursor) {
  const { entries, next_cursor: next } = await call('GET', 'audit', { query: { limit: ENTRIES, cursor }, signal });
  const rows = entries.map((/** @type {any} */ entry) => [
    h('time', {}, moment(entry.at)),
    foreign(callerName(entry.who)),
    h('code', {}, entry.action),
    entry.subject && h('code', {}, foreign(entry.subject)),
    entry.refusal ? h('span', { class: 'fault' }, foreign(entry.refusal)) : entry.changes.map(auditChange),
  ]);
  const page = (/** @type {string} */ text, /** @type {string} */ from) =>
    button(text, () => attempt(() => listEntries(signal, from)));
  const columns = ['Time', 'Caller', 'Action', 'Subject', 'Change'];
  show(
    part('#audit'),
    card(
      { title: 'Audit log', tools: [cursor && page('Newest', ''), next && page('Older', next)] },
      rows.length ? table('Audit log', columns, rows, { class: 'stacks audit' }) : emptyState('No entries yet'),
    ),
  );
}
