/** Refuses the values that `JSON.stringify` would silently empty, drop or turn into null. */

/** A part of a value would be lost. */
export class NotJson extends TypeError {
  constructor(
    /** Says which part, without quoting it. */
    readonly problem: string,
    advice: string,
  ) {
    super(`A value must be JSON or a Uint8Array, but ${problem}; ${advice}`);
  }
}

/** Throws a `TypeError` that names the part of the value that would be lost. A property that is undefined counts as absent. */
export function checkJson(value: unknown): void {
  const path: (string | number)[] = [];
  const ancestors = new Set<object>();
  const refuse = (what: string, advice = 'convert it, or give getOrLoad or cached a serializer'): never => {
    throw new NotJson(`${placeOf(path)} is ${what}`, advice);
  };

  function visit(given: unknown): void {
    if (typeof given === 'string' || typeof given === 'boolean' || given === null) return;
    // A Buffer has a `toJSON`, whose result does not become bytes again.
    if (ArrayBuffer.isView(given)) refuse(describe(given));
    if (given instanceof Date && Number.isNaN(given.getTime())) refuse('an invalid Date');
    const toJson = (given as { toJSON?: unknown } | undefined)?.toJSON;
    const item = unboxed(typeof toJson === 'function' ? toJson.call(given, `${path.at(-1) ?? 'value'}`) : given);
    if (item === undefined) refuse('undefined', 'use null in its place');
    if (typeof item === 'number' && !Number.isFinite(item)) refuse(`${item}`);
    if (['function', 'symbol', 'bigint'].includes(typeof item)) refuse(`a ${typeof item}`);
    if (typeof item === 'object' && item !== null) visitParts(item);
  }

  function visitParts(item: object): void {
    if (ancestors.has(item)) refuse('a circular reference');
    if (!Array.isArray(item) && hidesItsContent(item)) refuse(describe(item));
    ancestors.add(item);
    for (const step of Array.isArray(item) ? item.keys() : Object.keys(item)) {
      const part = (item as Record<string | number, unknown>)[step];
      path.push(step);
      if (part !== undefined || Array.isArray(item)) visit(part);
      path.pop();
    }
    ancestors.delete(item);
  }

  visit(value);
}

export const placeOf = (path: (string | number)[]) =>
  `value${path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${step}`)).join('')}`;

/** An instance of a class is stored as its properties, unless what it holds is elsewhere, as with a Map, an Error or a Promise. */
export function hidesItsContent(item: object): boolean {
  if (isPlainObject(item)) return false;
  if (item instanceof Error || typeof (item as { then?: unknown }).then === 'function') return true;
  if (Symbol.iterator in item) return !iteratesOverProperty(item as Iterable<unknown>);
  return Object.keys(item).length === 0 && hasMembers(item);
}

/** Getters, methods and hidden properties may give access to content that JSON does not see. */
function hasMembers(item: object): boolean {
  for (let layer = item; Object.getPrototypeOf(layer) !== null; layer = Object.getPrototypeOf(layer)) {
    if (Reflect.ownKeys(layer).some((name) => name !== 'constructor')) return true;
  }
  return false;
}

/** Whether an iterable yields just the elements of one of its public arrays, as a page of results may. */
function iteratesOverProperty(item: Iterable<unknown>): boolean {
  // Looking at the elements of an iterator would use them up.
  if (typeof (item as { next?: unknown }).next === 'function') return false;
  return Object.values(item)
    .filter(Array.isArray)
    .some((array) => {
      let count = 0;
      for (const element of item) if (count === array.length || element !== array[count++]) return false;
      return count === array.length;
    });
}

/** Also true for the objects of another realm, such as those of a test runner's sandbox. */
export function isPlainObject(item: object): boolean {
  const prototype = Object.getPrototypeOf(item);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

function unboxed(item: unknown): unknown {
  return item instanceof Number || item instanceof String || item instanceof Boolean ? item.valueOf() : item;
}

export function describe(item: object): string {
  return `an instance of ${item.constructor?.name || Object.prototype.toString.call(item).slice(8, -1)}`;
}
