// A timer wheel that serves the deadlines of all connections with a single timer.
//
// A connection has one deadline at a time: for CONNECT, admission, keep-alive [MQTT-3.1.2-22] or the final flush.
// Deadlines are stored in half-second slots, and traffic does not move them. Instead, a connection records the current
// tick in `lastSeen`, and returns its remaining time when its slot is due. A packet therefore costs one assignment, and
// an idle connection costs one check per keep-alive interval.
//
//   - A deadline never fires early, and fires at most one tick late.
//   - Event-loop stalls (a suspended process or machine, or a long iteration) do not count. Data that arrived during a
//     stall is read before any deadline fires.
//   - An entry is in at most one slot. Removal is O(1), so a closed connection leaves no entry behind.

import { assert } from '@robustmq/stdx/assert';
import { type Clock, lastAlignedMs, type Timer } from '@robustmq/stdx/clock';

export const TICK_MS = 500;
/** Deadlines beyond one revolution (256 s) stay in their slot and are checked once per revolution. */
const SLOTS = 512;

export abstract class Deadline {
  /** The tick in which the deadline is due. */
  dueTick = 0;
  /** Links in the slot's list. Both are undefined if the deadline is not scheduled. */
  next: Deadline | undefined;
  previous: Deadline | undefined;
  /** Called when due. Returns the number of ticks until the next call, or 0 for none. */
  abstract onDue(tick: number): number;
}

class SlotHead extends Deadline {
  override next: Deadline = this;
  override previous: Deadline = this;
  onDue(): number {
    return 0;
  }
}

export class TimerWheel {
  readonly #clock: Clock;
  readonly #slots: SlotHead[] = [];
  /** The time of tick 0, moved forward by the duration of each stall. */
  #startMs: number;
  #timer: Timer | undefined;
  /** An empty wheel is at rest: it has no timer, and the tick does not advance. */
  #isRunning = false;
  #count = 0;
  /** The current tick. Connections record it when they receive data. */
  tick = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startMs = lastAlignedMs(clock);
    for (let i = 0; i < SLOTS; i++) this.#slots.push(new SlotHead());
  }

  get count(): number {
    return this.#count;
  }

  /** Returns enough ticks to cover at least `ms`, even if the current tick is almost over. */
  static ticksFor(ms: number): number {
    return Math.ceil(ms / TICK_MS) + 1;
  }

  /** Schedules or reschedules the deadline to fire in `ticks` ticks. */
  set(deadline: Deadline, ticks: number): void {
    assert(ticks > 0, 'a deadline must be in the future');
    if (!this.#isRunning) this.#wakeUp();
    this.cancel(deadline);
    this.#link(deadline, this.tick + ticks);
    this.#count++;
  }

  /** Removes the deadline. Does nothing if it is not scheduled. */
  cancel(deadline: Deadline): void {
    if (deadline.next === undefined || deadline.previous === undefined) return;
    unlink(deadline);
    this.#count--;
    assert(this.#count >= 0, 'the deadline count must not be negative');
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #wakeUp(): void {
    this.#isRunning = true;
    this.tick = Math.max(this.tick, this.#tickOfNow());
    this.#arm();
  }

  #tickOfNow(): number {
    return Math.floor((this.#clock.now() - this.#startMs) / TICK_MS);
  }

  #link(deadline: Deadline, dueTick: number): void {
    assert(dueTick > this.tick, 'a deadline must be in the future');
    assert(deadline.next === undefined, 'the deadline count must not be negative');
    deadline.dueTick = dueTick;
    const head = this.#slots[dueTick % SLOTS] as SlotHead; // the index is below SLOTS
    deadline.previous = head.previous;
    deadline.next = head;
    head.previous.next = deadline;
    head.previous = deadline;
  }

  #arm(): void {
    assert(this.#isRunning, 'an idle wheel must have no timer');
    const nextTickMs = this.#startMs + (this.tick + 1) * TICK_MS;
    // Node rounds a delay down, and a timer that fires early costs a second wake-up.
    this.#timer = this.#clock.setTimer(Math.ceil(nextTickMs - this.#clock.now()), () => this.#onTick());
  }

  #onTick(): void {
    const missed = this.#tickOfNow() - this.tick - 1;
    if (missed < 0)
      this.#arm(); // timers can fire up to a millisecond early
    else if (missed === 0) this.#advance();
    else {
      this.#startMs += missed * TICK_MS;
      // Immediates run after socket I/O, so data that arrived during the stall is read first.
      this.#clock.setImmediate(() => {
        if (this.#timer !== undefined) this.#advance();
      });
    }
  }

  #advance(): void {
    this.tick++;
    assert(this.tick <= this.#tickOfNow(), 'a deadline must not fire early');
    this.#visit(this.#slots[this.tick % SLOTS] as SlotHead); // the index is below SLOTS
    if (this.#count > 0) this.#arm();
    else this.#isRunning = false;
  }

  #visit(head: SlotHead): void {
    if (head.next === head) return;
    // Empty the slot first, because remaining entries are relinked and onDue may cancel any entry.
    const visiting = new SlotHead();
    visiting.next = head.next;
    visiting.previous = head.previous;
    visiting.next.previous = visiting;
    visiting.previous.next = visiting;
    head.next = head;
    head.previous = head;
    while (visiting.next !== visiting) this.#fireIfDue(visiting.next);
  }

  #fireIfDue(entry: Deadline): void {
    unlink(entry);
    if (entry.dueTick > this.tick) {
      this.#link(entry, entry.dueTick); // due in a later revolution
      return;
    }
    this.#count--;
    assert(this.#count >= 0, 'the deadline count must not be negative');
    const again = entry.onDue(this.tick);
    if (again > 0 && entry.next === undefined) this.set(entry, again);
  }
}

function unlink(deadline: Deadline): void {
  if (deadline.previous !== undefined) deadline.previous.next = deadline.next;
  if (deadline.next !== undefined) deadline.next.previous = deadline.previous;
  deadline.next = undefined;
  deadline.previous = undefined;
}
