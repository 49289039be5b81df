import { check, STORAGE_LIMITS } from './argument-validation.js';
import { StorageError } from './errors.js';
import type { ShardId } from './record.js';

/**
 * When an append is acknowledged.
 *   strict   once it is durable, as defined by `capabilities.durability`
 *   relaxed  immediately. It is flushed within `ms` (1 to 60,000) or once `bytes` (1 to 64 MiB) are pending, whichever
 *            is first. A crash may lose the unflushed tail, whose offsets are then skipped. This is a hint: a driver
 *            without support treats the shard as strict.
 *   memory   immediately. The shard is never written to disk, and is lost when the process exits. This is a guarantee:
 *            a driver without support rejects the shard (NOT_SUPPORTED).
 */
export type ShardDurability =
  | { readonly kind: 'strict' }
  | { readonly kind: 'relaxed'; readonly ms: number; readonly bytes: number }
  | { readonly kind: 'memory' };

export interface ShardConfig {
  /**
   * The cleanup policy. `delete` removes the oldest records by age and size, `compact` retains the latest record of
   * each key, and `keep` removes records only through trim(). Default in createShard(): `delete`.
   */
  readonly cleanup: 'delete' | 'compact' | 'keep';
  /** With `delete`: the retention period in milliseconds. Unlimited by default. */
  readonly retentionMs?: number;
  /** With `delete`: the size in bytes above which the oldest records are deleted. Unlimited by default. */
  readonly retentionBytes?: number;
  /**
   * With `compact`: how long a tombstone (a record with a key and an empty payload) stays readable, in milliseconds.
   * Default 24 hours (TOMBSTONE_MS). A reader that mirrors the shard sees every deletion if it is offline for less than
   * this time. After a longer absence, it must re-read the shard.
   */
  readonly tombstoneMs?: number;
  /** Default strict. describeShard() omits it for strict shards. */
  readonly durability?: ShardDurability;
}

/** The numeric fields of a shard configuration. */
export type ShardLimitField = Exclude<keyof ShardConfig, 'cleanup' | 'durability'>;

const LIMITS: Readonly<Record<ShardLimitField, true>> = { retentionMs: true, retentionBytes: true, tombstoneMs: true };

/**
 * All numeric fields of a shard configuration. Validation, comparison, storage and transport all use this list, so that
 * none of them can miss a new field. Values are stored in this order, so append new fields at the end.
 */
export const SHARD_LIMIT_FIELDS = Object.keys(LIMITS) as readonly ShardLimitField[]; // the keys of LIMITS

/** Returns the numeric fields that are set. */
export function shardLimitsOf(
  given: Readonly<Partial<Record<ShardLimitField, number | undefined>>>,
): Partial<ShardConfig> {
  const found: Partial<Record<ShardLimitField, number>> = {};
  for (const bound of SHARD_LIMIT_FIELDS) {
    const value = given[bound];
    if (value !== undefined) found[bound] = value;
  }
  return found;
}

/** Validates a configuration, and returns a copy with the defaults applied. */
export function parseConfig(config: Partial<ShardConfig>): ShardConfig {
  const { cleanup = 'delete', durability } = check.object('config', config);
  const limits = shardLimitsOf(config);
  for (const [field, value] of Object.entries(limits)) check.integer(field, value);
  const parsed = { cleanup: check.oneOf('cleanup', cleanup, ['delete', 'compact', 'keep']), ...limits };
  return durability === undefined ? parsed : { ...parsed, durability: parseDurability(durability) };
}

function parseDurability(durability: ShardDurability): ShardDurability {
  check.oneOf('durability.kind', check.object('durability', durability).kind, ['strict', 'relaxed', 'memory']);
  if (durability.kind !== 'relaxed') return { kind: durability.kind };
  return {
    kind: 'relaxed',
    ms: check.integer('durability.ms', durability.ms, { low: 1, high: STORAGE_LIMITS.relaxedMsMax }),
    bytes: check.integer('durability.bytes', durability.bytes, { low: 1, high: STORAGE_LIMITS.relaxedBytesMax }),
  };
}

/**
 * Compares an existing shard's configuration with the one passed to createShard(). Returns `retention` if the limits or
 * the durability differ. The shard then adopts the new values, so that operators can change them with a restart. Throws
 * SHARD_EXISTS for a different cleanup policy, which would change the meaning of existing records.
 */
export function configChange(shard: ShardId, existing: ShardConfig, wanted: ShardConfig): 'none' | 'retention' {
  if (existing.cleanup !== wanted.cleanup)
    throw new StorageError(
      'SHARD_EXISTS',
      `shard ${shard} exists with cleanup "${existing.cleanup}", not "${wanted.cleanup}"; everything but the cleanup can be changed`,
    );
  return SHARD_LIMIT_FIELDS.every((bound) => existing[bound] === wanted[bound]) &&
    JSON.stringify(existing.durability) === JSON.stringify(wanted.durability)
    ? 'none'
    : 'retention';
}
