import { TokenBucket } from './token-bucket.js';

/** The part of the rate that other messages may use. The rest repays the debt even if the account is always busy. */
const OTHERS_SHARE = 0.9;

/**
 * The state of an account while it repays messages that were larger than its `bytes_per_second`. Their senders wait for
 * that debt. The account's other clients only share a bucket of their own.
 */
export class LargeMessageDebt {
  /** The bucket for the account's messages that are not large. */
  readonly others: TokenBucket;
  /**
   * By client id, when its large message is repaid. The map is bounded, because each entry adds more than a second of
   * debt, and delays have a limit.
   */
  readonly #paidAtMs = new Map<string, number>();

  /** `remaining` is what the account had before the first large message. */
  constructor(perSecond: number, remaining: number, nowMs: number) {
    this.others = new TokenBucket(perSecond * OTHERS_SHARE, nowMs, perSecond);
    this.others.charge(Math.max(0, perSecond - remaining), nowMs);
  }

  add(clientId: string, debtMs: number, nowMs: number): void {
    for (const [sender, paidAtMs] of this.#paidAtMs) if (paidAtMs <= nowMs) this.#paidAtMs.delete(sender);
    this.#paidAtMs.set(clientId, nowMs + debtMs);
  }

  /** Returns the delay of a message that is not large. */
  delayMs(clientId: string, nowMs: number): number {
    return Math.max(this.others.charge(0, nowMs), (this.#paidAtMs.get(clientId) ?? nowMs) - nowMs);
  }
}
