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

/**
 * Returns a test for the API's patterns, for texts that the browser has already loaded.
 * @param {string} pattern
 * @returns {(text: string) => boolean}
 */
export function patternTest(pattern) {
  const tokens = pattern.match(/\[(?:!.|[^!])[^\]]*\]|./gsu) || [];
  const tests = tokens.map(characterTest);
  return (text) => {
    const characters = [...text];
    // Only the last star is ever extended. A regular expression with many stars could freeze the page.
    let [token, at, star, starEnd] = [0, 0, -1, 0];
    while (at < characters.length) {
      if (tokens[token] === '*') [star, starEnd, token] = [token, at, token + 1];
      else if (tests[token]?.(characters[at])) [token, at] = [token + 1, at + 1];
      else if (star >= 0) [token, at, starEnd] = [star + 1, starEnd + 1, starEnd + 1];
      else return false;
    }
    return tokens.slice(token).every((rest) => rest === '*');
  };
}

/**
 * @param {string} token A literal character, `?`, `[seq]` or `[!seq]`.
 * @returns {(character: string) => boolean}
 */
function characterTest(token) {
  const [, negation, inside] = /^\[(!?)(.+)\]$/s.exec(token) || [];
  if (!inside) return (character) => token === '?' || token === character;
  const ranges = [...inside.matchAll(/(.)(?:-(.))?/gsu)];
  return (character) =>
    ranges.some(([, first, last = first]) => first <= character && character <= last) !== Boolean(negation);
}
