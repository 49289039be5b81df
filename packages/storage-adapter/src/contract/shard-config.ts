import { isCount, STORAGE_LIMITS } from './argument-validation.js';
import { invalidArgument, StorageError } from './errors.js';
import type { ShardId } from './record.js';

/**
 * When an append is acknowledged.
 *   strict   once it is durable, as defined by `capabilities.durability`
 *   relaxed  immediately. It is flushed within `ms` (1 to 60,000) or once `bytes` (1 to 64 MiB) are pending, whichever
 *            is first. A crash may lose the unflushed tail, but never leaves a gap. This is a hint: a driver without
 *            support treats the shard as strict.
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
   * each key, and `keep` removes records only through trim().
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

type NumberField = {
  [Field in keyof ShardConfig]-?: Exclude<ShardConfig[Field], undefined> extends number ? Field : never;
}[keyof ShardConfig];

const BOUNDS: Readonly<Record<NumberField, true>> = { retentionMs: true, retentionBytes: true, tombstoneMs: true };

/**
 * All numeric fields of a shard configuration. Validation, comparison, storage and transport all use this list, so that
 * none of them can miss a new field. Values are stored in this order, so append new fields at the end.
 */
export const SHARD_LIMIT_FIELDS = Object.keys(BOUNDS) as readonly NumberField[]; // the keys of BOUNDS

/** Returns the numeric fields that are set. */
export function shardLimitsOf(given: Readonly<Partial<Record<NumberField, number | undefined>>>): Partial<ShardConfig> {
  const found: Partial<Record<NumberField, number>> = {};
  for (const bound of SHARD_LIMIT_FIELDS) {
    const value = given[bound];
    if (value !== undefined) found[bound] = value;
  }
  return found;
}

export function assertConfig(config: ShardConfig): void {
  if (config.durability?.kind === 'relaxed') assertRelaxed(config.durability);
  for (const bound of SHARD_LIMIT_FIELDS) {
    const value = config[bound];
    if (value !== undefined && !isCount(value))
      throw invalidArgument(`${bound} is ${value}: expected a whole number from 0 to 2^53 - 1`);
  }
}

function assertRelaxed({ ms, bytes }: { readonly ms: number; readonly bytes: number }): void {
  const { relaxedMsMax, relaxedBytesMax } = STORAGE_LIMITS;
  const isLegal = (value: number, most: number) => Number.isSafeInteger(value) && value >= 1 && value <= most;
  if (!isLegal(ms, relaxedMsMax) || !isLegal(bytes, relaxedBytesMax))
    throw invalidArgument(
      `relaxed durability within ${ms} ms or ${bytes} bytes: 1 to ${relaxedMsMax} ms and 1 to ${relaxedBytesMax} bytes are legal`,
    );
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
