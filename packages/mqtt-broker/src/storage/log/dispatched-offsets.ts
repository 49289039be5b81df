import { assert } from '@robustmq/stdx/assert';
import type { StoredAt } from './message-position.js';

/**
 * Tracks, by message shard, the offset after the last dispatched message. Every message below it has been sent, marked
 * as unread by its session, or recorded in the offline index.
 */
export class DispatchedOffsets {
  readonly #ends: number[];
  /** The log end offsets known to this broker. They may include messages from peers that it has not read yet. */
  readonly #known: number[];
  #listed: readonly number[] | undefined;

  constructor(ends: readonly number[]) {
    this.#ends = [...ends];
    this.#known = [...ends];
  }

  /**
   * Returns the dispatched offsets of all shards. The array is cached until the next dispatch, so that sessions that
   * start or disconnect meanwhile share it.
   */
  ends(): readonly number[] {
    this.#listed ??= [...this.#ends];
    return this.#listed;
  }

  /** Adds a shard that was opened at runtime. Its dispatch starts at `start`. */
  addShard(start: number): void {
    this.#ends.push(start);
    this.#listed = undefined;
  }

  endOf(shard: number): number {
    const end = this.#ends[shard];
    assert(end !== undefined, 'a message shard must have an end offset');
    return end;
  }

  /** Returns the log end offsets known to this broker. All messages below them have already been published. */
  knownEnds(): readonly number[] {
    return this.#ends.map((_, shard) => this.knownEndOf(shard));
  }

  knownEndOf(shard: number): number {
    return Math.max(this.#known[shard] ?? 0, this.endOf(shard));
  }

  /**
   * Records a log end offset. Notifications may arrive out of order after a lost connection. A peer may report a shard
   * that this broker has not opened yet.
   */
  recordEnd({ shard, offset }: StoredAt): void {
    this.#known[shard] = Math.max(this.#known[shard] ?? 0, offset);
  }

  /**
   * Advances the dispatched offset. Call this before dispatching the message. A reader that reads up to the dispatched
   * offset then gets no duplicate.
   */
  moveTo({ shard, offset }: StoredAt): void {
    assert(offset >= this.endOf(shard), 'messages must be dispatched in offset order');
    this.#ends[shard] = offset;
    this.#listed = undefined;
  }
}
