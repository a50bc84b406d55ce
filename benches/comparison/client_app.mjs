// The TypeScript client's application in benches/clients: `node client_app.mjs URL`. With Valkey, it converts JSON itself.

import { ok } from 'node:assert';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';
import { Client } from 'ringhold-client';

/** @typedef {Record<string, (...args: any[]) => Promise<any>>} Calls */

const BATCH = 100;
const products = Object.entries(JSON.parse(readFileSync('products.json', 'utf8')));
const keys = products.map(([key]) => key);
const image = readFileSync('image');

/** @type {(url: string) => Calls} */
function ringhold(url) {
  const [cache, combining] = [new Client(url), new Client(url, { combine: 'all' })];
  const [get, set] = [cache.get.bind(cache), cache.set.bind(cache)];
  /** @type {(key: string) => void} */
  const fail = (key) => ok(false, `${key} is missing`);
  return {
    get,
    set,
    cached: cache.cached(fail, { ttl: 3600, key: (key) => key }),
    combined_set: combining.set.bind(combining),
    get_many: cache.getMany.bind(cache),
    set_many: cache.setMany.bind(cache),
    get_bytes: get,
    set_bytes: set,
  };
}

/** @type {(url: string) => Promise<Calls>} */
async function valkey(url) {
  const { createClient, commandOptions } = createRequire(import.meta.url)('redis');
  const cache = createClient({ url });
  await cache.connect();
  /** @type {(key: string) => Promise<unknown>} */
  const get = async (key) => JSON.parse(await cache.get(key));
  /** @type {(key: string, value: unknown) => Promise<unknown>} */
  const set = (key, value) => cache.set(key, JSON.stringify(value));
  return {
    get,
    set,
    cached: get,
    combined_set: set,
    get_many: async (names) => (await cache.mGet(names)).map((/** @type {string} */ text) => JSON.parse(text)),
    set_many: (/** @type {[string, unknown][]} */ pairs) =>
      cache.mSet(pairs.flatMap(([key, value]) => [key, JSON.stringify(value)])),
    get_bytes: (key) => cache.get(commandOptions({ returnBuffers: true }), key),
    set_bytes: (key, value) => cache.set(key, value),
  };
}

const url = process.argv[2];
const calls = url.startsWith('http') ? ringhold(url) : await valkey(url);
let next = 0;

/**
 * Makes calls until `end`, checks each result briefly, and returns the number of keys.
 * @param {string} name
 * @param {number} end
 */
async function repeat(name, end) {
  const [call, step] = [calls[name], name.endsWith('many') ? BATCH : 1];
  let count = 0;
  do {
    const at = next + step <= keys.length ? next : 0;
    next = at + step;
    if (name === 'get' || name === 'cached') ok((await call(keys[at])).id === at);
    else if (name === 'get_many') ok((await call(keys.slice(at, at + step))).at(-1).id === at + step - 1);
    else if (name === 'get_bytes') ok((await call('image')).length === image.length);
    else if (name === 'set_many') await call(products.slice(at, at + step));
    else await (name === 'set_bytes' ? call('upload', image) : call(...products[at]));
    count += step;
  } while (performance.now() < end);
  return count;
}

for await (const line of createInterface({ input: process.stdin })) {
  const [name, callers, seconds] = JSON.parse(line);
  const end = performance.now() + 1000 * seconds;
  const counts = await Promise.all(Array.from({ length: callers }, () => repeat(name, end)));
  console.log(`${counts.reduce((sum, count) => sum + count)}`);
}
process.exit();
