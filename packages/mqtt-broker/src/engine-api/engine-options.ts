// The options of the session engine; numbers and choices are described in limits/option-tables.ts.

import { type OptionsOf, resolveOptions, SESSION_OPTIONS } from '../limits/option-tables.js';
import { resolveStorageRules, type StorageRule } from '../log/storage-rules.js';
import { type ResolvedStreamPolicy, resolveStreamPolicies, type StreamPolicy } from '../log/stream-policy.js';
import type { Warn } from '../protocol/entry.js';
import { MqttError } from '../protocol/errors.js';

export interface EngineOptions extends OptionsOf<typeof SESSION_OPTIONS> {
  /**
   * Separates the messages and sessions of one tenant from those of another: it is part of every shard name
   * and every key. 1 to 64 of `[A-Za-z0-9_-]`. Default `default`.
   */
  readonly tenant?: string;
  /**
   * Topics whose messages are kept to be read again: `sensors keep=30d bytes=50GiB sensors/#`, or the same as an
   * object (log/stream-policy.ts). Default: none, because it is a disk that pays.
   */
  readonly streams?: readonly (StreamPolicy | string)[];
  /**
   * Topics whose messages lie in another storage than the others, such as `redis telemetry/#`; the first that fits
   * counts (log/storage-rules.ts). The storages are given to startBroker(). Default: none.
   */
  readonly storageRules?: readonly (StorageRule | string)[];
}

export type ResolvedEngineOptions = Readonly<Required<Omit<EngineOptions, 'streams' | 'storageRules'>>> & {
  readonly storageRules: readonly StorageRule[];
  readonly streams: readonly ResolvedStreamPolicy[];
};

const DEFAULTS = {
  tenant: 'default',
  streams: [],
  storageRules: [],
} as const satisfies { readonly [Name in Exclude<keyof EngineOptions, keyof typeof SESSION_OPTIONS>]: unknown };

export const ENGINE_OPTIONS: readonly string[] = [...Object.keys(SESSION_OPTIONS), ...Object.keys(DEFAULTS)];

const refuse = (problem: string): MqttError => new MqttError('INVALID_OPTION', problem);

/** Fills in the defaults and refuses what is out of range. Errors: INVALID_OPTION. */
export function resolveEngineOptions(given: EngineOptions, warn?: Warn): ResolvedEngineOptions {
  const { tenant = DEFAULTS.tenant, streams = DEFAULTS.streams, storageRules = DEFAULTS.storageRules } = given;
  if (!/^[A-Za-z0-9_-]{1,64}$/.test(tenant)) throw refuse(`tenant "${tenant}": 1 to 64 of A-Z a-z 0-9 _ - are allowed`);
  return {
    ...resolveOptions(SESSION_OPTIONS, given, ''),
    tenant,
    streams: resolveStreamPolicies(streams, warn),
    storageRules: resolveStorageRules(storageRules, warn),
  };
}
