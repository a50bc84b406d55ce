/** Checks arguments at run time, because plain JavaScript has no compiler to do it, and an ignored argument can delete the wrong keys. */

import { hidesItsContent, isPlainObject } from './json.js';
import { forOneKey, forSelections, forSettings, forWrites, type Rule } from './unknown-options.js';
import type { Warn } from './warnings.js';

/** What the checks need from the client. */
interface Context {
  warn: Warn;
  namespace?: string;
}

/** Returns the argument to use, or throws a `TypeError`. `name` says which argument it is. */
type Check = (value: unknown, name: string, context: Context) => unknown;

function refuse(name: string, expected: string, value: unknown): never {
  // The value may be a secret, so only its type is named.
  const isInstance = isObject(value) && !isPlainObject(value);
  const type = value === null || Number.isNaN(value) ? `${value}` : isInstance ? value.constructor?.name : typeof value;
  throw new TypeError(`${name} must be ${expected} (got ${type})`);
}

const is =
  (expected: string, test: (value: unknown) => boolean): Check =>
  (value, name) =>
    test(value) ? value : refuse(name, expected, value);

const optional =
  (check: Check): Check =>
  (value, name, context) =>
    value === undefined || value === null ? undefined : check(value, name, context);

const isObject = (value: unknown): value is Record<string | symbol, unknown> =>
  typeof value === 'object' && value !== null;
const isText = (value: unknown) => typeof value === 'string';
const isTexts = (value: unknown) => Array.isArray(value) && value.every(isText);
const isTags = (value: unknown) => isText(value) || isTexts(value);

/** The method checks this one itself. */
const any: Check = (value) => value;
const text = is('a string', isText);
const flag = is('true or false', (value) => typeof value === 'boolean');
const count = is(
  'a whole number from 0',
  (value) => value === Infinity || (Number.isInteger(value) && Number(value) >= 0),
);
const finite = is('a finite number', Number.isFinite);
const callable = is('a function', (value) => typeof value === 'function');
const key = is('a string or a Uint8Array', (value) => isText(value) || value instanceof Uint8Array);
const keys = is('an array', Array.isArray);
const tags = is('an array of strings', isTags);
const bytes = is('a Uint8Array', (value) => value instanceof Uint8Array);
const contentType = is('a media type in ASCII', (value) => typeof value === 'string' && !/[^ -~]/.test(value));
/** A query would turn half of a surrogate pair into another character. */
const queryTags = is('an array of well-formed strings', (value) => isTags(value) && !/\p{Surrogate}/u.test(`${value}`));
const side = is("'left' or 'right'", (value) => value === 'left' || value === 'right');
/** A setting of the client, which may come from an environment variable. */
const setting: Check = (value, name) => {
  const amount = isText(value) && value !== '' ? Number(value) : value;
  return typeof amount === 'number' && amount >= 0 ? amount : refuse(name, 'a number from 0', value);
};

/** Built-in objects, such as a RegExp or a Date, keep their content outside their properties, so they would pass for `{}`. */
const isRecord = (value: unknown): value is Record<string, unknown> =>
  isObject(value) &&
  (isPlainObject(value) || Object.prototype.toString.call(value) === '[object Object]') &&
  !(Symbol.iterator in value) &&
  typeof value.then !== 'function';

/** An instance of a class whose content is private would pass for `{}` too. */
const hasFields = (value: unknown) => isRecord(value) && !hidesItsContent(value);

/** An application's own settings may use these names for other things. With a value of another type, the option is unknown. */
const COMMON_NAMES = new Map<string, (value: unknown) => boolean>([
  ['backend', isText],
  ['strategy', isText],
  ['metadata', isRecord],
]);

