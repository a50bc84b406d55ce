// Values as they are stored. JSON.parse would round long numbers and move keys, so what is shown and saved is cut out of the answer.

const SCALAR = /[^,\]}\s]*/y;
const SPACE = /\s*/y;

/**
 * Returns the end of a sticky pattern's match at a position. Past the end of the text nothing matches, and `lastIndex` is reset to 0,
 * which would send the caller back to the start.
 * @param {RegExp} pattern
 * @param {string} text
 * @param {number} at
 */
function matchEnd(pattern, text, at) {
  pattern.lastIndex = at;
  return pattern.test(text) ? pattern.lastIndex : text.length;
}

/**
 * @param {string} text
 * @param {number} at
 */
function skipSpace(text, at) {
  return matchEnd(SPACE, text, at);
}

/**
 * Where the string ends that begins at a place.
 * @param {string} text
 * @param {number} at
 */
function stringEnd(text, at) {
  for (let end = text.indexOf('"', at + 1); end >= 0; end = text.indexOf('"', end + 1)) {
    let slashes = 0;
    while (text[end - 1 - slashes] === '\\') slashes += 1;
    if (slashes % 2 === 0) return end + 1;
  }
  return text.length;
}

/**
 * Where the value ends that begins at a place.
 * @param {string} text
 * @param {number} at
 */
function valueEnd(text, at) {
  if (text[at] === '"') return stringEnd(text, at);
  if (text[at] !== '{' && text[at] !== '[') return matchEnd(SCALAR, text, at);
  let depth = 0;
  let end = at;
  while (end < text.length) {
    const sign = text[end];
    if (sign === '"') {
      end = stringEnd(text, end);
      continue;
    }
    end += 1;
    if (sign === '{' || sign === '[') depth += 1;
    else if (sign === '}' || sign === ']') depth -= 1;
    if (depth === 0) break;
  }
  return end;
}

/** @typedef {{name: string | null, value: string}} Member The name as it is written, quotes and all; none in lists. */

/**
 * The first members of an object or a list, in their order. Other values, such as `null`, have none.
 * @param {string} text
 * @param {number} [max]
 */
export function members(text, max = Number.POSITIVE_INFINITY) {
  /** @type {Member[]} */
  const found = [];
  const isObject = text[0] === '{';
  if (!isObject && text[0] !== '[') return found;
  let at = skipSpace(text, 1);
  while (at < text.length - 1 && found.length < max) {
    let name = null;
    if (isObject) {
      const end = stringEnd(text, at);
      name = text.slice(at, end);
      at = skipSpace(text, skipSpace(text, end) + 1);
    }
    const end = valueEnd(text, at);
    found.push({ name, value: text.slice(at, end) });
    at = skipSpace(text, skipSpace(text, end) + 1);
  }
  return found;
}

/**
 * The text of a value deep inside; none if it is not there.
 * @param {string} text
 * @param {Array<string | number>} path
 * @returns {string | undefined}
 */
export function inside(text, ...path) {
  let found = text;
  for (const step of path) {
    const all = members(found, typeof step === 'number' ? step + 1 : undefined);
    const next = typeof step === 'number' ? all[step] : all.find((one) => one.name === JSON.stringify(step));
    if (!next) return undefined;
    found = next.value;
  }
  return found;
}

/**
 * JSON on lines of its own. Numbers, strings and the order of keys stay as they are.
 * @param {string} text
 */
export function pretty(text) {
  const out = [];
  let depth = 0;
  const line = () => `\n${'  '.repeat(depth)}`;
  for (let at = skipSpace(text, 0); at < text.length; at = skipSpace(text, at)) {
    const sign = text[at];
    if (sign === '{' || sign === '[') {
      const next = skipSpace(text, at + 1);
      if (text[next] === '}' || text[next] === ']') {
        out.push(sign, text[next]);
        at = next + 1;
        continue;
      }
      depth += 1;
      out.push(sign, line());
    } else if (sign === '}' || sign === ']') {
      depth -= 1;
      out.push(line(), sign);
    } else if (sign === ',') {
      out.push(sign, line());
    } else if (sign === ':') {
      out.push(': ');
    } else {
      const end = Math.max(valueEnd(text, at), at + 1);
      // A colon ends a name, not a number.
      out.push(text.slice(at, end));
      at = end;
      continue;
    }
    at += 1;
  }
  return out.join('');
}

/**
 * What a value is, as the API names it.
 * @param {string} text
 */
export function kindOf(text) {
  const kinds = { '"': 'string', '{': 'dictionary', '[': 'list', t: 'boolean', f: 'boolean', n: 'json' };
  return kinds[/** @type {keyof typeof kinds} */ (text.trimStart()[0])] || 'number';
}

/**
 * Why a text is no JSON; none if it is.
 * @param {string} text
 */
export function jsonFault(text) {
  try {
    JSON.parse(text);
    return undefined;
  } catch (fault) {
    return fault instanceof Error ? fault.message : String(fault);
  }
}
