// Detects a one-way network failure: a peer's messages arrive, but the peer does not acknowledge ours. Such a peer
// would look alive forever, but never respond to calls.
//
// The detector counts checks instead of measuring time. A check runs only when messages arrive, so a stall in either
// process does not trigger the detector.

import { assert } from '@robustmq/stdx/assert';

/** The approximate interval at which a peer acknowledges while it is receiving messages. */
export const ACK_INTERVAL_MS = 600;
/** Shorter than the heartbeat interval of an idle leader, so that each heartbeat causes a check. */
const CHECK_INTERVAL_MS = 210;
/** The number of consecutive checks without an acknowledgement after which the connection is dropped. */
const MISSED_ACKS_MAX = 7;
/**
 * The upper bound for the allowed number of missed acknowledgements. That number doubles whenever a dropped connection
 * is reopened at the first attempt, because the network was then merely slow.
 */
const MISSED_ACKS_MAX_SLOW = 4 * MISSED_ACKS_MAX;
/** Detection starts after this many acknowledgements on a connection, because the first only accepts it. */
const ACKS_MIN = 2;

assert(MISSED_ACKS_MAX * CHECK_INTERVAL_MS > 2 * ACK_INTERVAL_MS, 'one late acknowledgement is tolerated');

/** One instance per peer, shared by its successive connections. */
export class OneWayFailureDetector {
  #acks = 0;
  #missedAcks = 0;
  #missedAcksMax = MISSED_ACKS_MAX;
  #checkedMs = Number.NEGATIVE_INFINITY;
  /** Whether anything was sent since the last check. */
  #hasSent = false;
  /** The peer's state, including the outcome of reconnecting after a dropped connection. */
  #peer: 'responsive' | 'dropped' | 'unreachable' = 'responsive';

  /** Whether the peer's messages are accepted. They are ignored while it does not acknowledge ours. */
  get isResponsive(): boolean {
    return this.#peer === 'responsive';
  }

  sent(): void {
    this.#hasSent = true;
  }

  acknowledged(): void {
    this.#acks++;
    this.#missedAcks = 0;
  }

  /** Records that a new connection was acknowledged. */
  connected(): void {
    if (this.#peer === 'dropped') this.#missedAcksMax = Math.min(2 * this.#missedAcksMax, MISSED_ACKS_MAX_SLOW);
    if (this.#peer === 'unreachable') this.#missedAcksMax = MISSED_ACKS_MAX;
    this.#peer = 'responsive';
    this.#acks = 0;
    this.acknowledged();
  }

  /** Records a failed connection attempt. */
  failed(): void {
    if (this.#peer === 'dropped') this.#peer = 'unreachable';
  }

  /** Call this when the peer's messages arrive. Returns whether the outgoing connection should be dropped. */
  isOneWay(nowMs: number): boolean {
    if (nowMs - this.#checkedMs < CHECK_INTERVAL_MS) return false;
    this.#checkedMs = nowMs;
    if (!this.#hasSent || this.#acks < ACKS_MIN) return false;
    this.#hasSent = false;
    if (++this.#missedAcks <= this.#missedAcksMax) return false;
    this.#peer = 'dropped';
    return true;
  }
}