/** An object with these properties, and those that `rule` ignores. One that is null or undefined counts as absent, unless it is `required`. */
function options(checks: Record<string, Check>, rule: Rule, ...required: string[]): Check {
  const all = Object.keys(checks);
  return (value, name, context) => {
    const given: Record<string, unknown> = Object(value);
    const names = all.filter((field) => given[field] == null || (COMMON_NAMES.get(field)?.(given[field]) ?? true));
    // Options may also be getters, or the static fields of a class.
    const hasOptions = (isRecord(value) || typeof value === 'function') && names.some((field) => field in given);
    if (!hasFields(value) && !hasOptions)
      return refuse(name, `an object such as { ${names.slice(0, 2).join(', ')} }`, value);
    for (const field of Object.keys(given)) {
      if (names.includes(field) || given[field] === undefined) continue;
      const objection = rule({ name: field, given, known: names, namespace: context.namespace });
      const message = `${name} has the unknown option ${field}, which ${objection ?? 'is ignored'}; the options are ${names.join(', ')}`;
      if (objection) throw new TypeError(message);
      context.warn(`option ${field}`, message);
    }
    const checked: Record<string, unknown> = {};
    for (const field of names) {
      if (required.includes(field) || (given[field] !== undefined && given[field] !== null))
        checked[field] = checks[field](
          given[field],
          `The option ${field} in ${name[0].toLowerCase()}${name.slice(1)}`,
          context,
        );
    }
    return checked;
  };
}

const some = (checks: Record<string, Check>, rule = forWrites) => optional(options(checks, rule));

const entries: Check = (value, name) => {
  const expected = 'an iterable of [key, value] pairs';
  if (!isObject(value) || !(Symbol.iterator in value)) return refuse(name, expected, value);
  const pairs = [...(value as unknown as Iterable<unknown>)];
  return pairs.every((pair) => Array.isArray(pair) && pair.length === 2) ? pairs : refuse(name, expected, value);
};

const fields: Check = (value, name, context) => {
  if (isObject(value) && Symbol.iterator in value) return entries(value, name, context);
  return hasFields(value) ? value : refuse(name, 'an object or pairs', value);
};

const serializer = is(
  'an object with the methods stringify and parse',
  (value) => typeof Object(value).stringify === 'function' && typeof Object(value).parse === 'function',
);

const storage = { backend: text, strategy: text, metadata: any };
const inBackend = some({ backend: text }, forOneKey);
const selection = { pattern: text, backend: text };
const conditions = { ifAbsent: flag, ifVersion: text };
// The options of `getOrLoad` extend those of an item, so a program may pass one object to both.
const item = { ttl: finite, staleTtl: finite, tags, lease: any, ...storage };
// The tags of a load often come from data, so one that is not a string only keeps its result from being cached.
const loadTags = is('an array of strings', (value) => isText(value) || Array.isArray(value));
const load = { ttl: any, staleTtl: any, tags: loadTags, lease: any, serializer, ...storage };
const counter = { min: any, max: any, ttl: finite, ...storage };
const change = some({ ttl: finite });
const range = some({ limit: count, reverse: flag }, forOneKey);
const amount = optional(finite);

/** Without a pattern, `clear` deletes everything. So what may be a criterion that the caller has failed to find is refused. */
const clearing: Check = (value, name, context) => {
  const checked = options(selection, forSelections)(value, name, context);
  const given = value as Record<string, unknown>;
  const missing = ['pattern', ...Object.keys(given)].find(
    (field) => field !== 'backend' && field in given && given[field] == null,
  );
  if (!missing || given.pattern != null) return checked;
  throw new TypeError(`${name} has no value for ${missing}; give a pattern, or call clear() to delete all items`);
};

const OPERATIONS = new Map<unknown, Check>(
  Object.entries<Record<string, Check>>({
    get: {},
    delete: {},
    set: { value: any, ...item },
    incr: { by: any, ...counter },
  }).map(([op, own]) => [
    op,
    options(
      { op: any, key, backend: text, ...conditions, ...own },
      op === 'delete' ? forOneKey : forWrites,
      'key',
      'value',
    ),
  ]),
);

const operations: Check = (value, name, context) =>
  (keys(value, name, context) as unknown[]).map((operation, at) => {
    const check = OPERATIONS.get(Object(operation).op);
    if (!check) throw new TypeError(`Operation ${at} of transact needs an op of ${[...OPERATIONS.keys()].join(', ')}`);
    return check(operation, `Operation ${at} of transact`, context);
  });

const localCache = options({ maxItems: setting, maxBytes: setting, maxAge: setting, prefix: text }, forSettings);

export const clientOptions = some(
  {
    apiKey: is('a string or a function', (value) => isText(value) || typeof value === 'function'),
    namespace: (value, name, context) => (typeof value === 'number' ? `${value}` : text(value, name, context)),
    timeout: setting,
    retries: setting,
    localCache: (value, name, context) =>
      value === true ? {} : value === false ? undefined : localCache(value, name, context),
    combine: is("'none', 'reads' or 'all'", (value) => ['none', 'reads', 'all'].includes(value as string)),
    onError: callable,
    fetch: callable,
  },
  forSettings,
);

