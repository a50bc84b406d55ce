/**
 * Reads and writes JSON without rounding an integer.
 *
 * An integer beyond 2^53 is read as a BigInt. A number of that size is written with an exponent, so that it is read as a number again.
 */

/** The shortest integer beyond 2^53 has 16 digits. Neither the routers nor `JSON.stringify` put white space before it. */
const MAY_HAVE_LARGE = /[:,[]-?\d{16}/;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.e+-]*/gi;

function replaceLarge(text: string, replace: (digits: string) => string): string {
  if (!MAY_HAVE_LARGE.test(text)) return text;
  const isLarge = (token: string) => /^-?\d{16,}$/.test(token) && !Number.isSafeInteger(Number(token));
  return text.replace(STRING_OR_NUMBER, (token) => (isLarge(token) ? replace(token) : token));
}

export function parseExactly<T>(text: string): T {
  // No stored string starts with this.
  let marker = '';
  const marked = replaceLarge(text, (digits) => {
    marker ||= `bigint ${Math.random()} `;
    return `"${marker}${digits}"`;
  });
  if (!marker) return JSON.parse(text);
  return JSON.parse(marked, (_, value) =>
    typeof value === 'string' && value.startsWith(marker) ? BigInt(value.slice(marker.length)) : value,
  );
}

export const stringifyExactly = (value: unknown) =>
  replaceLarge(JSON.stringify(value), (digits) => Number(digits).toExponential());

/** Returns text from which `parseExactly` gets the same result again, also for the numbers that `JSON.stringify` cannot write. */
export function stringifyParsed(parsed: unknown): string {
  // No stored string starts with this.
  let marker = '';
  const text = JSON.stringify(parsed, (_, value) => {
    const literal = literalOf(value);
    if (!literal) return value;
    marker ||= `number ${Math.floor(Math.random() * 2 ** 52)} `;
    return marker + literal;
  });
  return marker ? text.replace(new RegExp(`"${marker}(.+?)"`, 'g'), '$1') : text;
}

function literalOf(value: unknown): string | undefined {
  if (typeof value === 'bigint') return `${value}`;
  if (Object.is(value, -0)) return '-0';
  if (typeof value !== 'number' || Math.abs(value) <= Number.MAX_SAFE_INTEGER) return undefined;
  return Number.isFinite(value) ? value.toExponential() : `${Math.sign(value)}e999`;
}

/** Returns the sum of an increment. Beyond 64 bits, it can only be that of floating-point numbers. */
export function exactSum(sum: number | bigint): number {
  if (typeof sum === 'number' || BigInt.asIntN(64, sum) !== sum) return Number(sum);
  throw new RangeError(`The write was applied, but a number cannot hold the sum ${sum}; get or hget reads it exactly`);
}
