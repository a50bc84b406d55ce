/** The calls for statistics and configuration. */

import type { Backend, BackendOptions } from './encoding.js';
import type { BackendConfig, Stats } from './stats.js';
import { Structures } from './structures.js';

/** The configuration of one backend, with that of its namespace and the cluster's default backend. */
export interface Config extends BackendConfig {
  defaultBackend: Backend;
  readFrom: 'primary' | 'nearest';
  writeBehindAck?: 'disk' | 'memory';
  compressionMethod?: 'lz4' | 'dictionary';
}

/** The fields to set. `backend` chooses whose configuration it is. */
export interface ConfigChanges extends Partial<Config> {
  /** The fields to reset. */
  unset?: readonly Exclude<keyof Config, 'backend'>[];
}

export class Management extends Structures {
  /** Returns the statistics of the namespace in one backend. They leave out the hits of in-process caches. */
  async stats({ backend }: BackendOptions = {}): Promise<Stats> {
    return renamed(await this.transport.call('GET', 'stats', undefined, { params: { backend } }), toCamelCase) as Stats;
  }

  /** Returns the configuration of the namespace in one backend. */
  async getConfig({ backend }: BackendOptions = {}): Promise<Config> {
    return decodeConfig(await this.transport.call('GET', 'config', undefined, { params: { backend } }));
  }

  /** Sets the given fields, resets those in `unset`, and keeps the others. Returns the new configuration. */
  async updateConfig({ backend, unset, ...changes }: ConfigChanges): Promise<Config> {
    const body = renamed({ ...changes, unset: unset?.length ? unset.map(toSnakeCase) : undefined }, toSnakeCase);
    const request = this.transport.call('PATCH', 'config', body, { params: { backend } });
    // No event reports a new default backend.
    return decodeConfig(await request.finally(() => this.local?.clear()));
  }
}

function decodeConfig(response: unknown): Config {
  const fields = renamed(response, toCamelCase) as Omit<Config, keyof BackendConfig> & { config: BackendConfig };
  const { config, defaultBackend, readFrom, writeBehindAck, compressionMethod } = fields;
  return { ...config, defaultBackend, readFrom, writeBehindAck, compressionMethod };
}

const toCamelCase = (name: string) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
const toSnakeCase = (name: string) => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);

/** Renames the properties at every depth. */
function renamed(value: unknown, rename: (name: string) => string): unknown {
  if (Array.isArray(value)) return value.map((one) => renamed(one, rename));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [rename(name), renamed(one, rename)]));
}
