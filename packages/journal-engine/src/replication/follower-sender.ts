// Replicates a shard's open segment to one follower disk and tracks its acknowledgements.
//
// Invariants:
//   - All unacknowledged batches are sent in order. A position is resent only after the stream broke or the replica
//     requested it.
//   - In-flight data is bounded. When the replica rejects a message, it also rejects the following ones, and every
//     rejection requests the same position. Only the first rejection triggers an immediate resend.
//   - A spare replica, which the quorum does not need, gets small batches together. None waits longer than the delay
//     that the writer allows, and the first one after a pause does not wait.
//   - If a replica is busy, for example because its disk is full, resends back off to once a second.
//   - Progress on the stream restarts the follower's timeout, until a quorum of other replicas has overtaken it.

import { assert } from '@robustmq/stdx/assert';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Replica } from '../model/meta-records.js';
import type { PushReply, RefusalReason, SegmentKey } from '../model/replica-transport.js';
import type { StoredBatch } from '../shard/pending-batch-types.js';
import type { PeerPushStream, PushedSegment } from './peer-push-stream.js';
import type { FollowerState } from './slow-replica-roll-policy.js';

const BUSY_PAUSE_MS = 50;
const BUSY_PAUSE_MAX_MS = 1_000;
/**
 * Maximum messages in flight, in addition to the largest batch. 16 MiB is more than a disk writes between two syncs.
 */
const MESSAGES_IN_FLIGHT_MAX = 16;
/** Maximum bytes that are gathered for a spare replica. Beyond this, the cost of a message and a sync is negligible. */
const GATHERED_BYTES_MAX = 64 * KiB;

export interface FollowerOwner {
  readonly key: SegmentKey;
  readonly clock: Clock;
  /** Returns the segment's retained batches from a position on. */
  batchesFrom(position: number): Iterable<StoredBatch>;
  readonly sentBytes: number;
  readonly committedBytes: number;
  acknowledged(): void;
  fenced(): void;
}

export class FollowerSender implements PushedSegment {
  readonly replica: Replica;
  readonly #push: PeerPushStream;
  readonly #owner: FollowerOwner;
  /** The bytes that are durable on the follower. */
  ackedBytes = 0;
  #sentTo = 0;
  /** The position of the last resend on this stream. */
  #resentFrom: number | undefined;
  /** The segment's unacknowledged bytes, including unsent ones. */
  #unackedBytes = 0;
  #unackedSinceMs: number | undefined;
  #droppedSinceMs: number | undefined;
  /** Whether the replica has rejected a batch since its last acknowledgement. Resending that is no progress. */
  #isRejecting = false;
  #pause: Timer | undefined;
  #busyPauseMs = BUSY_PAUSE_MS;
  /** Set while batches are gathered for a spare replica. */
  #gathering: Timer | undefined;
  #lastSentMs = Number.NEGATIVE_INFINITY;

  constructor(replica: Replica, push: PeerPushStream, owner: FollowerOwner) {
    this.replica = replica;
    this.#push = push;
    this.#owner = owner;
    push.add(this);
  }

  get key(): SegmentKey {
    return this.#owner.key;
  }

  get isActive(): boolean {
    return this.#droppedSinceMs === undefined;
  }

  /** Whether the follower is active, and its node has acknowledged everything. */
  get isIdle(): boolean {
    return this.isActive && this.#unackedSinceMs === undefined && this.#push.owedBytes === 0;
  }

  get peerUnackedBytes(): number {
    return this.#push.owedBytes;
  }

  /** When the follower last came closer to storing its next batch. */
  get progressMs(): number {
    return this.isActive && !this.#isRejecting ? this.#push.progressMs : Number.NEGATIVE_INFINITY;
  }

  get state(): FollowerState {
    return {
      node: this.replica.node,
      unackedSinceMs: this.#unackedSinceMs,
      unackedBytes: this.#push.owedBytes,
      largestBytes: this.#push.largestBytes,
      droppedSinceMs: this.#droppedSinceMs,
    };
  }

