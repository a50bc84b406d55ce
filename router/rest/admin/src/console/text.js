// How figures, times and unknown text are shown.

/** What cannot be seen, or turns the direction of what is around it. */
const HIDDEN = /[\p{Cc}\p{Cf}\p{Co}\p{Cn}\p{Zl}\p{Zp}\u115f\u1160\u3164\uffa0]|\u034f|[\u{fe00}-\u{fe0f}]/gu;

/**
 * A text in parts: what is seen as it is, and the code points of what is not. Line ends are only seen in keys.
 * @param {string} text
 * @param {boolean} hasLines
 * @returns {Array<{seen: string} | {hidden: string}>}
 */
export function parted(text, hasLines) {
  /** @type {Array<{seen: string} | {hidden: string}>} */
  const parts = [];
  let from = 0;
  for (const found of text.matchAll(HIDDEN)) {
    const at = found.index || 0;
    if (hasLines && (found[0] === '\n' || found[0] === '\t')) continue;
    if (at > from) parts.push({ seen: text.slice(from, at) });
    const code = found[0].codePointAt(0) || 0;
    parts.push({ hidden: code.toString(16).toUpperCase().padStart(4, '0') });
    from = at + found[0].length;
  }
  if (from < text.length) parts.push({ seen: text.slice(from) });
  return parts;
}

const GROUPED = new Intl.NumberFormat('en');

/** @param {number} value */
export const count = (value) => GROUPED.format(value);

/**
 * So many of something.
 * @param {number} value
 * @param {string} noun
 * @param {string} [plural]
 */
export const many = (value, noun, plural = `${noun}s`) => `${count(value)} ${value === 1 ? noun : plural}`;

/** @param {number} value */
export function bytes(value) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let at = 0;
  let rest = value;
  while (rest >= 1024 && at < units.length - 1) {
    rest /= 1024;
    at += 1;
  }
  return `${at === 0 || rest >= 100 ? Math.round(rest) : Number(rest.toFixed(1))}\u00a0${units[at]}`;
}

/**
 * A time in its two greatest units.
 * @param {number} seconds
 */
export function duration(seconds) {
  const whole = Math.max(0, Math.round(seconds));
  const units = [
    { name: 'd', seconds: 86400 },
    { name: 'h', seconds: 3600 },
    { name: 'min', seconds: 60 },
    { name: 's', seconds: 1 },
  ];
  const first = units.findIndex((unit) => whole >= unit.seconds);
  if (first < 0) return '0 s';
  const unit = units[first];
  const next = units[first + 1];
  const rest = next ? Math.floor((whole % unit.seconds) / next.seconds) : 0;
  return `${Math.floor(whole / unit.seconds)}\u00a0${unit.name}${rest > 0 ? ` ${rest}\u00a0${next.name}` : ''}`;
}

const THREE_DIGITS = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });
const COMPACT = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

/**
 * Formats a latency in milliseconds.
 * @param {number} micros
 */
export const millis = (micros) => `${THREE_DIGITS.format(micros / 1000)}\u00a0ms`;

/**
 * Formats a rate, with decimals only if it is small.
 * @param {number} value
 */
export const rate = (value) => count(Number(value.toFixed(value >= 10 ? 0 : value >= 1 ? 1 : 2)));

/**
 * Formats a number for a narrow place, such as 12.5K.
 * @param {number} value
 */
export const compact = (value) => COMPACT.format(value);

/**
 * Turns one of the API's messages into a sentence.
 * @param {string} text
 */
export const sentence = (text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.?!]$/.test(text) ? '' : '.'}`;

/**
 * How long ago a time was.
 * @param {string} time
 */
export function ago(time) {
  const seconds = (Date.now() - Date.parse(time)) / 1000;
  return seconds < 1 ? 'now' : `${duration(seconds)} ago`;
}

/** @param {string | number} time */
export const moment = (time) =>
  new Date(time).toLocaleString([], { dateStyle: 'medium', timeStyle: 'medium', hourCycle: 'h23' });

/**
 * Formats a percentage. One that is nearly 100 is rounded down, so that it does not claim to be complete.
 * @param {number} part
 */
export function percent(part) {
  if (part > 0 && part < 0.1) return '<0.1%';
  if (part > 99 && part < 100) return `${Math.floor(part * 10) / 10}%`;
  return `${part >= 10 ? Math.round(part) : Number(part.toFixed(1))}%`;
}

/**
 * Text for a shell.
 * @param {string} text
 */
export const quoted = (text) => `'${text.replaceAll("'", `'\\''`)}'`;

/**
 * Returns a key, or its prefix, as patterns see it. The API spells a binary key as U+0010 and percent-encoded bytes, but matches patterns
 * against the bytes, with U+FFFD for each one that is part of no character.
 * @param {string} key
 */
export function matchedAs(key) {
  if (!key.startsWith('\u0010')) return key;
  const character = /%[cd].%[89ab].|%e.(%[89ab].){2}|%f.(%[89ab].){3}|%../gi;
  return key.slice(1).replace(character, (encoded) => {
    try {
      return decodeURIComponent(encoded);
    } catch {
      return '\ufffd'.repeat(encoded.length / 3);
    }
  });
}

/**
 * Returns a caller's name as the manual has it.
 * @param {string} who
 */
export const callerName = (who) => (who === 'key of the settings' ? 'bootstrap key' : who);
