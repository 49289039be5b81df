// Finds retained messages that have expired where no subscriber comes to them.
//
// All topics are gone through slowly, a portion at a time: to know of each message when it expires would cost memory
// for every one that is replaced before.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { StoredMessage } from '../log/stored-message.js';
import type { RetainedTrie } from './retained-trie.js';

/** Topics looked at in one portion: less than a millisecond. A million topics take some minutes. */
const PORTION = { valuesMax: 1024, visitsMax: 1024 } as const;
const PORTION_EVERY_MS = 50;
/** Pause between two passes, unless there is no room. */
const REST_MS = 60_000;

export interface ExpiredSweepDeps {
  readonly clock: Clock;
  readonly trie: RetainedTrie<Buffer>;
  /** Infinite for a message that never expires. */
  readonly expiryOf: (message: StoredMessage) => number;
  readonly onExpired: (expired: readonly StoredMessage[]) => void;
}

/** Runs while a message is retained that expires. */
export class ExpiredSweep {
  readonly #deps: ExpiredSweepDeps;
  #state: 'idle' | 'resting' | 'under way' | 'closed' = 'idle';
  /** Whether a message was met, or has come, since the pass began that will expire. */
  #isNeeded = false;
  #timer: Timer | undefined;

  constructor(deps: ExpiredSweepDeps) {
    this.#deps = deps;
  }

  /** A message is retained that will expire. */
  expect(): void {
    this.#isNeeded = true;
    if (this.#state === 'idle') this.#rest();
  }

  /** Begins the next pass now, because there is no room for another message. */
  hurry(): void {
    if (this.#state === 'resting') this.#begin();
  }

  close(): void {
    this.#state = 'closed';
    this.#timer?.cancel();
  }

  #rest(): void {
    this.#state = 'resting';
    this.#timer = this.#deps.clock.setTimer(REST_MS, () => this.#begin());
  }

  #begin(): void {
    assert(this.#state === 'resting', 'one pass is under way at a time');
    this.#timer?.cancel();
    this.#state = 'under way';
    this.#isNeeded = false;
    this.#goOn(this.#deps.trie.all());
  }

  #goOn(topics: ReturnType<RetainedTrie<Buffer>['all']>): void {
    const { clock, expiryOf, onExpired } = this.#deps;
    const nowMs = clock.wallTime();
    const { values, state } = topics.next(PORTION);
    const expiring = values.map((bytes) => new StoredMessage(bytes)).filter((one) => Number.isFinite(expiryOf(one)));
    const expired = expiring.filter((one) => expiryOf(one) <= nowMs);
    if (expired.length < expiring.length) this.#isNeeded = true;
    if (expired.length > 0) onExpired(expired);
    if (state === 'more') this.#timer = clock.setTimer(PORTION_EVERY_MS, () => this.#goOn(topics));
    else if (this.#isNeeded) this.#rest();
    else this.#state = 'idle';
  }
}
