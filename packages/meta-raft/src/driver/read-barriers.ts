// Linearizable reads: confirm the leadership, get the leader's commit index, and wait until that index is applied.
//
// One request is in flight at a time, and later reads wait for the next request. A request that times out is resent
// with a new id.
//
// A *deferred* read has the pace `with heartbeats`: it waits for the next scheduled heartbeats to confirm it. Deferred
// reads use separate requests and do not delay other reads.

import type { ReadPace } from '../core/read-index-queue.js';
import type { ReadState } from '../core/ready.js';
import type { LogIndex } from '../core/types.js';
import { MetaError } from '../errors.js';
import type { PendingCall } from './pending-call.js';

/** The initial request timeout in ticks. A heartbeat round trip takes far less, unless a message was lost. */
const FIRST_TIMEOUT_TICKS = 4;
/** A deferred read waits this long for heartbeats. It exceeds the default interval of an idle leader. */
const DEFERRED_TICKS_MAX = 7;
/** The timeout doubles with each attempt, up to this limit. */
const LONGEST_TIMEOUT_TICKS = 32;

/** Request ids reserved per millisecond. Far fewer are used, because one request is in flight at a time. */
const IDS_PER_MS = 1024;

interface WaitingRead {
  readonly call: PendingCall<void>;
  /** The id of the first request sent after the read arrived. */
  since: number | undefined;
}

interface DeferredRead extends WaitingRead {
  ticks: number;
}

interface ConfirmedReads {
  readonly index: LogIndex;
  readonly calls: readonly PendingCall<void>[];
}

export class ReadBarriers {
  readonly #max: number;
  #waiting: WaitingRead[] = [];
  #deferred: DeferredRead[] = [];
  #inFlight: { readonly requestId: number; ticks: number } | undefined;
  #confirmed: ConfirmedReads[] = [];
  readonly #firstId: number;
  #requestId: number;
  #timeoutTicks = FIRST_TIMEOUT_TICKS;
  /**
   * Ticks until the next request. After a rejection the pause is one tick, because a leader is unlikely to be known
   * immediately.
   */
  #pause = 0;

  /** `startedMs` is the current wall-clock time. */
  constructor(max: number, startedMs: number) {
    this.#max = max;
    // Ids derive from the start time, so that a restarted process ignores responses meant for its predecessor.
    this.#firstId = Math.floor(startedMs) * IDS_PER_MS + 1;
    this.#requestId = this.#firstId - 1;
  }

  get waiting(): number {
    return (
      this.#waiting.length + this.#deferred.length + this.#confirmed.reduce((sum, { calls }) => sum + calls.length, 0)
    );
  }

  /** Whether all pending reads, if any, only wait for the next heartbeats. */
  get isQuiet(): boolean {
    return this.#waiting.length === 0 && this.#confirmed.length === 0 && !this.#hasNewDeferred;
  }

  enqueue(call: PendingCall<void>, pace: ReadPace = 'at once'): void {
    if (this.#waiting.length + this.#deferred.length >= this.#max) {
      call.reject(new MetaError('OVERLOADED', `${this.#max} reads are already pending. Retry later.`));
      return;
    }
    if (pace === 'with heartbeats') this.#deferred.push({ call, since: undefined, ticks: 0 });
    else this.#waiting.push({ call, since: undefined });
  }

