/** The calls for hashes, sets, sorted sets and lists, which Redis clients can use too. */

import { decodeText, encodeKey, encodeMember, type Key, keyPath } from './encoding.js';
import { apiError } from './errors.js';
import { exactSum } from './integers.js';
import { PAGE_SIZE } from './items.js';
import { inParts } from './parts.js';
import { Raw } from './raw.js';

export type Side = 'left' | 'right';

export interface ChangeOptions {
  /** The new TTL of the whole structure in seconds. Without it, the structure keeps its own, and a new one never expires. */
  ttl?: number;
}

export interface RangeOptions {
  limit?: number;
  /** Start at the highest score, or at the end of the list. */
  reverse?: boolean;
}

// Without the array among them, older compilers do not take `[['a', 1]]` for a list of pairs.
export type Pairs<V> = Readonly<Record<string, V>> | readonly (readonly [Key, V])[] | Iterable<readonly [Key, V]>;
type Score = number | 'inf' | '-inf';
type Member = { field: string; value: string; member: string; score: Score };
type Page = { type: string | null; size: number; members: Member[]; next_cursor: string | null };

export const pairs = <V>(given: Pairs<V>): (readonly [Key, V])[] =>
  Symbol.iterator in given ? [...(given as Iterable<readonly [Key, V]>)] : Object.entries(given);
const encodeScore = (score: number) => (score === Infinity ? 'inf' : score === -Infinity ? '-inf' : score);
const decodeScore = (score: Score) => (score === 'inf' ? Infinity : score === '-inf' ? -Infinity : Number(score));
const named = (op: string, members: readonly Key[]) => members.map((member) => ({ op, member: encodeMember(member) }));

/** Each change is atomic, and takes up to 1,000 members. A read or a removal of more takes several requests, so it is not atomic. */
export class Structures extends Raw {
  /** Stores fields of a hash, and returns how many are new. */
  async hset(key: Key, fields: Pairs<Key>, options?: ChangeOptions): Promise<number> {
    const changes = pairs(fields).map(([field, value]) => ({
      op: 'set',
      field: encodeMember(field),
      value: encodeMember(value),
    }));
    return this.#count(key, 'hash', changes, options);
  }

