// What the clients that share a quota have used of it on this broker.

import { assert } from '@robustmq/stdx/assert';
import { MessageRate } from '../diagnostics/message-rate.js';
import { LargeMessageDebt } from './large-message-debt.js';
import { isRate, QUOTA_LIMITS, type Quota, type QuotaLimit } from './quota-options.js';
import { TokenBucket } from './token-bucket.js';

const DAY_SECONDS = 86_400;
/** The part of a bucket that may be spent between two readings of the clock. */
const UNCHECKED_SHARE = 1 / 64;
/** Fits in a V8 small integer on every platform. */
const UNCHECKED_MAX = 2 ** 30 - 1;
/** A limit counts as exceeded for this long after it has delayed or refused a request. */
export const EXCEEDED_MS = 30_000;

/**
 * Wills can overdraw `stored_per_day` by at most one day's amount plus this many seconds of refill. This bounds how
 * long clients with a will are then refused.
 */
const WILL_LOCKOUT_SECONDS = 570;

/**
 * A token bucket that holds the amount of one period. Reading the clock would cost more than the rest of a quota, so
 * a small part can be spent without it. That part counts as spent at the next reading, which errs on the strict side.
 */
export class Allowance {
  /** The amount per period, which is also the capacity of the bucket. */
  readonly amount: number;
  /** The amount that callers may spend by subtracting from this field, without calling charge(). */
  unchecked = 0;
  /** The difference to `unchecked` is what callers have spent since. */
  #uncheckedAtLastCharge = 0;
  readonly #bucket: TokenBucket;
  readonly #rate = new MessageRate();
  readonly #sinceMs: number;

  constructor(amount: number, periodSeconds: number, nowMs: number) {
    this.amount = amount;
    this.#bucket = new TokenBucket(amount / periodSeconds, nowMs, amount);
    this.#sinceMs = nowMs;
  }

  /** Takes the amount, even if it overdraws the bucket. Returns the milliseconds until any debt is repaid. */
  charge(amount: number, nowMs: number): number {
    const spent = this.#uncheckedAtLastCharge - this.unchecked + amount;
    const debtMs = this.#bucket.charge(spent, nowMs);
    if (spent > 0) this.#rate.add(spent, nowMs);
    const available = Math.min(this.#bucket.tokens, this.amount * UNCHECKED_SHARE, UNCHECKED_MAX);
    this.#uncheckedAtLastCharge = Math.max(0, available) | 0;
    this.unchecked = this.#uncheckedAtLastCharge;
    return debtMs;
  }

  refund(amount: number, nowMs: number): void {
    this.charge(0, nowMs);
    this.#bucket.refund(amount);
  }

  /** Negative while the bucket is in debt. */
  remaining(nowMs: number): number {
    this.charge(0, nowMs);
    return this.#bucket.tokens;
  }

  /** Returns the recent use per second. */
  rate(nowMs: number): number {
    this.charge(0, nowMs);
    return this.#rate.perSecond(nowMs, this.#sinceMs);
  }
}

/**
 * Returns the allowance for a changed limit. The used amount carries over, but debt does not, because a lower rate
 * would take far longer to repay it.
 */
function resized(before: Allowance | undefined, amount: number | undefined, periodSeconds: number, nowMs: number) {
  if (amount === undefined) return undefined;
  if (amount === before?.amount) return before;
  const allowance = new Allowance(amount, periodSeconds, nowMs);
  if (before !== undefined) allowance.charge(Math.min(amount, before.amount - before.remaining(nowMs)), nowMs);
  return allowance;
}

/** The use of one limit. */
export interface LimitUsage {
  readonly limit: QuotaLimit;
  readonly allowed: number;
  /** In the unit of the limit. A rate is the mean of the last 10 to 20 seconds. */
  readonly used: number;
  /** What the limit does to a request that exceeds it. */
  readonly effect: 'delayed' | 'refused';
  /** Since when the limit has been delaying or refusing requests, in Unix milliseconds. */
  readonly exceededSinceMs: number | undefined;
}

export class QuotaAccount {
  /** Unique in its quota. The name is not, because several users may have the same client id. */
  readonly key: string;
  readonly name: string;
  quota: Quota;
  /** The buckets of `messages_per_second`, `bytes_per_second` and `stored_per_day`, if the quota has those limits. */
  messages: Allowance | undefined;
  bytes: Allowance | undefined;
  stored: Allowance | undefined;
  /** Persistent sessions. They are counted only if the quota limits them. */
  sessions = 0;
  /** The number of connections by client id. It is 2 while one takes over from another. */
  #clients: Map<string, number> | undefined;
  /** For each limit, the first and the latest time of its current run of delays or refusals. */
  #exceeded: Partial<Record<QuotaLimit, { readonly sinceMs: number; lastMs: number }>> | undefined;

  #largeDebt: LargeMessageDebt | undefined;

  constructor({ key, name }: Pick<QuotaAccount, 'key' | 'name'>, quota: Quota, nowMs: number) {
    this.key = key;
    this.name = name;
    this.quota = quota;
    this.apply(quota, nowMs);
  }

