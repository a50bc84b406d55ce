/** A program for the TypeScript client 0.3.0. It must keep compiling and working without any change. */

import { deepEqual, equal, rejects } from 'node:assert/strict';
import { deserialize, serialize } from 'node:v8';
import { Client, type Serializer } from 'ringhold-client';

const namespace = Math.random().toString(36).slice(2);
const cache = new Client(process.env.RINGHOLD_URL, { apiKey: process.env.CACHE_API_KEY, namespace });
const serializer: Serializer = { stringify: serialize, parse: deserialize };
const loads: string[] = [];

class Shop {
  constructor(readonly name: string) {}

  orders = cache.cached(
    function (this: Shop, article: number) {
      loads.push(this.name);
      return new Map([[article, new Date(0)]]);
    },
    {
      key(article) {
        return `${this.name}:${article}`;
      },
      ttl: 600,
      serializer,
    },
  );
}

const [north, south] = [new Shop('north'), new Shop('south')];
for (const shop of [north, south, north]) deepEqual(await shop.orders(7), new Map([[7, new Date(0)]]));
equal(await north.orders.invalidate.call(north, 7), true);
await north.orders(7);
deepEqual(loads, ['north', 'south', 'north']);
await rejects(cache.set('orders', { all: new Map() }), TypeError);

for await (const event of cache.events({ pattern: 'north:*', reconnect: true })) {
  equal(event.kind, 'ready');
  break;
}
await cache.close();
