// The leader's view of one peer's replication progress.

import { assert } from '@robustmq/stdx/assert';
import { type InflightLimits, Inflights } from './inflights.js';
import type { LogIndex } from './types.js';

/**
 * How the leader replicates to a peer. A state's fields are discarded when the state changes.
 *
 *   probe      the point of divergence is unknown: send one append at a time until one is accepted
 *   replicate  the logs match through `match`: pipeline appends within the in-flight window
 *   snapshot   the peer needs compacted entries: send nothing until it has a state at or after `pendingIndex`
 */
export type ReplicationState =
  | { readonly kind: 'probe'; paused: boolean }
  | { readonly kind: 'replicate'; readonly inflights: Inflights; paused: boolean }
  | { readonly kind: 'snapshot'; readonly pendingIndex: LogIndex };

export class Progress {
  readonly #limits: InflightLimits;
  /**
   * The peer's log matches the leader's log through this index. The index never decreases within a term. A peer that
   * reports a lower one has lost acknowledged entries.
   */
  #match: LogIndex = 0;
  #next: LogIndex;
  #state: ReplicationState = { kind: 'probe', paused: false };
  /** The highest commit index sent to this peer. */
  sentCommit: LogIndex = 0;
  /** The tick (RaftState.ticks) of the peer's last response. */
  lastActiveTick = Number.NEGATIVE_INFINITY;
  /** The highest read token that the peer has acknowledged. */
  readToken = 0;
  /** The index of the snapshot from which the peer is catching up, or Infinity. */
  #snapshotIndex = Number.POSITIVE_INFINITY;
  /** The number of consecutive snapshot failures, and the tick of the last failure. */
  #failedSnapshots = { inARow: 0, atTick: 0 };
  /** Forces an append, even an empty one. Set by a heartbeat response, which ends any pause. */
  probeDue = false;

  constructor(next: LogIndex, limits: InflightLimits) {
    this.#next = next;
    this.#limits = limits;
  }

  get match(): LogIndex {
    return this.#match;
  }

  get next(): LogIndex {
    return this.#next;
  }

  get state(): ReplicationState {
    return this.#state;
  }

  /**
   * A peer that catches up from a snapshot needs the log entries after this index. Without them, it would need another
   * snapshot. Infinity if the peer is not catching up.
   */
  get catchesUpFrom(): LogIndex {
    return Math.max(this.#snapshotIndex, this.#match);
  }

  /** Records that all entries have been sent to the peer. */
  caughtUp(): void {
    this.#snapshotIndex = Number.POSITIVE_INFINITY;
  }

  get isPaused(): boolean {
    return this.#state.kind === 'snapshot' || this.#state.paused;
  }

  /** Handles an accepted append. Returns false for a duplicate or stale response. */
  accept(index: LogIndex): boolean {
    const advanced = index > this.#match;
    const { kind } = this.#state;
    if (advanced) {
      this.#match = index;
      this.#next = Math.max(this.#next, index + 1);
      this.#resume();
    }
    if (this.#state.kind === 'replicate') {
      this.#state.inflights.freeThrough(index);
      this.#state.paused = this.#state.inflights.isFull;
    }
    // An accepted probe proves that the logs match, even if it carried no new entries.
    if (kind === 'probe' && index === this.#match) this.becomeReplicate();
    this.#check();
    return advanced;
  }

  /** Handles a rejected append. Returns false if the rejection is stale. */
  reject(rejectedIndex: LogIndex, nextIndex: LogIndex): boolean {
    if (this.#state.kind === 'snapshot') return false;
    if (this.#state.kind === 'replicate') {
      if (rejectedIndex <= this.#match) return false;
      // An earlier append was lost. Probe again from the match index.
      this.becomeProbe();
      return true;
    }
    if (this.#next - 1 !== rejectedIndex) return false;
    this.#next = Math.max(Math.min(rejectedIndex, nextIndex), this.#match + 1);
    this.#resume();
    this.#check();
    return true;
  }

  /** Whether the leader needs the response to an empty append. If not, losing the append is harmless. */
  get needsResponse(): boolean {
    return this.probeDue || this.#state.kind !== 'replicate' || this.#state.inflights.isFull;
  }

  sent(entries: number, bytes: number, commitIndex: LogIndex): void {
    assert(this.#state.kind !== 'snapshot', 'no append is sent while a snapshot is in flight');
    this.sentCommit = Math.max(this.sentCommit, commitIndex);
    this.probeDue = false;
    if (this.#state.kind === 'probe') {
      this.#state.paused = true;
      return;
    }
    if (entries > 0) {
      this.#next += entries;
      this.#state.inflights.add(this.#next - 1, bytes);
    }
    // A heartbeat response unpauses the peer even if its window is full. Pause it again after this append, even an
    // empty one, so that each response triggers only one probe.
    this.#state.paused = this.#state.inflights.isFull;
    this.#check();
  }

  /** Records that the peer is active, and unpauses it because an awaited response may have been lost. */
  markActive(tick: number): void {
    this.lastActiveTick = tick;
    this.#resume();
  }

  becomeProbe(): void {
    this.#probeFrom(this.#match);
  }

  /**
   * Handles the outcome of a snapshot. Appends stay paused until the peer responds, because it is busy with the
   * snapshot or unhealthy.
   */
  snapshotEnded(outcome: 'installed' | 'failed', tick: number): void {
    if (this.#state.kind !== 'snapshot') return;
    const { pendingIndex } = this.#state;
    this.#failedSnapshots = { inARow: outcome === 'failed' ? this.#failedSnapshots.inARow + 1 : 0, atTick: tick };
    if (outcome === 'failed') this.#snapshotIndex = Number.POSITIVE_INFINITY;
    this.#probeFrom(outcome === 'installed' ? Math.max(this.#match, pendingIndex) : this.#match).paused = true;
  }

  /**
   * Returns whether a snapshot may be sent. After the first failure, the snapshot is retried immediately. After further
   * failures (a full disk, for example), the delay is 1, 2, 4, 8 and then 16 election timeouts.
   */
  isSnapshotDue(tick: number, electionTicks: number): boolean {
    const { inARow: consecutive, atTick } = this.#failedSnapshots;
    return consecutive < 2 || tick - atTick >= electionTicks * 2 ** Math.min(consecutive - 2, 4);
  }

  becomeReplicate(): void {
    this.#next = this.#match + 1;
    this.#state = { kind: 'replicate', inflights: new Inflights(this.#limits), paused: false };
    this.#check();
  }

  becomeSnapshot(pendingIndex: LogIndex): void {
    this.#state = { kind: 'snapshot', pendingIndex };
    this.#snapshotIndex = pendingIndex;
    this.#next = pendingIndex + 1;
    this.sentCommit = pendingIndex;
    this.#check();
  }

  #probeFrom(known: LogIndex): { paused: boolean } {
    const probe = { kind: 'probe' as const, paused: false };
    this.#state = probe;
    this.#next = known + 1;
    // The appends after `known` may have been lost, along with the commit index that they carried.
    this.sentCommit = Math.min(this.sentCommit, known);
    this.#check();
    return probe;
  }

  #resume(): void {
    if (this.#state.kind !== 'snapshot') this.#state.paused = false;
  }

  #check(): void {
    assert(this.#match < this.#next, 'the next index is above the match index');
  }
}
