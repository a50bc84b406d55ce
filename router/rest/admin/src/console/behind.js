// The Write-behind screen: writes that the backends have not received yet, and those that they rejected.

import { call, callText, may } from './api.js';
import { button, foreign, h, show } from './dom.js';
import { ask, attempt, follow, say } from './parts.js';
import { bytes, count, duration, many, moment } from './text.js';
import { card, controls, emptyState, numeric, table } from './widgets.js';

const BEHIND_SECONDS = 5;

/** Whether anything has been written behind since the nodes started. */
export async function usesWriteBehind() {
  const { backends } = JSON.parse(await callText('GET', 'cache/write-behind'));
  return backends.some((/** @type {any} */ one) => one.written_items + one.waiting_items + one.dead_letters > 0);
}

/**
 * @param {HTMLElement} main
 * @param {Record<string, string>} _
 * @param {AbortSignal} signal
 */
export const behindScreen = (main, _, signal) =>
  follow(BEHIND_SECONDS, signal, async () => {
    const { backends } = await call('GET', 'cache/write-behind', { signal });
    const { dead_letters: letters } = await call('GET', 'cache/write-behind/dead-letters', { signal });
    if (!signal.aborted) show(main, card('Pending writes', queues(backends)), refused(letters));
  });

/** @param {any[]} backends */
function queues(backends) {
  if (!backends.length)
    return emptyState(
      'No writes are pending',
      'Items with the strategy write_behind are written to a backend in the background.',
    );
  const rows = backends.map((one) => [
    one.backend,
    count(one.waiting_items),
    one.waiting_items ? duration(one.oldest_seconds) : '–',
    count(one.written_items),
    count(one.retries),
  ]);
  return table('Pending writes', ['Backend', ...['Pending', 'Oldest', 'Written', 'Retries'].map(numeric)], rows, {
    class: 'stacks',
  });
}

/** @param {any[]} letters */
function refused(letters) {
  if (!letters.length) return [];
  const rows = letters.map((letter) => [
    h('code', {}, foreign(letter.key)),
    letter.backend,
    bytes(letter.size),
    moment(letter.since),
    foreign(letter.reason),
    may('write') &&
      h(
        'div',
        { class: 'actions' },
        button('Retry', () => attempt(() => replay(letter.key))),
        button('Delete', () => attempt(() => removeRefused(letter.key)), { class: 'danger' }),
      ),
  ]);
  return card(
    { title: 'Dead letters', about: 'The backend rejected these writes. The items are still in memory.' },
    table('Dead letters', ['Key', 'Backend', numeric('Size'), 'Since', 'Reason', controls()], rows, {
      class: 'stacks',
    }),
  );
}

/** @param {string} key */
async function replay(key) {
  const { replayed_count: done } = await call('POST', 'cache/write-behind/dead-letters', { query: { key } });
  say(`${many(done, 'item')} will be written again`);
}

/** @param {string} key */
const removeRefused = (key) =>
  ask({
    title: 'Delete this item?',
    body: [
      h('p', {}, foreign(key)),
      h('p', {}, 'It is deleted from memory and from the backend, which may have an older value.'),
    ],
    action: 'Delete',
    isDanger: true,
    work: async () => {
      const { deleted_count: done } = await call('DELETE', 'cache/write-behind/dead-letters', { query: { key } });
      say(`${many(done, 'item')} deleted`);
    },
  });
