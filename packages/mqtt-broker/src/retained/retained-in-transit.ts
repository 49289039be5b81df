// Retained messages of other brokers that subscribers here have, and the mirror of what is retained has not: until then
// it shows what their topics had before.

import type { Clock } from '@robustmq/stdx/clock';
import type { Message } from '../protocol/message.js';
import { deleteOldest } from './delete-oldest.js';

interface Coming {
  readonly publishedAtMs: number;
  /** When the change was noted, by the clock of this process. */
  readonly notedMs: number;
}

/** Some hundred times what an append takes. A change that has not come by then was refused, or its broker has died. */
const COMES_WITHIN_MS = 5_000;
/** As many changes as a thousand brokers retain in a millisecond. The oldest are forgotten. */
const TOPICS_MAX = 65_536;

export class ComingRetained {
  readonly #clock: Clock;
  readonly #changedAtMs: (topicName: string) => number | undefined;
  /** By topic name, the oldest note first. */
  readonly #topics = new Map<string, Coming>();

  /** `changedAtMs`: when the last change of a topic that is in the mirror was published. */
  constructor(clock: Clock, changedAtMs: (topicName: string) => number | undefined) {
    this.#clock = clock;
    this.#changedAtMs = changedAtMs;
  }

  note({ topicName, publishedAtMs }: Pick<Message, 'topicName' | 'publishedAtMs'>): void {
    this.#topics.delete(topicName);
    if (this.#changedAtMs(topicName) === publishedAtMs) return; // its record was faster
    this.#topics.set(topicName, { publishedAtMs, notedMs: this.#clock.now() });
    if (this.#topics.size > TOPICS_MAX) deleteOldest(this.#topics);
  }

  /** Called when the mirror has a change of the topic: drops the note where that is what was awaited. */
  onChange(topicName: string): void {
    this.has(topicName);
  }

  /** Whether a change of the topic is still to come. */
  has(topicName: string): boolean {
    const coming = this.#topics.get(topicName);
    if (coming === undefined) return false;
    const isOver = this.#clock.now() >= coming.notedMs + COMES_WITHIN_MS;
    if (!isOver && this.#changedAtMs(topicName) !== coming.publishedAtMs) return true;
    this.#topics.delete(topicName);
    return false;
  }

  /**
   * Drops all notes from before `nowMs`, by the clock of this process: the mirror has these changes by now, or later
   * ones of the shard.
   */
  forgetBefore(nowMs: number): void {
    for (const { notedMs } of this.#topics.values()) {
      if (notedMs >= nowMs) return;
      deleteOldest(this.#topics);
    }
  }
}
