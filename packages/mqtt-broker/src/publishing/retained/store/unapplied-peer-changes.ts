// Tracks retained messages from peers that local subscribers have received, but that the store's trie has not
// applied yet. Until then, the trie holds the topic's previous message.

import type { Clock } from '@robustmq/stdx/clock';
import type { Message } from '../../../protocol/message.js';
import { deleteOldest } from './evict-oldest-map-entry.js';

interface InTransit {
  readonly publishedAtMs: number;
  /** The time at which the change was recorded, on the monotonic clock. */
  readonly recordedMs: number;
}

/**
 * Several hundred times the append latency. A change that has not arrived by then was rejected, or its broker has
 * failed.
 */
const TRANSIT_MS_MAX = 5_000;
/** Covers one millisecond of changes from a thousand brokers. The oldest entries are evicted. */
const TOPICS_MAX = 65_536;

export class UnappliedPeerChanges {
  readonly #clock: Clock;
  readonly #changedAtMs: (topicName: string) => number | undefined;
  /** By topic name, oldest entry first. */
  readonly #topics = new Map<string, InTransit>();

  /** `changedAtMs` returns the publish time of a topic's last change in the trie. */
  constructor(clock: Clock, changedAtMs: (topicName: string) => number | undefined) {
    this.#clock = clock;
    this.#changedAtMs = changedAtMs;
  }

  record({ topicName, publishedAtMs }: Pick<Message, 'topicName' | 'publishedAtMs'>): void {
    this.#topics.delete(topicName);
    if (this.#changedAtMs(topicName) === publishedAtMs) return; // already in the trie
    this.#topics.set(topicName, { publishedAtMs, recordedMs: this.#clock.now() });
    if (this.#topics.size > TOPICS_MAX) deleteOldest(this.#topics);
  }

  /** Called when the trie applies a change of the topic. Drops the entry if it is the awaited change. */
  onChange(topicName: string): void {
    this.has(topicName);
  }

  /** Returns whether a change of the topic is still in transit. */
  has(topicName: string): boolean {
    const inTransit = this.#topics.get(topicName);
    if (inTransit === undefined) return false;
    const isTimedOut = this.#clock.now() >= inTransit.recordedMs + TRANSIT_MS_MAX;
    if (!isTimedOut && this.#changedAtMs(topicName) !== inTransit.publishedAtMs) return true;
    this.#topics.delete(topicName);
    return false;
  }

  /**
   * Drops all entries recorded before `nowMs` (monotonic clock), because the trie now has those changes or later
   * ones.
   */
  forgetBefore(nowMs: number): void {
    for (const { recordedMs } of this.#topics.values()) {
      if (recordedMs >= nowMs) return;
      deleteOldest(this.#topics);
    }
  }
}
