// A point in time on both the monotonic clock and the wall clock. Used for deadlines that other nodes enforce
// independently, such as a lease.
//
// On Linux, Clock.now() and the timers use CLOCK_MONOTONIC, which stops while the machine is suspended. The wall clock
// is correct after a resume. A deadline therefore counts as passed if either clock says so. But the wall clock may also
// have been set ahead, so the caller should check with its peers before it gives anything up.

import type { Clock } from './clock.js';

export interface Moment {
  /** From Clock.now(). */
  readonly nowMs: number;
  /** From Clock.wallTime(). */
  readonly wallMs: number;
}

export const LONG_AGO: Moment = { nowMs: Number.NEGATIVE_INFINITY, wallMs: Number.NEGATIVE_INFINITY };

export function momentOf(clock: Clock): Moment {
  return { nowMs: clock.now(), wallMs: clock.wallTime() };
}

export function later({ nowMs, wallMs }: Moment, byMs: number): Moment {
  return { nowMs: nowMs + byMs, wallMs: wallMs + byMs };
}

export function isOver({ nowMs, wallMs }: Moment, clock: Clock): boolean {
  return clock.now() >= nowMs || clock.wallTime() >= wallMs;
}
