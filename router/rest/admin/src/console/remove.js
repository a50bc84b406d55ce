// Removes all that a search finds. The nodes say first what that is; nothing here can empty a namespace.

import { call, session } from './api.js';
import { foreign, h } from './dom.js';
import { ask, say } from './parts.js';
import { wanted } from './search.js';
import { count, many } from './text.js';

/**
 * @param {Record<string, string>} search
 * @param {() => void} after
 */
export async function removeFound(search, after) {
  const { pattern, tag } = wanted(search);
  // Without either all items would go.
  if (!pattern && !tag) throw new Error('Search for something first');
  const backend = session.backend || undefined;
  const remove = (/** @type {string} */ preview) =>
    tag
      ? call('POST', `cache/invalidate${preview}`, { body: JSON.stringify({ tags: [tag], backend }) })
      : call('POST', `cache/clear${preview}`, { query: { pattern, backend } });
  const { count: total, keys, complete } = await remove('/preview');
  if (!complete) throw new Error('Not all nodes responded, so the items cannot be counted. Try again later');
  const isDone = await ask({
    title: `Delete ${many(total, 'item')}?`,
    body: [
      h(
        'p',
        {},
        tag ? 'This deletes all items with the tag ' : 'This deletes all items whose keys match ',
        foreign(tag || pattern || ''),
        ` in the namespace ${session.namespace} and ${backend ? `the backend ${backend}` : 'all backends'}:`,
      ),
      h(
        'ul',
        { class: 'code' },
        keys.map((/** @type {string} */ key) => h('li', {}, foreign(key))),
      ),
      total > keys.length &&
        h(
          'p',
          {},
          `and ${many(total - keys.length, 'other')}. Matching items that are written in the meantime are deleted too.`,
        ),
    ],
    action: 'Delete',
    typed: count(total).replaceAll(',', ''),
    isDanger: true,
    work: async () => {
      const { deleted_count: done } = await remove('');
      say(`${many(done, 'item')} deleted`);
    },
  });
  if (isDone) after();
}
