// The History screen: the revisions of the configuration, and rollbacks.

import { call } from './api.js';
import { button, foreign, h, labelled, show } from './dom.js';
import { ask, attempt, say } from './parts.js';
import { link } from './route.js';
import { callerName, many, moment } from './text.js';
import { badge, card, controls, emptyState, table } from './widgets.js';

const REVISIONS_SHOWN = 20;
/** The number of changes that a row shows until it is expanded. */
const CHANGES_SHOWN = 4;

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} parameters
 * @param {AbortSignal} signal
 */
export async function historyScreen(main, parameters, signal) {
  const query = { limit: REVISIONS_SHOWN, ...(parameters.before && { before: parameters.before }) };
  const load = async () => {
    const history = await call('GET', 'config/history', { query, signal });
    if (!signal.aborted) show(main, historyCard(history, load));
  };
  await attempt(load);
}

/**
 * @param {any} history
 * @param {() => Promise<void>} reload
 */
function historyCard(history, reload) {
  const returnButton = (/** @type {number} */ to) =>
    button(`Roll back to ${to}`, () => attempt(async () => (await rollBack(to)) && reload()));
  const rows = history.revisions.map((/** @type {any} */ one) => [
    [h('strong', {}, String(one.revision)), ' ', one.revision === history.revision && badge('current')],
    [h('time', {}, moment(one.at)), h('small', { class: 'faint' }, foreign(callerName(one.who)))],
    [
      h('code', {}, one.restores === null ? one.action : `${one.action} to ${one.restores}`),
      one.message && h('small', {}, foreign(one.message)),
    ],
    changeList(one.changes),
    one.revision !== history.revision && h('div', { class: 'actions' }, returnButton(one.revision)),
  ]);
  const older =
    history.next_before === null
      ? rows.length > 0 && returnButton(history.oldest_revision)
      : h('a', { href: link('history', { before: String(history.next_before) }) }, 'Older revisions');
  return h(
    'section',
    { class: 'history' },
    card(
      { title: 'Revisions', about: 'Every change of the configuration, quotas and cluster settings', tools: older },
      rows.length
        ? table('Revisions', ['Revision', 'When and who', 'Action', 'Changes', controls()], rows, { class: 'stacks' })
        : emptyState('The configuration has not been changed yet'),
    ),
  );
}

/** @param {any[]} changes */
function changeList(changes) {
  const line = (/** @type {any} */ change) =>
    h('div', { class: 'change' }, h('code', {}, change.path), ` ${change.before_text} → ${change.after_text}`);
  const rest = changes.slice(CHANGES_SHOWN);
  if (rest.length === 0) return changes.map(line);
  // A revision can have thousands of changes, so the rest is drawn only when it is asked for.
  const more = h('div', {});
  const expand = button(`Show ${many(rest.length, 'more change')}`, () => show(more, rest.map(line)));
  show(more, expand);
  return [...changes.slice(0, CHANGES_SHOWN).map(line), more];
}

/**
 * Previews a rollback, and applies exactly that preview once it is confirmed.
 * @param {number} to
 */
async function rollBack(to) {
  const preview = await call('POST', 'config/rollback', { body: JSON.stringify({ to, dry_run: true }) });
  if (preview.changes.length === 0) {
    say(`The configuration is already that of revision ${to}`);
    return false;
  }
  const message = h('input', { maxlength: 256 });
  return ask({
    title: `Roll back to revision ${to}?`,
    body: [
      h('div', { class: 'history' }, changeList(preview.changes)),
      preview.new_namespaces.length > 0 && h('p', {}, `This creates ${preview.new_namespaces.join(', ')} again.`),
      preview.effects.map((/** @type {string} */ effect) => h('p', { class: 'fault' }, effect)),
      labelled('Message for the history', message),
    ],
    action: 'Roll back',
    isDanger: preview.evicted_items > 0,
    work: async () => {
      const body = JSON.stringify({ to, revision: preview.revision, message: message.value });
      say((await call('POST', 'config/rollback', { body })).message);
    },
  });
}
