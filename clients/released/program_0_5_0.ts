/** A program for the TypeScript client 0.5.0. It must keep compiling and working without any change. */

import { deepEqual, equal } from 'node:assert/strict';
import { type ApiKey, Client, type ClientOptions, type Item, type RawItem, type RawOptions } from 'ringhold-client';

const reported: string[] = [];
const apiKey: ApiKey = async () => process.env.CACHE_API_KEY;
const settings: ClientOptions = {
  apiKey,
  namespace: Math.random().toString(36).slice(2),
  onError: (error) => void reported.push((error as Error).name),
};
const cache = new Client(process.env.RINGHOLD_URL, settings);

const content = Uint8Array.of(137, 80, 78, 71);
const options: RawOptions = { contentType: 'image/png', ttl: 600, tags: ['images'], ifAbsent: true };
const logo: RawItem = { content, contentType: 'image/png', version: await cache.setRaw('logo', content, options) };
deepEqual(await Promise.all(['logo', 'missing'].map(cache.getRaw, cache)), [logo, undefined]);
equal(await cache.invalidate({ tags: [...Array(200).keys()].map(String).concat('images') }), 1);

const prices = new Map([['lamp', 5]]);
equal(await cache.getOrLoad('prices', () => prices, { ttl: 600 }), prices);
deepEqual(reported, ['Warning']);

const item: Item<number> = { value: 5, version: await cache.set('price', 5, { ttl: 0 }), ttl: null, tags: [] };
deepEqual(await cache.getItem('price'), item);
await cache.close();
