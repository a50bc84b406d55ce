// Form fields for counts, sizes and times. They accept the same units as the command line (`src/units.rs`).

import { h } from './dom.js';

/**
 * @typedef {object} Measure
 * @property {(text: string) => number} parse Returns NaN for invalid text.
 * @property {(amount: number) => string} format Returns text that parses to exactly this amount.
 * @property {string} example
 */

/** @type {Array<[RegExp, string, number]>} The spellings of each unit, the one that is shown, and its milliseconds. */
const TIME_UNITS = [
  [/^(w|weeks?)$/i, '', 604800000],
  [/^(d|days?)$/i, 'd', 86400000],
  [/^(h|hrs?|hours?)$/i, 'h', 3600000],
  [/^(m|mins?|minutes?)$/i, 'm', 60000],
  [/^(s|secs?|seconds?)$/i, 's', 1000],
  [/^ms$/i, '', 1],
];

/** @type {Measure} */
export const AS_COUNT = {
  parse: (text) => (/^\d+$/.test(text) ? Number(text) : Number.NaN),
  format: String,
  example: '10000',
};

/** @type {Measure} Bytes. As in `redis.conf`, 1k is 1,000 bytes and 1kb is 1,024. */
export const AS_SIZE = {
  parse(text) {
    const found = /^(\d+(?:\.\d+)?) *(?:([kmgt])(b|ib?)?|b|bytes?)$/i.exec(text);
    if (!found) return AS_COUNT.parse(text);
    const [, number, prefix, binary] = found;
    const power = prefix ? 'kmgt'.indexOf(prefix.toLowerCase()) + 1 : 0;
    const size = Number(number) * (binary ? 1024 : 1000) ** power;
    // 0 means no limit, which a tiny size must not turn into.
    return size > 0 && size < 1 ? Number.NaN : Math.round(size);
  },
  format(size) {
    const power = [4, 3, 2, 1].find((one) => size > 0 && size % 1024 ** one === 0);
    return power ? `${size / 1024 ** power} ${'KMGT'[power - 1]}iB` : String(size);
  },
  example: '512 MiB',
};

/** @type {Measure} Whole seconds. */
export const AS_TIME = {
  parse(text) {
    // A capital M means months to some programs and minutes to others.
    if (!/^(\d+ *[a-z]+ *)+$/i.test(text) || /M(?![a-zA-Z])/.test(text)) return AS_COUNT.parse(text);
    let total = 0;
    let previous = Number.POSITIVE_INFINITY;
    for (const [, number, name] of text.matchAll(/(\d+) *([a-z]+)/gi)) {
      const unit = TIME_UNITS.find(([spellings]) => spellings.test(name))?.[2];
      if (!unit || unit >= previous) return Number.NaN;
      total += Number(number) * unit;
      previous = unit;
    }
    return total % 1000 === 0 ? total / 1000 : Number.NaN;
  },
  format(seconds) {
    const unit = TIME_UNITS.find(([, name, millis]) => name && seconds > 0 && (seconds * 1000) % millis === 0);
    return unit ? `${(seconds * 1000) / unit[2]}${unit[1]}` : String(seconds);
  },
  example: '90s or 1h30m',
};

/**
 * Makes a text field that keeps its form from being submitted while it holds no valid amount.
 * @param {Measure} measure
 * @param {number | null} amount
 * @param {Record<string, unknown>} [properties]
 */
export function amountField(measure, amount, properties = {}) {
  /** @type {HTMLInputElement} */
  const field = h('input', {
    value: typeof amount === 'number' && measure.format(amount),
    placeholder: measure === AS_COUNT ? false : `such as ${measure.example}`,
    autocomplete: 'off',
    oninput: () => {
      const isValid = Number.isFinite(amountIn(field, measure));
      field.setCustomValidity(isValid ? '' : `Enter a value such as ${measure.example}.`);
    },
    ...properties,
  });
  return field;
}

/**
 * Returns the amount in a field, or 0 if it is empty.
 * @param {HTMLInputElement} field
 * @param {Measure} measure
 */
export const amountIn = (field, measure) => measure.parse(field.value.trim() || '0');
