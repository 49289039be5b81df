// Topics whose retained message has expired, until their removal is kept.
//
// Where other brokers retain messages as well, removals are appended only if the shard ends at the place that the
// mirror has reached: they would remove what somebody has retained behind it. Where others were faster, removals are
// tried again when the mirror has come further.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';

export interface ExpiredRemoval {
  readonly topicName: string;
  /** When the lifetime of the message was over. */
  readonly removedAtMs: number;
}

export interface ExpiredRemovalsDeps {
  readonly clock: Clock;
  /** The offset below which the mirror has everything. */
  readonly mirroredTo: () => number;
  /** Appends only if the shard ends at `end`, where the mirror ends. Errors: StorageError. */
  readonly append: (removals: readonly ExpiredRemoval[], end: number) => Promise<'stored' | 'overtaken'>;
}

const TOPICS_MAX = 65_536;
/** Removals in one append: as many as one portion of a sweep finds. */
const TOGETHER_MAX = 1024;
/**
 * Attempts before a pause. While other brokers retain all the time, each attempt costs an append that may keep nothing.
 */
const TRIES_IN_A_ROW = 8;
const REST_MS = 1_000;

export class ExpiredRemovals {
  readonly #deps: ExpiredRemovalsDeps;
  /** Topics with the times of their removals, the oldest note first. */
  readonly #topics = new Map<string, number>();
  #state: 'idle' | 'appending' | 'closed' = 'idle';
  /** The mirror has to come so far before the next attempt. */
  #from = 0;
  #triesLeft = TRIES_IN_A_ROW;
  #restsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(deps: ExpiredRemovalsDeps) {
    this.#deps = deps;
  }

  get isFull(): boolean {
    return this.#topics.size >= TOPICS_MAX;
  }

  note({ topicName, removedAtMs }: ExpiredRemoval): void {
    assert(!this.isFull, 'so many removals wait at most');
    this.#topics.set(topicName, removedAtMs);
  }

  /** The topic was changed behind the message that has expired. */
  forget(topicName: string): void {
    this.#topics.delete(topicName);
  }

  /** Appends nothing more: expired messages stay in the shard, and the next start finds them. */
  close(): void {
    this.#state = 'closed';
  }

  /** Appends removals, if there are any. To be called when topics were noted, and when the mirror has come further. */
  write(): void {
    const { clock, mirroredTo, append } = this.#deps;
    const end = mirroredTo();
    if (this.#topics.size === 0 || this.#state !== 'idle' || end < this.#from) return;
    if (clock.now() < this.#restsUntilMs) return;
    const removals: ExpiredRemoval[] = [];
    for (const [topicName, removedAtMs] of this.#topics) {
      removals.push({ topicName, removedAtMs });
      if (removals.length === TOGETHER_MAX) break;
    }
    this.#state = 'appending';
    const failed = () => 'failed' as const;
    void append(removals, end)
      .catch(failed)
      .then((outcome) => this.#onOutcome(outcome, { end, count: removals.length }));
  }

  /** Called with the outcome of an append of removals. Stored removals are dropped here when the mirror has them. */
  #onOutcome(
    outcome: 'stored' | 'overtaken' | 'failed',
    { end, count }: { readonly end: number; readonly count: number },
  ): void {
    if (this.#state === 'closed') return;
    this.#state = 'idle';
    if (outcome === 'stored') this.#from = end + count;
    if (outcome === 'overtaken') this.#from = end + 1;
    this.#triesLeft = outcome === 'stored' ? TRIES_IN_A_ROW : this.#triesLeft - 1;
    if (outcome === 'failed' || this.#triesLeft === 0) {
      this.#triesLeft = TRIES_IN_A_ROW;
      this.#restsUntilMs = this.#deps.clock.now() + REST_MS; // then with the next that is retained, or expires
    }
    this.write(); // the mirror may have come further meanwhile
  }
}