  /** Returns the next read-index request, or undefined if none is needed or a response is pending. */
  nextRequest(): { readonly id: number; readonly pace: ReadPace } | undefined {
    if (!this.hasRequests) return undefined;
    this.#waiting = this.#waiting.filter(({ call }) => !call.isSettled);
    const pace = this.#inFlight || this.#waiting.length === 0 ? 'with heartbeats' : 'at once';
    if (pace === 'with heartbeats' && !this.#hasNewDeferred) return undefined;
    const id = ++this.#requestId;
    for (const read of this.#deferred) read.since ??= id;
    if (pace === 'with heartbeats') return { id, pace };
    for (const read of this.#waiting) read.since ??= id;
    this.#inFlight = { requestId: id, ticks: 0 };
    return { id, pace };
  }

  handleResponse({ requestId, index }: ReadState, appliedIndex: LogIndex): void {
    if (requestId < this.#firstId || requestId > this.#requestId) return;
    const isNewest = this.#inFlight?.requestId === requestId;
    if (isNewest) this.#inFlight = undefined;
    if (index === undefined) {
      if (isNewest) this.#pause = 1;
      return;
    }
    this.#timeoutTicks = FIRST_TIMEOUT_TICKS;
    // A response confirms exactly the reads that arrived before its request was sent. A late response counts too, even
    // if the request has been resent. Otherwise reads would never complete when the round trip exceeds the timeout.
    const counts = ({ since }: WaitingRead) => since !== undefined && since <= requestId;
    const calls = [...this.#waiting, ...this.#deferred].filter(counts).map(({ call }) => call);
    if (calls.length === 0) return;
    this.#waiting = this.#waiting.filter((read) => !counts(read));
    this.#deferred = this.#deferred.filter((read) => !counts(read));
    this.#confirmed.push({ index, calls });
    this.applied(appliedIndex);
  }

  /** Ends the retry delay, because a leader is now known. */
  leaderKnown(): void {
    this.#pause = 0;
  }

  applied(appliedIndex: LogIndex): void {
    if (this.#confirmed.length === 0) return;
    this.#confirmed = this.#confirmed.filter((reads) => {
      if (reads.index > appliedIndex) return true;
      for (const call of reads.calls) call.resolve();
      return false;
    });
  }

  tick(): void {
    if (this.#pause > 0) this.#pause--;
    this.#expediteDeferred();
    if (!this.#inFlight || ++this.#inFlight.ticks < this.#timeoutTicks) return;
    this.#inFlight = undefined;
    this.#timeoutTicks = Math.min(2 * this.#timeoutTicks, LONGEST_TIMEOUT_TICKS);
  }

  /** Turns deferred reads into immediate reads if heartbeats did not confirm them in time. */
  #expediteDeferred(): void {
    for (const read of this.#deferred) read.ticks++;
    while ((this.#deferred[0]?.ticks ?? 0) >= DEFERRED_TICKS_MAX) this.#waiting.push(...this.#deferred.splice(0, 1));
  }

  /** Rejects the reads that wait for a stalled state machine, so that clients retry on another member. */
  rejectLagging(): void {
    const message =
      'The disk of this node is full, and its state is out of date. Nothing was read; try another member.';
    for (const { calls } of this.#confirmed.splice(0))
      for (const call of calls) call.reject(new MetaError('UNAVAILABLE', message, { next: 'elsewhere' }));
  }

  expire(nowMs: number): void {
    if (this.#waiting.length + this.#deferred.length + this.#confirmed.length === 0) return; // at most ticks
    for (const call of this.#all()) call.expire(nowMs, 'a leader confirmed the read');
  }

  fail(error: MetaError): void {
    for (const call of this.#all()) call.reject(error);
    this.#waiting = [];
    this.#deferred = [];
    this.#inFlight = undefined;
    this.#confirmed = [];
  }

  /**
   * Whether nextRequest() would return a request. Scheduling turns for reads that must wait would cause a busy loop.
   */
  get hasRequests(): boolean {
    return this.#pause === 0 && ((!this.#inFlight && this.#waiting.length > 0) || this.#hasNewDeferred);
  }

  get #hasNewDeferred(): boolean {
    return this.#deferred.at(-1)?.since === undefined && this.#deferred.length > 0;
  }

  #all(): PendingCall<void>[] {
    return [
      ...[...this.#waiting, ...this.#deferred].map(({ call }) => call),
      ...this.#confirmed.flatMap(({ calls }) => calls),
    ];
  }
}
