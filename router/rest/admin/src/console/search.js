// What the text of a search means. Listing, deleting and watching keys all ask here, so they select the same keys.

/** @param {string} text */
export const hasWildcards = (text) => /[*?]|\[.+\]/s.test(text);

/**
 * Returns a pattern that matches only this text.
 * @param {string} text
 */
const literally = (text) => text.replace(/[[*?]/g, '[$&]');

/**
 * Returns how a search reads its text. A link without `by` names a literal prefix, whatever characters it has.
 * @param {Record<string, string>} search
 * @returns {'prefix' | 'pattern' | 'tag'}
 */
export function searchKind({ by, text = '' }) {
  if (by === 'tag' || by === 'pattern') return by;
  return by === 'auto' && hasWildcards(text) ? 'pattern' : 'prefix';
}

/**
 * Returns the API's parameters for a search.
 * @param {Record<string, string>} search
 */
export function wanted(search) {
  const [{ text }, kind] = [search, searchKind(search)];
  if (!text) return {};
  if (kind === 'tag') return { tag: text };
  return { pattern: kind === 'pattern' ? text : `${literally(text)}*` };
}
