// Finds out which message crashes a share group's members. A "suspect" is a message that was in flight when a member
// lost its connection. It is redelivered with few other messages, so that the next lost connection narrows down the
// cause.
//
//   - A suspect is sent once the member has fewer than `batchMax` messages in flight. While it runs, that limit stays.
//   - The wait and the limit together last at most `isolationMs`, because any job may run for hours.
//   - A message that is still in flight after one such wait does not delay the next suspect again. A suspect that runs
//     beside such messages cannot be singled out anyway, so it sets no limit.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Assignment } from '../delivery/delivery-interfaces.js';

const UNLIMITED = Number.POSITIVE_INFINITY;

export class SuspectIsolation {
  /** The member's current limit on messages in flight: the smallest `batchMax` of the isolated suspects. */
  batchMax = UNLIMITED;
  readonly #clock: Clock;
  readonly #onExpired: () => void;
  /** The suspects in flight that keep other messages out, each with the end of its isolation. */
  readonly #isolatedUntilMs = new Map<Assignment, number>();
  /** The suspect that is sent next. */
  #next: { readonly suspect: Assignment; readonly untilMs: number } | undefined;
  /** Since when each message in flight has held up others. */
  readonly #awaitedSinceMs = new WeakMap<Assignment, number>();
  #timer: { readonly timer: Timer; readonly dueMs: number } | undefined;

  constructor(clock: Clock, onExpired: () => void) {
    this.#clock = clock;
    this.#onExpired = onExpired;
  }

  /** Returns whether the suspect may be sent beside these messages. */
  admits(suspect: Assignment, inflight: Iterable<Assignment>): boolean {
    const { batchMax = UNLIMITED, isolationMs = UNLIMITED } = suspect.monitoring ?? {};
    const nowMs = this.#clock.now();
    if (this.#next?.suspect !== suspect) this.#next = { suspect, untilMs: nowMs + isolationMs };
    let awaited = 0;
    for (const other of inflight) {
      const sinceMs = this.#awaitedSinceMs.get(other) ?? nowMs;
      this.#awaitedSinceMs.set(other, sinceMs);
      if (sinceMs + isolationMs <= nowMs) continue;
      awaited++;
      this.#setTimerIfEarlier(sinceMs + isolationMs);
    }
    return awaited < batchMax;
  }

  /** `inflight` is the number of the member's messages in flight, including this one. */
  onSent(assignment: Assignment, inflight: number): void {
    if (this.#next?.suspect !== assignment) return;
    const { batchMax = 0, isolationMs = 0 } = assignment.monitoring ?? {};
    const isIsolated = inflight <= batchMax;
    if (isIsolated) this.#isolatedUntilMs.set(assignment, this.#next.untilMs);
    // A suspect that is not isolated is backdated, so that no later suspect waits for it.
    this.#awaitedSinceMs.set(assignment, this.#clock.now() - (isIsolated ? 0 : isolationMs));
    this.#next = undefined;
    this.#update();
  }

  onEnded(assignment: Assignment): void {
    if (this.#isolatedUntilMs.delete(assignment)) this.#update();
  }

  close(): void {
    this.#isolatedUntilMs.clear();
    this.#timer?.timer.cancel();
  }

  #update(): void {
    const nowMs = this.#clock.now();
    this.batchMax = UNLIMITED;
    for (const [suspect, untilMs] of this.#isolatedUntilMs) {
      if (untilMs <= nowMs) this.#isolatedUntilMs.delete(suspect);
      else {
        this.batchMax = Math.min(this.batchMax, suspect.monitoring?.batchMax ?? UNLIMITED);
        this.#setTimerIfEarlier(untilMs);
      }
    }
  }

  #setTimerIfEarlier(dueMs: number): void {
    if (dueMs >= (this.#timer?.dueMs ?? UNLIMITED)) return;
    this.#timer?.timer.cancel();
    const timer = this.#clock.setTimer(Math.max(0, Math.ceil(dueMs - this.#clock.now())), () => {
      this.#timer = undefined;
      this.#update();
      this.#onExpired();
    });
    this.#timer = { timer, dueMs };
  }
}