  apply(quota: Quota, nowMs: number): void {
    this.quota = quota;
    this.messages = resized(this.messages, quota.limits.messages_per_second, 1, nowMs);
    if (quota.limits.bytes_per_second !== this.bytes?.amount) this.#largeDebt = undefined;
    this.bytes = resized(this.bytes, quota.limits.bytes_per_second, 1, nowMs);
    this.stored = resized(this.stored, quota.limits.stored_per_day, DAY_SECONDS, nowMs);
    this.#exceeded = undefined;
  }

  /** Returns how long a client's message of this size must wait for `bytes_per_second`. */
  byteDelayMs(clientId: string, size: number, nowMs: number): number {
    const { bytes } = this;
    const debtMs = bytes?.charge(0, nowMs) ?? 0;
    if (bytes === undefined || this.#largeDebt === undefined || size > bytes.amount) return debtMs;
    return Math.min(debtMs, this.#largeDebt.delayMs(clientId, nowMs));
  }

  chargeBytes(clientId: string, size: number, nowMs: number): void {
    const { bytes } = this;
    if (bytes === undefined) return;
    const before = bytes.remaining(nowMs);
    const debtMs = bytes.charge(size, nowMs);
    if (before >= 0) this.#largeDebt = undefined;
    if (size <= bytes.amount) this.#largeDebt?.others.charge(size, nowMs);
    else {
      this.#largeDebt ??= new LargeMessageDebt(bytes.amount, before, nowMs);
      this.#largeDebt.add(clientId, debtMs, nowMs);
    }
  }

  /** A will is never refused, so it may overdraw `stored_per_day`. */
  chargeWill(size: number, nowMs: number): void {
    const { stored } = this;
    if (stored === undefined) return;
    const debtMax = stored.amount * (1 + WILL_LOCKOUT_SECONDS / DAY_SECONDS);
    stored.charge(Math.max(0, Math.min(size, stored.remaining(nowMs) + debtMax)), nowMs);
  }

  /** Whether a client may connect with a will: the debt of `stored_per_day` is at most one day's amount. */
  admitsWill(nowMs: number): boolean {
    return this.stored === undefined || this.stored.remaining(nowMs) >= -this.stored.amount;
  }

  get connections(): number {
    return this.#clients?.size ?? 0;
  }

  get isIdle(): boolean {
    return this.connections === 0 && this.sessions === 0;
  }

  isConnected(clientId: string): boolean {
    return this.#clients?.has(clientId) === true;
  }

  countConnection(clientId: string, change: 1 | -1): void {
    this.#clients ??= new Map();
    const count = (this.#clients.get(clientId) ?? 0) + change;
    assert(count >= 0, 'a connection must leave its account only once');
    if (count > 0) this.#clients.set(clientId, count);
    else this.#clients.delete(clientId);
    if (this.#clients.size === 0) this.#clients = undefined;
  }

  /**
   * Returns the used fraction of the most used bucket. At 0, an idle account can be dropped without losing anything.
   */
  depletion(nowMs: number): number {
    const partOf = (one: Allowance | undefined) => (one === undefined ? 0 : 1 - one.remaining(nowMs) / one.amount);
    return Math.max(partOf(this.messages), partOf(this.bytes), partOf(this.stored));
  }

  onExceeded(limit: QuotaLimit, nowMs: number): void {
    this.#exceeded ??= {};
    const known = this.#exceeded[limit];
    if (known !== undefined && nowMs - known.lastMs < EXCEEDED_MS) known.lastMs = nowMs;
    else this.#exceeded[limit] = { sinceMs: nowMs, lastMs: nowMs };
  }

  /** `wallMs` is the wall-clock time at `nowMs`. */
  usage(nowMs: number, wallMs: number): LimitUsage[] {
    return QUOTA_LIMITS.flatMap((limit) => {
      const allowed = this.quota.limits[limit];
      if (allowed === undefined) return [];
      const exceeded = this.#exceeded?.[limit];
      const isExceeded = exceeded !== undefined && nowMs - exceeded.lastMs < EXCEEDED_MS;
      const exceededSinceMs = isExceeded ? Math.round(wallMs - (nowMs - exceeded.sinceMs)) : undefined;
      return {
        limit,
        allowed,
        used: this.#used(limit, nowMs),
        effect: isRate(limit) ? 'delayed' : 'refused',
        exceededSinceMs,
      };
    });
  }

  #used(limit: QuotaLimit, nowMs: number): number {
    switch (limit) {
      case 'messages_per_second':
        return this.messages?.rate(nowMs) ?? 0;
      case 'bytes_per_second':
        return this.bytes?.rate(nowMs) ?? 0;
      case 'stored_per_day':
        return this.stored === undefined ? 0 : Math.round(this.stored.amount - this.stored.remaining(nowMs));
      case 'max_connections':
        return this.connections;
      case 'max_sessions':
        return this.sessions;
    }
  }
}
