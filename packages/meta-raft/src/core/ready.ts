// The output of the Raft core, and the driver's obligations.
//
//   1. `messages` may be sent immediately, in any order, and may be lost.
//   2. Persist `write`: first the snapshot (resetting the log to it), then the entries, then the hard state. Perform
//      writes in order, and call Raft.written() when each is durable. Several writes may be in flight.
//   3. Apply `committed` in order, then call Raft.applied(). Only one slice is outstanding at a time. Finish that slice
//      before installing a snapshot.
//   4. Serve each of `reads` once the state has reached its index.
//
// In return, the core withholds votes and append responses until Raft.written() confirms the write that they depend on.
// They appear in a later Ready. A leader's append requests do not wait for its own disk.

import type { Entry, HardState, LogIndex, LogPosition, Membership, Message, SnapshotMetadata, Term } from './types.js';

export interface StorageWrite {
  /**
   * The term in which the write was issued. If the write completes in a later term, it does not mark any entries as
   * durable.
   */
  readonly term: Term;
  /** The last log position, including this write. */
  readonly last: LogPosition;
  readonly snapshot: SnapshotMetadata | undefined;
  readonly entries: readonly Entry[];
  readonly hardState: HardState | undefined;
}

export interface CommittedSlice {
  /** One or more consecutive entries. */
  readonly entries: readonly Entry[];
  /** The membership after the last entry. */
  readonly membership: Membership;
}

export interface ReadState {
  /** The id passed to Raft.readIndex(). */
  readonly requestId: number;
  /**
   * The minimum applied index for the read. Undefined if no leader could confirm it, in which case the caller retries.
   */
  readonly index: LogIndex | undefined;
}

export interface Ready {
  readonly messages: readonly Message[];
  readonly write: StorageWrite | undefined;
  readonly committed: CommittedSlice | undefined;
  readonly reads: readonly ReadState[];
}
