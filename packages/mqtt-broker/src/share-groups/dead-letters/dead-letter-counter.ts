// Counts the dead letters that each shared subscription has only in the stream. It reads each one once, and only when
// an operator asks.

import type { InProcessConsumers } from '../../publishing/streams/in-process-consumers.js';
import type { StreamShards } from '../../storage/log/stream-shards.js';
import { GROUP_DEAD_LETTERS, isCopy, subscriptionOf } from './group-dead-letter.js';

/** Bounds the memory to 8 MB. Above it, the counts are incomplete. */
const LETTERS_MAX = 1_000_000;

export class DeadLetterCounter {
  readonly #streams: StreamShards;
  readonly #consumers: InProcessConsumers;
  /** The offsets of the dead letters in ascending order, by `$share/<group>/<filter>`. */
  readonly #offsets = new Map<string, number[]>();
  #shard: number | undefined;
  #next = 0;
  #updating: Promise<void> | undefined;
  /** Whether the last update has reached the end of the stream. */
  isComplete = true;

  constructor(streams: StreamShards, consumers: InProcessConsumers) {
    this.#streams = streams;
    this.#consumers = consumers;
  }

  subscriptions(): Iterable<string> {
    return this.#offsets.keys();
  }

  /** Counts the dead letters from the offset that `from` returns for the stream's shard. */
  count(subscription: string, from: (shard: number) => number): number {
    const offsets = this.#offsets.get(subscription) ?? [];
    return this.#shard === undefined ? 0 : offsets.length - countBelow(offsets, from(this.#shard));
  }

  /** Never rejects. */
  update(): Promise<void> {
    this.#updating ??= this.#read()
      .catch(() => {}) // the counts stay incomplete
      .finally(() => {
        this.#updating = undefined;
      });
    return this.#updating;
  }

  async #read(): Promise<void> {
    const shard = this.#streams.covering(GROUP_DEAD_LETTERS)?.shard;
    if (shard !== this.#shard) {
      this.#offsets.clear();
      this.#shard = shard;
      this.#next = 0;
    }
    this.isComplete = shard === undefined;
    if (shard === undefined) return;
    const lettersFrom = (position: number) =>
      this.#consumers.consume(GROUP_DEAD_LETTERS, { from: { position }, until: 'now', include: 'active' });
    const { value: oldest } = await lettersFrom(0).next();
    let letters = this.#forgetBelow(oldest ? oldest.position : this.#next);
    for await (const letter of lettersFrom(this.#next)) {
      if (letters >= LETTERS_MAX) return;
      this.#next = letter.position + 1;
      if (isCopy(letter)) continue;
      letters++;
      const subscription = subscriptionOf(letter);
      const offsets = this.#offsets.get(subscription) ?? [];
      offsets.push(letter.position);
      this.#offsets.set(subscription, offsets);
    }
    this.isComplete = true;
  }

  /** Drops what retention has deleted, and returns the number of the remaining dead letters. */
  #forgetBelow(logStart: number): number {
    let letters = 0;
    for (const [subscription, offsets] of this.#offsets) {
      offsets.splice(0, countBelow(offsets, logStart));
      if (offsets.length === 0) this.#offsets.delete(subscription);
      letters += offsets.length;
    }
    return letters;
  }
}

function countBelow(offsets: readonly number[], limit: number): number {
  const index = offsets.findIndex((offset) => offset >= limit);
  return index < 0 ? offsets.length : index;
}
