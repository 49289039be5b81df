// Defers and batches the record writes that mark clients as offline. A batched write is much cheaper than a single
// write, and a client that reconnects in time needs no write at all.
//
// Until the write, the record shows the client as connected. After a crash the expiry interval therefore starts at the
// restart, so the session may expire late but never early. The delay is one second. For long-lived sessions it is
// longer, but at most 1% of the expiry interval. A write is deferred only if nothing else in the session has changed.
// If a will was discarded, for example, the record is written immediately.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { OPERATIONS_MAX } from './meta-write-batcher.js';

const SOON_MS = 1000;
/** Long enough for devices that wake up every few minutes. */
const LATE_MS = 300_000;
/** A large fleet cannot be written within the shutdown deadline. The rest is recovered as after a crash. */
const CLOSE_MS_MAX = 4000;
const EXPIRY_DIVISOR = 100;
/** Writes per batch: the capacity of one transaction. The event loop runs between batches. */
const BATCH_SIZE = OPERATIONS_MAX;

export type WriteDelay = 'soon' | 'late';

/** Returns how long the write may be deferred for a session with this expiry interval. */
export function writeDelayFor(expirySeconds: number): WriteDelay {
  return expirySeconds * 1000 >= LATE_MS * EXPIRY_DIVISOR ? 'late' : 'soon';
}

export class DeferredOfflineWrites<Session> {
  readonly #writes: Readonly<Record<WriteDelay, DelayedWrites<Session>>>;

  /** `write` must not reject. */
  constructor(clock: Clock, write: (session: Session) => Promise<void>) {
    this.#writes = {
      soon: new DelayedWrites(clock, { delayMs: SOON_MS, write }),
      late: new DelayedWrites(clock, { delayMs: LATE_MS, write }),
    };
  }

  add(session: Session, note: WriteDelay): void {
    this.#writes[note].add(session);
  }

  /**
   * Returns whether the stored record still shows the client as connected, in which case a reconnect may need no write.
   */
  has(session: Session | undefined): boolean {
    return session !== undefined && (this.#writes.soon.has(session) || this.#writes.late.has(session));
  }

  /** Cancels the write because the client reconnected or the session ended. Returns whether a write was pending. */
  withdraw(session: Session): boolean {
    return this.#writes.soon.withdraw(session) || this.#writes.late.withdraw(session);
  }

  /** Flushes the pending writes, for a limited time. */
  async close(): Promise<void> {
    await Promise.all([this.#writes.soon.close(), this.#writes.late.close()]);
  }
}

class DelayedWrites<Session> {
  readonly #clock: Clock;
  readonly #delayMs: number;
  readonly #write: (session: Session) => Promise<void>;
  /** The due time of each session's write, earliest first. */
  readonly #due = new Map<Session, number>();
  #timer: Timer | 'closed' | undefined;
  #deadlineMs = Number.POSITIVE_INFINITY;

  constructor(
    clock: Clock,
    { delayMs, write }: { readonly delayMs: number; readonly write: (session: Session) => Promise<void> },
  ) {
    this.#clock = clock;
    this.#delayMs = delayMs;
    this.#write = write;
  }

  add(session: Session): void {
    assert(this.#timer !== 'closed', 'writes must not be deferred after close');
    this.#due.delete(session); // move to the end
    this.#due.set(session, Math.ceil(this.#clock.now() + this.#delayMs)); // an integer needs no heap allocation
    this.#timer ??= this.#clock.setTimer(this.#delayMs, () => void this.#writeDue());
  }

  has(session: Session): boolean {
    return this.#due.has(session);
  }

  withdraw(session: Session): boolean {
    return this.#due.delete(session);
  }

  async close(): Promise<void> {
    if (this.#timer !== 'closed') this.#timer?.cancel();
    this.#timer = 'closed';
    this.#deadlineMs = this.#clock.now() + CLOSE_MS_MAX;
    await this.#writeUntil(Number.POSITIVE_INFINITY);
  }

  async #writeDue(): Promise<void> {
    await this.#writeUntil(this.#clock.now() + SOON_MS); // include the next second, for larger batches
    if (this.#timer === 'closed') return;
    const [nextMs] = this.#due.values();
    this.#timer =
      nextMs === undefined ? undefined : this.#clock.setTimer(nextMs - this.#clock.now(), () => void this.#writeDue());
  }

  async #writeUntil(untilMs: number): Promise<void> {
    // One iteration for all batches, because a new one would have to skip every deleted entry again.
    const batch: Session[] = [];
    for (const [session, dueMs] of this.#due) {
      if (dueMs > untilMs || (batch.length === 0 && this.#clock.now() >= this.#deadlineMs)) break;
      this.#due.delete(session);
      if (batch.push(session) === BATCH_SIZE) await Promise.all(batch.splice(0).map(this.#write));
    }
    await Promise.all(batch.map(this.#write));
  }
}
