import type { DelayedEntry } from './delayed-store.js';

/**
 * Holds delayed messages that failed to publish. Also holds later due messages on the same topics, so that they do not
 * overtake the failed ones [MQTT-4.6.0-5]. Other topics are not blocked. All are retried together, so that an outage
 * does not change the order between its topics. Bounded by the store's limits.
 */
export class TopicRetryQueue {
  /** Topics with the same hash block each other. */
  readonly #topicHashes = new Set<number>();
  readonly #entries: DelayedEntry[] = [];
  #nextAtMs = Number.POSITIVE_INFINITY;

  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  /** The retry time, on the clock used for hold(). */
  get nextAtMs(): number {
    return this.#nextAtMs;
  }

  /** Blocks the entry's topic, at most until `untilMs`. */
  hold(entry: DelayedEntry, untilMs: number): void {
    this.#topicHashes.add(entry.topicHash);
    this.#entries.push(entry);
    this.#nextAtMs = Math.min(this.#nextAtMs, untilMs);
  }

  /** Queues the entry if its topic is blocked, and returns whether it did. */
  takes(entry: DelayedEntry): boolean {
    const isBlocked = this.#topicHashes.has(entry.topicHash);
    if (isBlocked) this.#entries.push(entry);
    return isBlocked;
  }

  /** Removes and returns the entries if their retry time has passed, in no particular order. */
  release(nowMs: number): readonly DelayedEntry[] {
    if (this.#nextAtMs > nowMs) return [];
    this.#nextAtMs = Number.POSITIVE_INFINITY;
    this.#topicHashes.clear();
    return this.#entries.splice(0);
  }
}
