/**
 * Records what JSON changes in a loader's result, and repairs that on a hit.
 *
 * An item's value is plain JSON, which any program can read. Its metadata holds a *plan* that mirrors the result.
 */

import { describe, isPlainObject, NotJson, placeOf } from './json.js';

/** The distinct plans of several elements, and runs of `[number of a plan, length]`. */
type Elements = { plans: Plan[]; runs: [number, number][] };

/**
 * A part that comes back unchanged has the plan 0. An object's `values` go by position, which the cache keeps, so a large map needs no
 * larger plan than an array. Only the properties that are undefined, and therefore `absent` from JSON, are named.
 */
export type Plan =
  | 0
  | 'Date'
  | 'Buffer'
  | 'undefined'
  | '-0'
  | Elements
  | { values: Elements | 0; absent?: string[]; hasNoPrototype?: true };

/** Takes a value that `checkJson` accepts, or bytes. Throws `NotJson` if a part of it would come back changed. */
export function planOf(value: unknown, path: (string | number)[] = []): Plan {
  if (typeof value !== 'object' || value === null)
    return value === undefined ? 'undefined' : Object.is(value, -0) ? '-0' : 0;
  const planAt = (step: string | number) => {
    path.push(step);
    const plan = planOf((value as Record<string, unknown>)[step], path);
    path.pop();
    return plan;
  };
  // Names also identify the classes of another realm, such as a test runner's sandbox.
  const kind = Object.getPrototypeOf(value)?.constructor?.name;
  if (value instanceof Uint8Array && (kind === 'Buffer' || kind === 'Uint8Array')) return kind === 'Buffer' ? kind : 0;
  const names = Object.keys(value);
  const hasSymbols = Object.getOwnPropertySymbols(value).some((one) => ({}).propertyIsEnumerable.call(value, one));
  if (!hasSymbols) {
    if (kind === 'Date' && names.length === 0) return kind;
    if (Array.isArray(value) && kind === 'Array' && names.length === value.length)
      return ofElements(value.map((_, at) => planAt(at)));
    if (isPlainObject(value) && typeof Object(value).toJSON !== 'function') {
      const plans = names.map(planAt);
      const values = ofElements(plans.filter((plan) => plan !== 'undefined'));
      const absent = names.filter((_, at) => plans[at] === 'undefined');
      const hasNoPrototype = Object.getPrototypeOf(value) === null;
      if (!values && absent.length === 0 && !hasNoPrototype) return 0;
      return { values, ...(absent.length > 0 && { absent }), ...(hasNoPrototype && { hasNoPrototype }) };
    }
  }
  throw new NotJson(`${placeOf(path)} is ${describe(value)} that would come back changed`, 'convert it');
}

function ofElements(all: Plan[]): Elements | 0 {
  if (!all.some(Boolean)) return 0;
  const [numbers, plans, runs] = [new Map<string, number>(), [] as Plan[], [] as [number, number][]];
  for (const plan of all) {
    const text = JSON.stringify(plan);
    const number = numbers.get(text) ?? plans.push(plan) - 1;
    numbers.set(text, number);
    const last = runs.at(-1);
    if (last?.[0] === number) last[1]++;
    else runs.push([number, 1]);
  }
  return { plans, runs };
}

/** Returns the result. It changes the data in place. */
export function repair(data: unknown, plan: Plan): unknown {
  if (plan === 0) return data;
  if (plan === 'Date') return new Date(data as string);
  if (plan === 'Buffer') return Object(globalThis).Buffer.from(data);
  if (plan === 'undefined') return undefined;
  if (plan === '-0') return -0;
  if ('runs' in plan) return repairEach(data, plan);
  if (plan.values) repairEach(data, plan.values, Object.keys(data as object));
  // A name such as `__proto__` must never reach the prototype.
  for (const name of plan.absent ?? [])
    Object.defineProperty(data, name, { enumerable: true, writable: true, configurable: true });
  return plan.hasNoPrototype ? Object.setPrototypeOf(data, null) : data;
}

/** Repairs the elements of an array, or the properties of an object that has these `names`. */
function repairEach(data: unknown, { plans, runs }: Elements, names?: string[]): unknown {
  const parts = data as Record<string | number, unknown>;
  const count = (names ?? (data as unknown[])).length;
  let start = 0;
  for (const [number, length] of runs) {
    const end = Math.min(start + length, count);
    for (let at = start; plans[number] && at < end; at++) {
      const step = names ? names[at] : at;
      parts[step] = repair(parts[step], plans[number]);
    }
    start = end;
  }
  return data;
}
