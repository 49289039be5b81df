// The driver's interface to the replicated state machine.
//
// An entry's effects and the applied position become visible and durable atomically. After a crash, the state includes
// at least the position that the last flush() returned. The driver runs only one of apply(), restore() and flush() at a
// time. Reads and snapshot() may run at any time.
//
// A full disk is not a failure. apply() continues in memory up to a limit, and then waits. flush() and snapshot()
// reject immediately with NO_SPACE. After stopWaitingForSpace(), all methods reject with NO_SPACE. The log still has
// the unapplied entries.

import type { Entry, LogPosition, Membership, SnapshotMetadata } from '../core/types.js';

/** The last applied position. Initially index 0 and term 0, with no membership. */
export interface AppliedState extends LogPosition {
  /** The membership as of `index`. */
  readonly membership: Membership | undefined;
}

export interface ApplyBatch {
  /**
   * Consecutive entries from applied.index + 1, all committed and locally durable. Empty and membership entries are
   * included, but only advance the applied position.
   */
  readonly entries: readonly Entry[];
  /** The membership after the last entry. It is stored with the state, so that it survives a restart. */
  readonly membership: Membership;
}

/** A point-in-time view of the whole state, unaffected by later apply() calls. */
export interface StateSnapshot {
  readonly metadata: SnapshotMetadata;
  /** The state in an implementation-defined format, in chunks of at most 256 KiB. Can be read once. */
  chunks(): AsyncIterable<Buffer>;
  /** Releases the view's resources. Called exactly once, even if chunks() was not fully read. */
  release(): Promise<void>;
}

export interface StateMachine<Result> {
  readonly applied: AppliedState;
  /**
   * Resolves with one result per `command` entry, in order. It is deterministic for any input: even a malformed command
   * yields a result. Rejects only on a storage failure, which stops the group.
   */
  apply(batch: ApplyBatch): Promise<readonly Result[]>;
  /** Makes all applied entries durable, and resolves with the durable position. */
  flush(): Promise<LogPosition>;
  snapshot(): Promise<StateSnapshot>;
  /** Writes a second copy of the state before log compaction. May overlap other calls. Never rejects. */
  readonly keepCopy?: (() => Promise<void>) | undefined;
  /** A lower bound of the size of a snapshot. */
  readonly stateBytes?: number;
  /**
   * Replaces the whole state atomically and durably. If the chunks are corrupt or truncated, rejects and keeps the old
   * state.
   */
  restore(metadata: SnapshotMetadata, chunks: AsyncIterable<Buffer>): Promise<void>;
  /** True while applied entries wait for disk space. */
  readonly isFull?: boolean;
  /** Aborts all current and future waits for disk space, because the node is shutting down. */
  stopWaitingForSpace?(): void;
  close(): Promise<void>;
}
