/** A client for Ringhold, the distributed cache. */

export { type CachedFunction, type CachedOptions, Client, type ClientOptions } from './client.js';
export type { ApiKey } from './credential.js';
export type { Item, ItemOptions, Key, RawItem } from './encoding.js';
export { BatchError, ConflictError, type ErrorBody, RingholdError, UnavailableError } from './errors.js';
export type { CacheEvent, EventOptions } from './events.js';
export type { Conditions, Operation, OperationResult } from './items.js';
export type { LoadOptions, Serializer } from './load.js';
export type { LocalCacheOptions } from './local.js';
export type { RawOptions } from './raw.js';
export type { ChangeOptions, RangeOptions, Side } from './structures.js';
