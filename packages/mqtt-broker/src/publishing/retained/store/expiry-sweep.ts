// Periodically scans for expired retained messages that no subscriber reads.
//
// The scan visits all topics slowly, in batches. An expiry index would instead cost memory for every message that is
// replaced before it expires.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { StoredMessage } from '../../../storage/log/stored-message.js';
import type { RetainedTrie } from './retained-trie.js';

/** Topics per batch, which takes less than a millisecond. A scan of a million topics takes a few minutes. */
const BATCH_SIZE = { valuesMax: 1024, visitsMax: 1024 } as const;
const BATCH_INTERVAL_MS = 50;
/** Pause between scans. It is cut short if the store is full. */
const PAUSE_MS = 60_000;

export interface ExpirySweepDeps {
  readonly clock: Clock;
  readonly trie: RetainedTrie<Buffer>;
  /** Returns the expiry time, or Infinity if the message never expires. */
  readonly expiryOf: (message: StoredMessage) => number;
  readonly onExpired: (expired: readonly StoredMessage[]) => void;
}

/** Runs as long as any retained message has an expiry time. */
export class ExpirySweep {
  readonly #deps: ExpirySweepDeps;
  #state: 'idle' | 'paused' | 'running' | 'closed' = 'idle';
  /** Whether a message that will expire was found or added since the scan started. */
  #isNeeded = false;
  #timer: Timer | undefined;

  constructor(deps: ExpirySweepDeps) {
    this.#deps = deps;
  }

  /** Called when a message with an expiry time is retained. */
  schedule(): void {
    this.#isNeeded = true;
    if (this.#state === 'idle') this.#pause();
  }

  /** Starts the next scan now, because the store is full. */
  expedite(): void {
    if (this.#state === 'paused') this.#begin();
  }

  close(): void {
    this.#state = 'closed';
    this.#timer?.cancel();
  }

  #pause(): void {
    this.#state = 'paused';
    this.#timer = this.#deps.clock.setTimer(PAUSE_MS, () => this.#begin(), 'deferrable');
  }

  #begin(): void {
    assert(this.#state === 'paused', 'only one sweep can run at a time');
    this.#timer?.cancel();
    this.#state = 'running';
    this.#isNeeded = false;
    this.#continue(this.#deps.trie.all());
  }

  #continue(topics: ReturnType<RetainedTrie<Buffer>['all']>): void {
    const { clock, expiryOf, onExpired } = this.#deps;
    const nowMs = clock.wallTime();
    const { values, state } = topics.next(BATCH_SIZE);
    const expiring = values.map((bytes) => new StoredMessage(bytes)).filter((one) => Number.isFinite(expiryOf(one)));
    const expired = expiring.filter((one) => expiryOf(one) <= nowMs);
    if (expired.length < expiring.length) this.#isNeeded = true;
    if (expired.length > 0) onExpired(expired);
    if (state === 'more') this.#timer = clock.setTimer(BATCH_INTERVAL_MS, () => this.#continue(topics));
    else if (this.#isNeeded) this.#pause();
    else this.#state = 'idle';
  }
}