  /** Sends a new batch of the segment. A small batch may wait until `delayMs` after the previous message. */
  add({ buffer }: StoredBatch, delayMs = 0): void {
    if (!this.isActive) return;
    const { clock, sentBytes } = this.#owner;
    const nowMs = clock.now();
    this.#addUnacked(buffer.length);
    this.#unackedSinceMs ??= nowMs;
    const waitMs = this.#lastSentMs + delayMs - nowMs;
    if (waitMs <= 0 || sentBytes - this.#sentTo > GATHERED_BYTES_MAX) this.#sendGathered();
    else this.#gathering ??= clock.setTimer(Math.ceil(waitMs), () => this.#sendGathered());
  }

  /** Sends the gathered batches now. */
  flush(): void {
    if (this.#gathering) this.#sendGathered();
  }

  #sendGathered(): void {
    this.#gathering?.cancel();
    this.#gathering = undefined;
    this.#lastSentMs = this.#owner.clock.now();
    this.#send();
  }

  /** Sends the committed size in an empty frame. */
  sendCommitted(): void {
    if (this.isActive) this.#sendFrame([]);
  }

  answered(answer: PushReply): void {
    if (answer.kind === 'durable') {
      this.#acked(answer.bytes);
      return;
    }
    // The follower has lost batches that it acknowledged, and that are no longer retained for it.
    const hasLostData = answer.reason === 'gap' && answer.bytes < this.ackedBytes;
    switch (hasLostData ? 'unknown' : answer.reason) {
      case 'fenced':
        this.#owner.fenced();
        break;
      case 'unknown':
        this.drop();
        break;
      case 'gap':
      case 'invalid':
      case 'busy':
        this.#resendLater(answer.reason, answer.bytes);
    }
  }

  reconnected(): void {
    this.#resentFrom = undefined;
    this.#resendFrom(this.ackedBytes);
  }

  /** Restarts the follower's timeout after this process was paused, because the follower may have been paused too. */
  onProcessPause(): void {
    if (this.#unackedSinceMs !== undefined) this.#unackedSinceMs = this.#owner.clock.now();
  }

  /** Restarts the timeout from the last progress, unless the quorum has committed a batch that the follower lacks. */
  creditProgress(): void {
    if (this.#unackedSinceMs === undefined || this.ackedBytes < this.#owner.committedBytes) return;
    this.#unackedSinceMs = Math.max(this.#unackedSinceMs, this.progressMs);
  }

  /** Stops replicating to the follower. Its earlier acknowledgements still count. */
  drop(): void {
    this.#droppedSinceMs ??= this.#owner.clock.now();
    this.end();
  }

  end(): void {
    this.#pause?.cancel();
    this.#gathering?.cancel();
    this.#gathering = undefined;
    this.#addUnacked(-this.#unackedBytes);
    this.#sentTo = this.ackedBytes;
    this.#push.remove(this);
  }

  #acked(bytes: number): void {
    if (bytes <= this.ackedBytes || bytes > this.#owner.sentBytes) return;
    this.#addUnacked(-Math.min(this.#unackedBytes, bytes - this.ackedBytes));
    this.ackedBytes = bytes;
    this.#isRejecting = false;
    this.#busyPauseMs = BUSY_PAUSE_MS;
    this.#sentTo = Math.max(this.#sentTo, bytes);
    assert(this.#sentTo <= this.#owner.sentBytes, 'a follower acknowledges only sent bytes');
    this.#unackedSinceMs = bytes < this.#owner.sentBytes ? this.#owner.clock.now() : undefined;
    this.#send();
    this.#owner.acknowledged();
  }

  /** Sends unsent batches, up to the in-flight limit. */
  #send(): void {
    if (!this.isActive || this.#pause || this.#gathering || this.#sentTo === this.#owner.sentBytes) return;
    assert(this.#sentTo >= this.ackedBytes, 'the sent position is not below the acknowledged position');
    const { messageBytes, largestBytes } = this.#push;
    const sentToMax = this.ackedBytes + largestBytes + MESSAGES_IN_FLIGHT_MAX * messageBytes;
    let batches: Buffer[] = [];
    let bytes = 0;
    for (const { position, buffer } of this.#owner.batchesFrom(this.#sentTo)) {
      if (position >= sentToMax) break;
      if (bytes > 0 && bytes + buffer.length > messageBytes) {
        this.#sendFrame(batches);
        batches = [];
        bytes = 0;
      }
      batches.push(buffer);
      bytes += buffer.length;
      this.#sentTo = position + buffer.length;
    }
    if (batches.length > 0) this.#sendFrame(batches);
  }

  /** Schedules a resend. `end` is the replica's accepted end. */
  #resendLater(reason: RefusalReason, end: number): void {
    this.#isRejecting ||= reason !== 'gap';
    if (this.#pause) return;
    const position = () => Math.max(this.ackedBytes, Math.min(end, this.#sentTo));
    // Messages sent before the last resend are rejected too. Their rejections request the same position again.
    const mayWait = reason === 'busy' || position() === this.#resentFrom;
    this.#pause = this.#owner.clock.setTimer(mayWait ? this.#busyPauseMs : 0, () => {
      this.#pause = undefined;
      if (mayWait) this.#busyPauseMs = Math.min(2 * this.#busyPauseMs, BUSY_PAUSE_MAX_MS);
      this.#resentFrom = position();
      this.#resendFrom(this.#resentFrom);
    });
  }

  #resendFrom(position: number): void {
    assert(position <= this.#sentTo, 'only sent bytes are resent');
    this.#sentTo = position;
    this.#send();
  }

  #addUnacked(bytes: number): void {
    this.#unackedBytes += bytes;
    this.#push.addUnacknowledgedBytes(bytes);
  }

  #sendFrame(batches: readonly Buffer[]): void {
    const { key, committedBytes } = this.#owner;
    // `key` is a whole Segment object at runtime, so copy only the fields that the frame needs.
    const { shardUid, epoch } = key;
    this.#push.send({ shardUid, epoch, writerEpoch: epoch, committedBytes, batches });
  }
}
