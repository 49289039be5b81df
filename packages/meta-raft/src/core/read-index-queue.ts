// Reads that wait until a quorum confirms the leadership (ReadIndex, thesis §6.4).
//
// A read is confirmed by responses to heartbeats sent after the read arrived. Heartbeats carry a token that the leader
// increments for every read. They do not carry the requester's id, so that a late response to an earlier heartbeat
// cannot confirm a later read. Tokens are valid for one term, because every new leader has a new queue.

import { assert } from '@robustmq/stdx/assert';
import type { LogIndex, NodeId } from './types.js';

/** Whether a read triggers heartbeats immediately or waits for the next scheduled ones. */
export type ReadPace = 'at once' | 'with heartbeats';

export interface ReadRequest {
  readonly from: NodeId;
  readonly requestId: number;
}

export interface ConfirmedRead extends ReadRequest {
  readonly index: LogIndex;
}

interface PendingRead extends ConfirmedRead {
  readonly token: number;
}

export class ReadIndexQueue {
  readonly #readsMax: number;
  #waiting: ReadRequest[] = [];
  #pending: PendingRead[] = [];
  #token = 0;

  constructor(readsMax: number) {
    this.#readsMax = readsMax;
  }

  get isFull(): boolean {
    return this.#waiting.length + this.#pending.length >= this.#readsMax;
  }

  /** The token to send in heartbeats, or 0 if no read is pending. */
  get tokenToConfirm(): number {
    return this.#pending.length > 0 ? this.#token : 0;
  }

  /**
   * Defers the read until release(). A leader does not know the commit index until it has committed an entry in its own
   * term.
   */
  hold(request: ReadRequest): void {
    assert(!this.isFull, 'the read queue is not full');
    this.#waiting.push(request);
  }

  /**
   * Queues the deferred reads for confirmation at `index`, which was committed in this term. Returns whether there were
   * any.
   */
  release(index: LogIndex): boolean {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const request of waiting) this.add(request, index);
    return waiting.length > 0;
  }

  add(request: ReadRequest, index: LogIndex): void {
    this.#token++;
    this.#pending.push({ index, token: this.#token, ...request });
  }

  /** Removes and returns the reads whose token is at most `token`, which a quorum has acknowledged. */
  confirmThrough(token: number): readonly ConfirmedRead[] {
    if (this.#pending.length === 0 || (this.#pending[0]?.token ?? 0) > token) return [];
    const confirmed = this.#pending.filter((read) => read.token <= token);
    this.#pending = this.#pending.filter((read) => read.token > token);
    return confirmed;
  }

  /** Removes and returns all reads when the leader steps down. */
  drain(): readonly ReadRequest[] {
    const all = [...this.#waiting, ...this.#pending];
    this.#waiting = [];
    this.#pending = [];
    return all;
  }
}
