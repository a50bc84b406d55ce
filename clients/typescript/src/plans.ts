/**
 * Records what JSON changes in a loader's result, and repairs that on a hit.
 *
 * An item's value is plain JSON, which any program can read. Its metadata holds a *plan* that mirrors the result.
 */

import { describe, isPlainObject, NotJson, placeOf } from './json.js';

/** A part that comes back unchanged has the plan 0. An array has its distinct plans, and runs of `[number of a plan, length]`. */
export type Plan =
  | 0
  | 'Date'
  | 'Buffer'
  | 'undefined'
  | '-0'
  | { plans: Plan[]; runs: [number, number][] }
  | { fields: [string, Plan][]; hasNoPrototype?: true };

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
      const fields = names.map((name): [string, Plan] => [name, planAt(name)]).filter(([, plan]) => plan);
      if (Object.getPrototypeOf(value) === null) return { fields, hasNoPrototype: true };
      return fields.length > 0 ? { fields } : 0;
    }
  }
  throw new NotJson(`${placeOf(path)} is ${describe(value)} that would come back changed`, 'convert it');
}

function ofElements(all: Plan[]): Plan {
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
  if ('runs' in plan) {
    const items = data as unknown[];
    let at = 0;
    for (const [number, length] of plan.runs) {
      const end = Math.min(at + length, items.length);
      for (; at < end; at++) items[at] = repair(items[at], plan.plans[number]);
    }
    return items;
  }
  const record = data as Record<string, unknown>;
  // A name such as `__proto__` must never reach the prototype.
  for (const [name, inner] of plan.fields) {
    if (Object.hasOwn(record, name)) record[name] = repair(record[name], inner);
    else Object.defineProperty(record, name, { enumerable: true, writable: true, configurable: true });
  }
  return plan.hasNoPrototype ? Object.setPrototypeOf(record, null) : record;
}
