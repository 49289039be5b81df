// Detects a one-way network failure: a peer does not acknowledge our messages, although its own messages arrive on its
// connection. Such a peer would look alive forever, but never respond to calls.
//
// It counts checks instead of time, so that a stall in either process, during which nothing arrives, does not trigger
// it.

import { assert } from '@robustmq/stdx/assert';

/** The approximate interval at which a peer acknowledges while it is receiving messages. */
export const ANSWERED_EVERY_MS = 500;
const LOOK_MS = 250;
/** The number of consecutive checks without an acknowledgement after which the connection is dropped. */
const UNANSWERED_MAX = 6;
/**
 * The upper bound for that limit, which doubles if reconnecting succeeds immediately, because the network is then
 * merely slow.
 */
const UNANSWERED_MAX_SLOW = 4 * UNANSWERED_MAX;
/** Versions without this feature acknowledge only once, on connecting. */
const ANSWERS_MIN = 2;

assert(UNANSWERED_MAX * LOOK_MS > 2 * ANSWERED_EVERY_MS, 'one late acknowledgement is tolerated');

/** One instance per peer, shared by its successive connections. */
export class AnswerWatch {
  #answers = 0;
  #unanswered = 0;
  #unansweredMax = UNANSWERED_MAX;
  #lookedMs = Number.NEGATIVE_INFINITY;
  /** Whether anything was sent since the last check. */
  #hasSent = false;
  /** The peer's state, including the outcome of reconnecting after a dropped connection. */
  #peer: 'answers' | 'given up' | 'does not connect' = 'answers';

  /** Whether the peer's messages are accepted. They are ignored while it does not acknowledge ours. */
  get isHeard(): boolean {
    return this.#peer === 'answers';
  }

  sent(): void {
    this.#hasSent = true;
  }

  answered(): void {
    this.#answers++;
    this.#unanswered = 0;
  }

  /** Records that a new connection was acknowledged. */
  connected(): void {
    if (this.#peer === 'given up') this.#unansweredMax = Math.min(2 * this.#unansweredMax, UNANSWERED_MAX_SLOW);
    if (this.#peer === 'does not connect') this.#unansweredMax = UNANSWERED_MAX;
    this.#peer = 'answers';
    this.#answers = 0;
    this.answered();
  }

  /** Records a failed connection attempt. */
  failed(): void {
    if (this.#peer === 'given up') this.#peer = 'does not connect';
  }

  /** Call this when the peer's messages arrive. Returns whether the outgoing connection should be dropped. */
  isOneWay(nowMs: number): boolean {
    if (nowMs - this.#lookedMs < LOOK_MS) return false;
    this.#lookedMs = nowMs;
    if (!this.#hasSent || this.#answers < ANSWERS_MIN) return false;
    this.#hasSent = false;
    if (++this.#unanswered <= this.#unansweredMax) return false;
    this.#peer = 'given up';
    return true;
  }
}
