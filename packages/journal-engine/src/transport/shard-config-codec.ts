import { SHARD_LIMIT_FIELDS, type ShardConfig, StorageError, shardLimitsOf } from '@robustmq/storage-adapter';
import type { ShardConfig as WireConfig } from '../gen/robustmq/journal/v1/journal.js';

/** Checks at compile time that the message has a field for every shard limit. */
SHARD_LIMIT_FIELDS satisfies readonly (keyof WireConfig)[];
const CLEANUPS: readonly string[] = ['delete', 'compact', 'keep'] satisfies ShardConfig['cleanup'][];

export function configToWire(config: ShardConfig): WireConfig {
  const { cleanup, durability } = config;
  const relaxed = durability?.kind === 'relaxed' ? { ms: durability.ms, bytes: durability.bytes } : undefined;
  return { cleanup, ...shardLimitsOf(config), relaxed };
}

/**
 * Decodes a shard configuration. Throws INVALID_ARGUMENT for an unknown cleanup policy. The storage validates the
 * numbers.
 */
export function configFromWire(wire: WireConfig | undefined): ShardConfig {
  const { cleanup = '', relaxed, ...bounds } = wire ?? {};
  if (!CLEANUPS.includes(cleanup))
    throw new StorageError('INVALID_ARGUMENT', `"${cleanup}" is not a valid cleanup policy`);
  return {
    cleanup: cleanup as ShardConfig['cleanup'], // checked above
    ...shardLimitsOf(bounds),
    ...(relaxed === undefined ? {} : { durability: { kind: 'relaxed', ms: relaxed.ms, bytes: relaxed.bytes } }),
  };
}
