// The driver's interface to the durable log. One store serves all groups of a node, so that one fsync covers all their
// writes in a turn.
//
// After a restart, each group gets back its writes in order and without gaps, at least up to the last durable one.
// Later writes may be included too. Each write is atomic. An incomplete last write is dropped. Any other damage makes
// open() fail, and never results in a shorter log.
//
// The store serves no reads while running, because the core caches all uncompacted entries in memory.

import type { Entry, HardState, LogPosition } from '../core/types.js';
import type { GroupId } from './group-id.js';

/** One group's part of a write. The fields take effect atomically, in the order listed. */
export interface LogWrite {
  readonly group: GroupId;
  /** Set after a snapshot was installed. Replaces the log with an empty one that starts after this position. */
  readonly reset: LogPosition | undefined;
  /**
   * Consecutive entries. They replace all entries at or after the first index, which can shorten the log (Raft §5.3).
   * Payloads are not copied, and must not change until they are durable.
   */
  readonly entries: readonly Entry[];
  /** Undefined if unchanged. */
  readonly hardState: HardState | undefined;
}

export interface RecoveredLog {
  /** The last position that was compacted or replaced by a snapshot; index 0 if there is none. */
  readonly base: LogPosition;
  /** Consecutive entries, starting at base.index + 1. */
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
}

export interface LogStore {
  /**
   * Returns the group's recovered log and releases the store's copy, so it can be called only once. Undefined if the
   * group has no log.
   */
  takeRecovered(group: GroupId): RecoveredLog | undefined;
  /**
   * Queues the parts as one atomic write. Throws without queueing if the store has failed, is closed or has too many
   * pending bytes.
   *
   * `onDurable` is called once per write, asynchronously and in write order. Without an error, this write and all
   * earlier ones survive power loss. The first failed write or fsync is permanent: all pending and later writes fail
   * too.
   */
  write(parts: readonly LogWrite[], onDurable: (error?: Error) => void): void;
  /**
   * Marks the entries up to and including `through` as obsolete, because a durable state covers them. Takes effect
   * after earlier writes. Resolves when the store has recorded it; the space may be reclaimed later.
   */
  compact(group: GroupId, through: LogPosition): Promise<void>;
  /** The number of bytes that a restart would replay. The driver bounds it by compacting. */
  readonly bytesSinceCheckpoint: number;
  /** True while writes wait for disk space. They become durable, in order, once space is freed. */
  readonly isFull?: boolean;
  /** The number of bytes waiting for disk space. */
  readonly waitingBytes?: number;
  /** Flushes the accepted writes and rejects new ones. */
  close(): Promise<void>;
}
