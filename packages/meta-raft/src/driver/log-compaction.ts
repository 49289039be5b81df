import { MiB } from '@robustmq/stdx/byte-size';
import type { LogIndex, Membership } from '../core/types.js';

/**
 * The entry limit for a single-node group. No follower needs applied entries, so they only use memory. Each compaction
 * costs an fsync of the state.
 */
const SINGLE_NODE_ENTRIES_MAX = 2000;
/** The byte limit for a single-node group: enough for a few thousand sessions written at once. */
const SINGLE_NODE_BYTES_MAX = 2 * MiB;
/** Both limits apply to each MiB of the state, up to this many. */
const SINGLE_NODE_SCALE_MAX = 8;

/**
 * While a follower catches up from a snapshot, the log may grow to this many times `bytesMax`. For example, sending a
 * 150 MB snapshot at 20 Mbit/s takes a minute. A busy cluster writes 64 MiB in that time.
 */
const CATCH_UP_FACTOR = 4;

export interface CompactionLimits {
  /** The log is compacted when it exceeds this many applied entries, or `bytesMax`. */
  readonly entriesMax: number;
  readonly bytesMax: number;
  /**
   * The number of applied entries retained for slightly lagging followers. Sending entries is cheaper than sending a
   * snapshot.
   */
  readonly entriesKept: number;
}

export interface LogExtent {
  readonly firstIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly bytes: number;
}

export function limitsFor(
  limits: CompactionLimits,
  { voters, votersOutgoing, learners }: Membership,
  stateBytes = 0,
): CompactionLimits {
  if (voters.length + votersOutgoing.length + learners.length > 1) return limits;
  // Each compaction copies the state, which must not cost more than the writes since the last one.
  const scale = Math.min(Math.max(1, stateBytes / MiB), SINGLE_NODE_SCALE_MAX);
  return {
    entriesMax: Math.min(limits.entriesMax, scale * SINGLE_NODE_ENTRIES_MAX),
    bytesMax: Math.min(limits.bytesMax, scale * SINGLE_NODE_BYTES_MAX),
    entriesKept: 0,
  };
}

/**
 * Returns the last index to discard, or undefined if the log is small enough. Entries after `neededFrom` are retained
 * for a follower that is catching up from a snapshot. Otherwise, under heavy writes, that follower would need one
 * snapshot after another. A log that is several times too large is compacted regardless.
 */
export function compactionPoint(
  limits: CompactionLimits,
  log: LogExtent,
  neededFrom: LogIndex = Number.POSITIVE_INFINITY,
): LogIndex | undefined {
  const applied = log.appliedIndex - log.firstIndex + 1;
  const isLarge = log.bytes > limits.bytesMax;
  if (applied <= 0 || (applied <= limits.entriesMax && !isLarge)) return undefined;
  // If the byte limit is exceeded, discard at least half of the applied entries.
  const half = Math.floor(applied / 2);
  let kept = isLarge ? Math.min(limits.entriesKept, half) : limits.entriesKept;
  if (neededFrom < log.appliedIndex - kept) {
    if (log.bytes <= CATCH_UP_FACTOR * limits.bytesMax) return undefined;
    kept = half;
  }
  const through = log.appliedIndex - kept;
  return through >= log.firstIndex ? through : undefined;
}
