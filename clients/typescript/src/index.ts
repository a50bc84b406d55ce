/** A client for Ringhold, the distributed cache. */

export { type CachedFunction, type CachedOptions, Client, type ClientOptions } from './client.js';
export type { Combine } from './combiner.js';
export type { ApiKey } from './credential.js';
export type { Backend, BackendOptions, Item, ItemOptions, Key, RawItem, StorageOptions, Strategy } from './encoding.js';
export { BatchError, ConflictError, type ErrorBody, RingholdError, UnavailableError } from './errors.js';
export type { CacheEvent, EventOptions } from './events.js';
export type { Conditions, CounterOptions, KeySelection, Operation, OperationResult } from './items.js';
export type { LoadOptions, Serializer } from './load.js';
export type { LocalCacheOptions } from './local.js';
export type { Config, ConfigChanges } from './management.js';
export type { RawOptions } from './raw.js';
export type { BackendConfig, NodeStats, RawStats, Statistics, Stats } from './stats.js';
export type { ChangeOptions, RangeOptions, Side } from './structures.js';
export type { ExportedItem, WarmFromOptions, WarmOptions, WarmResult } from './transfer.js';