  async hget(key: Key, field: Key): Promise<Key | undefined> {
    return (await this.#members(key, 'hash', {}, field)).map(({ value }) => decodeText(value))[0];
  }

  async hgetall(key: Key): Promise<Map<Key, Key>> {
    return new Map(
      (await this.#members(key, 'hash')).map(({ field, value }) => [decodeText(field), decodeText(value)]),
    );
  }

  /** Removes fields, and returns how many existed. */
  async hdel(key: Key, fields: readonly Key[]): Promise<number> {
    const changes = fields.map((field) => ({ op: 'remove', field: encodeMember(field) }));
    return this.#remove(key, 'hash', changes);
  }

  /** Adds to a field, and returns the sum. */
  async hincr(key: Key, field: Key, by = 1, options?: ChangeOptions): Promise<number> {
    const changes = [{ op: 'increment', field: encodeMember(field), by }];
    return exactSum((await this.#change<number | bigint>(key, 'hash', changes, options))[0]);
  }

  /** Adds members to a set, and returns how many are new. */
  async sadd(key: Key, members: readonly Key[], options?: ChangeOptions): Promise<number> {
    return this.#count(key, 'set', named('set', members), options);
  }

  /** Removes members from a set, and returns how many existed. */
  async srem(key: Key, members: readonly Key[]): Promise<number> {
    return this.#remove(key, 'set', named('remove', members));
  }

  async sismember(key: Key, member: Key): Promise<boolean> {
    return (await this.#members(key, 'set', {}, member)).length > 0;
  }

  async smembers(key: Key): Promise<Set<Key>> {
    return new Set((await this.#members(key, 'set')).map(({ member }) => decodeText(member)));
  }

  /** Stores members of a sorted set with their scores, and returns how many are new. */
  async zadd(key: Key, scores: Pairs<number>, options?: ChangeOptions): Promise<number> {
    const changes = pairs(scores).map(([member, score]) => ({
      op: 'set',
      member: encodeMember(member),
      score: encodeScore(score),
    }));
    return this.#count(key, 'sorted_set', changes, options);
  }

  /** Adds to a member's score, and returns the sum. */
  async zincr(key: Key, member: Key, by = 1, options?: ChangeOptions): Promise<number> {
    const [sum] = await this.#change<Score>(
      key,
      'sorted_set',
      [{ op: 'increment', member: encodeMember(member), by }],
      options,
    );
    return decodeScore(sum);
  }

  /** Removes members from a sorted set, and returns how many existed. */
  async zrem(key: Key, members: readonly Key[]): Promise<number> {
    return this.#remove(key, 'sorted_set', named('remove', members));
  }

  async zscore(key: Key, member: Key): Promise<number | undefined> {
    return (await this.#members(key, 'sorted_set', {}, member)).map(({ score }) => decodeScore(score))[0];
  }

  /** Returns members with their scores, starting at the lowest. */
  async zrange(key: Key, options?: RangeOptions): Promise<[Key, number][]> {
    return (await this.#members(key, 'sorted_set', options)).map(({ member, score }) => [
      decodeText(member),
      decodeScore(score),
    ]);
  }

  /** Adds at least one value to a list, by default at its right end, and returns its length. */
  async push(
    key: Key,
    values: readonly Key[],
    { side = 'right', ttl }: ChangeOptions & { side?: Side } = {},
  ): Promise<number> {
    if (values.length === 0) throw new RangeError('push needs at least one value');
    const changes = values.map((value) => ({ op: 'push', side, value: encodeMember(value) }));
    return (await this.#change<number>(key, 'list', changes, { ttl }))[values.length - 1];
  }

  /** Removes and returns an element of a list, by default from its left end. */
  async pop(key: Key, { side = 'left' }: { side?: Side } = {}): Promise<Key | undefined> {
    const [value] = await this.#change<string | null>(key, 'list', [{ op: 'pop', side }]);
    return value === null ? undefined : decodeText(value);
  }

  async lrange(key: Key, options?: RangeOptions): Promise<Key[]> {
    return (await this.#members(key, 'list', options)).map(({ value }) => decodeText(value));
  }

  /** Returns the number of members of any structure. */
  async size(key: Key): Promise<number> {
    return (
      await this.transport.call<Page>('GET', keyPath('members', encodeKey(key)), undefined, { params: { limit: 1 } })
    ).size;
  }

  async #change<T>(key: Key, type: string, changes: object[], { ttl }: ChangeOptions = {}): Promise<T[]> {
    return (await this.post<{ results: T[] }>('members', key, { type, changes, ttl })).results;
  }

  async #count(key: Key, type: string, changes: object[], options?: ChangeOptions): Promise<number> {
    return (await this.#change<boolean>(key, type, changes, options)).filter(Boolean).length;
  }

  async #remove(key: Key, type: string, changes: object[]): Promise<number> {
    return (await inParts(changes, (part) => this.#change<boolean>(key, type, part))).filter(Boolean).length;
  }

  async #members(
    key: Key,
    type: string,
    { limit = Infinity, reverse }: RangeOptions = {},
    only?: Key,
  ): Promise<Member[]> {
    const path = keyPath('members', encodeKey(key));
    const name = only === undefined ? undefined : encodeMember(only);
    const members: Member[] = [];
    for (let cursor: string | null = ''; cursor !== null && members.length < limit; ) {
      const params = { cursor, reverse, name, limit: Math.min(PAGE_SIZE, limit - members.length) };
      const page: Page = await this.transport.call('GET', path, undefined, { params });
      if (page.type !== null && page.type !== type) {
        throw apiError({ code: 'wrong_type', detail: `The key holds a ${page.type}, not a ${type}` });
      }
      members.push(...page.members);
      cursor = page.next_cursor;
    }
    return members;
  }
}
