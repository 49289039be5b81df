import { boundsOf, SHARD_BOUNDS, type ShardConfig, StorageError } from '@robustmq/storage-adapter';
import type { ShardConfig as WireConfig } from '../gen/robustmq/journal/v1/journal.js';

/** Checks at compile time that the message has a field for every shard limit. */
SHARD_BOUNDS satisfies readonly (keyof WireConfig)[];
const CLEANUPS: readonly string[] = ['delete', 'compact', 'keep'] satisfies ShardConfig['cleanup'][];

export function configToWire(config: ShardConfig): WireConfig {
  const { cleanup, durability } = config;
  const relaxed = durability?.kind === 'relaxed' ? { ms: durability.ms, bytes: durability.bytes } : undefined;
  return { cleanup, ...boundsOf(config), relaxed };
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
    ...boundsOf(bounds),
    ...(relaxed === undefined ? {} : { durability: { kind: 'relaxed', ms: relaxed.ms, bytes: relaxed.bytes } }),
  };
}
