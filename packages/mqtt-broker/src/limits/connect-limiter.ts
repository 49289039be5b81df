// Limits the number of connections and the rate of new connections.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { ConnectLimit } from './connect-refusal.js';
import { TokenBucket } from './token-bucket.js';

export interface ConnectLimits {
  readonly connectionsMax: number;
  /** New connections per second for the node. 0 means no limit. */
  readonly connectsPerSecond: number;
  /** New connections per second from one address. 0 means no limit. */
  readonly connectsPerSecondPerAddress: number;
}

/** Why a client is refused, and the reason code for its CONNACK. */
export interface LimitRefusal {
  readonly limit: ConnectLimit;
  readonly reasonCode: ReasonCode;
  readonly why: string;
}

/** A listener's connection count and limit. */
export interface ListenerLoad {
  readonly name: string;
  readonly connectionsMax: number;
  open: number;
}

/**
 * Maximum number of tracked addresses. At the limit, addresses that have been idle for a second are evicted. If there
 * are none, the oldest address is evicted. An evicted address may exceed its rate, but the node-wide rate limit still
 * applies.
 */
const ADDRESSES_MAX = 16_384;

export class ConnectLimiter {
  readonly #limits: ConnectLimits;
  readonly #clock: Clock;
  readonly #node: TokenBucket | undefined;
  readonly #byAddress = new Map<string, TokenBucket>();

  constructor(limits: ConnectLimits, clock: Clock) {
    this.#limits = limits;
    this.#clock = clock;
    if (limits.connectsPerSecond > 0) this.#node = new TokenBucket(limits.connectsPerSecond, clock.now());
  }

  /**
   * Returns the reason to refuse a client, or undefined to accept it. The narrowest limit is checked first, so that a
   * client refused by that limit does not use up the shared budget.
   */
  check(client: {
    readonly address: string;
    readonly open: number;
    readonly load: ListenerLoad | undefined;
  }): LimitRefusal | undefined {
    const { address, open, load } = client;
    assert(open >= 0 && (load === undefined || load.open >= 0), 'the connection count must not be negative');
    const { connectionsMax, connectsPerSecondPerAddress: perAddress } = this.#limits;
    if (perAddress > 0 && this.#bucketOf(address, perAddress).take(this.#clock.now()) === 'empty') {
      return refusal('address_connect_rate', ReasonCode.connectionRateExceeded, 'its address connects too often');
    }
    if (load !== undefined && load.open >= load.connectionsMax) {
      return refusal(
        'listener_connections',
        ReasonCode.quotaExceeded,
        `the ${load.name} listener has reached its connection limit`,
      );
    }
    if (open >= connectionsMax)
      return refusal('connections', ReasonCode.quotaExceeded, 'there are too many connections');
    if (this.#node?.take(this.#clock.now()) === 'empty') {
      return refusal('connect_rate', ReasonCode.connectionRateExceeded, 'too many clients connect at once');
    }
    return undefined;
  }

  #bucketOf(address: string, perSecond: number): TokenBucket {
    const nowMs = this.#clock.now();
    const known = this.#byAddress.get(address);
    if (known !== undefined) return known;
    if (this.#byAddress.size >= ADDRESSES_MAX) this.#forget(nowMs);
    const created = new TokenBucket(perSecond, nowMs);
    this.#byAddress.set(address, created);
    assert(this.#byAddress.size <= ADDRESSES_MAX, 'tracked addresses must stay bounded');
    return created;
  }

  /** Evicts the idle addresses among the 64 oldest. If none is idle, evicts the oldest. */
  #forget(nowMs: number): void {
    let checked = 0;
    for (const [address, bucket] of this.#byAddress) {
      if (checked++ === 64) break;
      if (bucket.isFull(nowMs)) this.#byAddress.delete(address);
    }
    if (this.#byAddress.size < ADDRESSES_MAX) return;
    const { done, value: oldest } = this.#byAddress.keys().next();
    if (done !== true) this.#byAddress.delete(oldest);
    assert(this.#byAddress.size < ADDRESSES_MAX, 'eviction must free an entry');
  }
}

const refusal = (limit: ConnectLimit, reasonCode: ReasonCode, why: string): LimitRefusal => ({
  limit,
  reasonCode,
  why,
});
