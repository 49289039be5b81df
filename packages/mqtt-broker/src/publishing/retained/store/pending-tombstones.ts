// Tracks topics whose retained message has expired, until their tombstones are stored.
//
// If peers also write retained messages, tombstones are appended only if the trie has reached the log end.
// Otherwise a tombstone could delete a newer message. After a conflict, the append is retried when the trie has
// advanced.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Removal } from './recent-removals.js';

export interface PendingTombstonesDeps {
  readonly clock: Clock;
  /** Returns the offset up to which the trie is complete. */
  readonly mirroredTo: () => number;
  /** Appends only if the log end equals `end`. Errors: StorageError. */
  readonly append: (removals: readonly Removal[], end: number) => Promise<'stored' | 'overtaken'>;
}

const TOPICS_MAX = 65_536;
/** Maximum tombstones per append. Equals the batch size of the expiry sweep. */
const BATCH_SIZE_MAX = 1024;
/** Attempts before backing off. While peers write continuously, each attempt costs an append that may store nothing. */
const ATTEMPTS_MAX = 8;
const PAUSE_MS = 1_000;

export class PendingTombstones {
  readonly #deps: PendingTombstonesDeps;
  /** Removals by topic, oldest entry first. */
  readonly #topics = new Map<string, Removal>();
  #state: 'idle' | 'appending' | 'closed' = 'idle';
  /** The offset that the trie must reach before the next attempt. */
  #nextAttemptOffset = 0;
  #attemptsLeft = ATTEMPTS_MAX;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(deps: PendingTombstonesDeps) {
    this.#deps = deps;
  }

  get isFull(): boolean {
    return this.#topics.size >= TOPICS_MAX;
  }

  has(topicName: string): boolean {
    return this.#topics.has(topicName);
  }

  record(removal: Removal): void {
    assert(!this.isFull, 'pending removals must stay bounded');
    this.#topics.set(removal.topicName, removal);
  }

  /** Cancels the removal, because the topic has changed since its message expired. */
  forget(topicName: string): void {
    this.#topics.delete(topicName);
  }

  /** Stops appending. Expired messages remain in the shard and are found at the next startup. */
  close(): void {
    this.#state = 'closed';
  }

  /** Appends the pending tombstones. Call after record() and whenever the trie advances. */
  write(): void {
    const { clock, mirroredTo, append } = this.#deps;
    const end = mirroredTo();
    if (this.#topics.size === 0 || this.#state !== 'idle' || end < this.#nextAttemptOffset) return;
    if (clock.now() < this.#pausedUntilMs) return;
    const removals: Removal[] = [];
    for (const removal of this.#topics.values()) {
      removals.push(removal);
      if (removals.length === BATCH_SIZE_MAX) break;
    }
    this.#state = 'appending';
    const failed = () => 'failed' as const;
    void append(removals, end)
      .catch(failed)
      .then((outcome) => this.#onOutcome(outcome, { end, count: removals.length }));
  }

  /** Handles the outcome of an append. Stored tombstones are dropped from #topics when the trie applies them. */
  #onOutcome(
    outcome: 'stored' | 'overtaken' | 'failed',
    { end, count }: { readonly end: number; readonly count: number },
  ): void {
    if (this.#state === 'closed') return;
    this.#state = 'idle';
    if (outcome === 'stored') this.#nextAttemptOffset = end + count;
    if (outcome === 'overtaken') this.#nextAttemptOffset = end + 1;
    this.#attemptsLeft = outcome === 'stored' ? ATTEMPTS_MAX : this.#attemptsLeft - 1;
    if (outcome === 'failed' || this.#attemptsLeft === 0) {
      this.#attemptsLeft = ATTEMPTS_MAX;
      this.#pausedUntilMs = this.#deps.clock.now() + PAUSE_MS; // retried at the next write or expiry
    }
    this.write(); // the trie may have advanced meanwhile
  }
}