/** The parameters of the methods that return a promise. */
const ASYNC_METHODS: Record<string, Check[]> = {
  get: [key, inBackend],
  getItem: [key, inBackend],
  set: [key, any, some({ ...item, ...conditions })],
  getRaw: [key, inBackend],
  setRaw: [
    key,
    bytes,
    some({ contentType, ttl: finite, tags: queryTags, backend: text, strategy: text, ...conditions }),
  ],
  delete: [key, some({ ifVersion: text, backend: text }, forOneKey)],
  touch: [key, optional(finite), inBackend],
  incr: [key, any, some(counter)],
  getMany: [keys, inBackend],
  setMany: [entries, some(item)],
  deleteMany: [keys, inBackend],
  transact: [operations],
  invalidate: [options({ tags, ...selection }, forSelections)],
  clear: [clearing],
  stats: [inBackend],
  getConfig: [inBackend],
  // The router refuses the fields that it does not know.
  updateConfig: [is('an object such as { defaultTtl }', hasFields)],
  warm: [fields, some({ ttl: finite, tags, backend: text }, () => 'a warm-up cannot apply')],
  warmFrom: [text, some({ ...selection, itemsPerSecond: finite }, () => 'a warm-up cannot apply')],
  getOrLoad: [key, callable, options(load, forWrites)],
  hset: [key, fields, change],
  hget: [key, key],
  hgetall: [key],
  hdel: [key, keys],
  hincr: [key, key, amount, change],
  sadd: [key, keys, change],
  srem: [key, keys],
  sismember: [key, key],
  smembers: [key],
  zadd: [key, fields, change],
  zincr: [key, key, amount, change],
  zrem: [key, keys],
  zscore: [key, key],
  zrange: [key, range],
  push: [key, keys, some({ side, ttl: finite })],
  pop: [key, some({ side }, forOneKey)],
  lrange: [key, range],
  size: [key],
};

const signal = is('an AbortSignal', (value) => typeof Object(value).addEventListener === 'function');
const tagsOf = is('an array of strings, or a function', (value) => isTags(value) || typeof value === 'function');

const OTHER_METHODS: Record<string, Check[]> = {
  export: [some(selection, forSelections)],
  keys: [some({ ...selection, tag: text }, forSelections)],
  events: [some({ ...selection, kinds: is('an array of strings', isTexts), signal, reconnect: flag }, forSelections)],
  cached: [callable, options({ key: callable, ...load, tags: tagsOf }, forWrites, 'key')],
};

/** Makes each method of the client check its arguments first. A method that returns a promise rejects it instead of throwing. */
export function checkArguments<C extends object>(prototype: C, contextOf: (client: C) => Context): void {
  for (const [name, checks] of Object.entries({ ...ASYNC_METHODS, ...OTHER_METHODS })) {
    const method = (prototype as Record<string, (...args: unknown[]) => unknown>)[name];
    const labels = checks.map((_, at) => `Argument ${at + 1} of ${name}`);
    function call(this: C, ...given: unknown[]): unknown {
      const args = isArrayCallback(given) ? given.slice(0, 1) : given;
      // Only a call without any argument means all items.
      if (name === 'clear' && args.length === 0) return method.call(this);
      if (args.some((value, at) => at >= checks.length && value !== undefined))
        throw new TypeError(
          `${name} takes ${checks.length} argument${checks.length === 1 ? '' : 's'}, not ${args.length}`,
        );
      return method.apply(
        this,
        checks.map((check, at) => check(args[at], labels[at], contextOf(this))),
      );
    }
    async function callAsync(this: C, ...given: unknown[]): Promise<unknown> {
      return call.apply(this, given);
    }
    const value = Object.defineProperty(name in ASYNC_METHODS ? callAsync : call, 'name', { value: name });
    Object.defineProperty(prototype, name, { value, writable: true, configurable: true });
  }
}

/** `keys.map(cache.get, cache)` passes each key with its index and the array. */
function isArrayCallback([value, at, array]: unknown[]): boolean {
  return Array.isArray(array) && typeof at === 'number' && array[at] === value;
}
