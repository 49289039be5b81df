// Finds out which message crashes a share group's members. A "suspect" is a message that was in flight when a member
// lost its connection. It is redelivered with few other messages, so that the next lost connection narrows down the
// cause.
//
// A GroupAssignment is a message given to a member. That of a suspect has two limits in its `monitoring` field: `batchMax`,
// the most messages that the member may have in flight including the suspect, and `isolationMs`.
//
//   - A suspect waits until the member has fewer than `batchMax` messages in flight. While the suspect is in flight,
//     the member stays limited to `batchMax`.
//   - Any job may run for hours, and must not block the member for that long. So `isolationMs` after the suspect began
//     to wait, it is sent anyway, and the member is no longer limited.
//   - Suspects wait for each message for at most `isolationMs` in total, so a long job does not delay every suspect. A
//     suspect that is sent beside too many such jobs cannot be singled out anyway, so it does not limit the member.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { GroupAssignment } from '../../sessions/delivery/delivery-interfaces.js';

const UNLIMITED = Number.POSITIVE_INFINITY;

export class SuspectIsolation {
  /** The member's current limit on messages in flight: the smallest `batchMax` of the isolated suspects. */
  batchMax = UNLIMITED;
  readonly #clock: Clock;
  readonly #onExpired: () => void;
  /** The suspects in flight that keep other messages out, each with the end of its isolation. */
  readonly #isolatedUntilMs = new Map<GroupAssignment, number>();
  /** The suspect that is sent next. */
  #next: { readonly suspect: GroupAssignment; readonly untilMs: number } | undefined;
  /** Since when each message in flight has held up others. */
  readonly #awaitedSinceMs = new WeakMap<GroupAssignment, number>();
  #timer: { readonly timer: Timer; readonly dueMs: number } | undefined;

  constructor(clock: Clock, onExpired: () => void) {
    this.#clock = clock;
    this.#onExpired = onExpired;
  }

  /**
   * Makes this the next suspect to send, starts or continues its wait, and returns whether it may be sent beside these
   * messages. Sets a timer that calls `onExpired` when the wait for one of them runs out.
   */
  admits(suspect: GroupAssignment, inflight: Iterable<GroupAssignment>): boolean {
    // Without `batchMax`, the message waits for nothing. Without `isolationMs`, its wait has no time limit.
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
  onSent(assignment: GroupAssignment, inflight: number): void {
    if (this.#next?.suspect !== assignment) return;
    // Without `batchMax`, the message is never isolated. Without `isolationMs`, it is not backdated below.
    const { batchMax = 0, isolationMs = 0 } = assignment.monitoring ?? {};
    const isIsolated = inflight <= batchMax;
    if (isIsolated) this.#isolatedUntilMs.set(assignment, this.#next.untilMs);
    // A suspect that is not isolated is backdated, so that no later suspect waits for it.
    this.#awaitedSinceMs.set(assignment, this.#clock.now() - (isIsolated ? 0 : isolationMs));
    this.#next = undefined;
    this.#update();
  }

  onEnded(assignment: GroupAssignment): void {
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
