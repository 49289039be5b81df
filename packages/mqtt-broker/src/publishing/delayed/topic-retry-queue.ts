import { assert } from '@robustmq/stdx/assert';
import type { DelayedEntry } from './delayed-store.js';

/**
 * Holds delayed messages that failed to publish. Also holds later due messages on the same topics, so that they do not
 * overtake the failed ones [MQTT-4.6.0-5]. Other topics are not blocked. Bounded by the store's limits.
 */
export class TopicRetryQueue {
  /** Keyed by topic hash, so topics with the same hash block each other. */
  readonly #held = new Map<number, { readonly untilMs: number; readonly entries: DelayedEntry[] }>();

  get isEmpty(): boolean {
    return this.#held.size === 0;
  }

  /** The earliest retry time, on the clock used for hold(). */
  get nextAtMs(): number {
    let nextAtMs = Number.POSITIVE_INFINITY;
    for (const { untilMs } of this.#held.values()) nextAtMs = Math.min(nextAtMs, untilMs);
    return nextAtMs;
  }

  /** Blocks the entry's topic until `untilMs`. */
  hold(entry: DelayedEntry, untilMs: number): void {
    if (this.takes(entry)) return;
    this.#held.set(entry.topicHash, { untilMs, entries: [entry] });
  }

  /** Queues the entry if its topic is blocked, and returns whether it did. */
  takes(entry: DelayedEntry): boolean {
    const held = this.#held.get(entry.topicHash);
    held?.entries.push(entry);
    return held !== undefined;
  }

  /** Removes and returns the entries whose retry time has passed, in no particular order. */
  release(nowMs: number): readonly DelayedEntry[] {
    const released: DelayedEntry[] = [];
    for (const [topicHash, { untilMs, entries }] of this.#held) {
      if (untilMs > nowMs) continue;
      assert(entries.length > 0, 'a blocked topic must have a message');
      this.#held.delete(topicHash);
      for (const entry of entries) released.push(entry);
    }
    return released;
  }
}
