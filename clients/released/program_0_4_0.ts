/** A program for the TypeScript client 0.4.0. It must keep compiling and working without any change. */

import { deepEqual, equal } from 'node:assert/strict';
import { Client } from 'ringhold-client';

const reported: string[] = [];
const settings = {
  url: process.env.RINGHOLD_URL,
  apiKey: process.env.CACHE_API_KEY,
  namespace: Math.random().toString(36).slice(2),
  onError: (error: unknown) => void reported.push((error as Error).name),
};
const cache = new Client(settings.url, settings);
deepEqual(reported, ['Warning']);

const opened = cache.cached((_shop: string) => new Date(0), { key: (shop) => `opened:${shop}`, ttl: 600 });
await opened('north');
equal(await opened('north'), '1970-01-01T00:00:00.000Z');
deepEqual(reported, ['Warning', 'Warning']);
await cache.close();
