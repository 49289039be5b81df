import { describe, expect, it, jest } from '@jest/globals';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { Deadline, TICK_MS, TimerWheel } from './timer-wheel.js';

class Recorder extends Deadline {
  readonly due: number[] = [];
  readonly #clock: ManualClock;
  readonly #again: (due: number) => number;

  constructor(clock: ManualClock, again: (due: number) => number = () => 0) {
    super();
    this.#clock = clock;
    this.#again = again;
  }

  onDue(): number {
    this.due.push(this.#clock.now());
    return this.#again(this.due.length);
  }
}

describe('TimerWheel', () => {
  it.each([1, 499, 500, 1500, 90_000, 98_302_500])('is due after %i ms, never early and at most a tick late', (ms) => {
    const clock = new ManualClock();
    const wheel = new TimerWheel(clock);
    const deadline = new Recorder(clock);
    clock.advance(123); // not at the start of a tick
    wheel.set(deadline, TimerWheel.ticksFor(ms));
    clock.advance(ms - 1);
    expect(deadline.due).toEqual([]);
    clock.advance(2 * TICK_MS);
    expect(deadline.due).toHaveLength(1);
    expect((deadline.due[0] ?? 0) - 123).toBeGreaterThanOrEqual(ms);
    expect(wheel.count).toBe(0);
    clock.advance(10_000);
    expect(clock.pendingTimers).toBe(0); // an empty wheel does not tick
  });

  it.each([111, 333])('ticks together with aligned timers if it is created after %i ms', (ms) => {
    jest.useFakeTimers();
    try {
      jest.advanceTimersByTime(1000 + ms);
      const wheel = new TimerWheel(systemClock);
      wheel.set(new Recorder(new ManualClock()), 100);
      let alignedMs = 0;
      systemClock.setTimer(1000, () => (alignedMs = systemClock.now()), 'aligned');
      while (wheel.tick < 4) jest.advanceTimersToNextTimer();
      expect((systemClock.now() - alignedMs) % TICK_MS).toBe(0);
    } finally {
      jest.useRealTimers();
    }
  });

  it('checks again after the number of ticks that the deadline returns', () => {
    const clock = new ManualClock();
    const wheel = new TimerWheel(clock);
    const deadline = new Recorder(clock, (times) => (times < 3 ? 4 : 0));
    wheel.set(deadline, 2);
    clock.advance(60_000);
    expect(deadline.due).toEqual([1000, 3000, 5000]);
  });

  it('does not count a process pause, and lets sockets be read before deadlines expire', async () => {
    let stoodStillMs = 0;
    class RealClock extends ManualClock {
      override now(): number {
        return super.now() + stoodStillMs;
      }
    }
    const clock = new RealClock();
    const wheel = new TimerWheel(clock);
    const deadline = new Recorder(clock);
    wheel.set(deadline, 20);
    clock.advance(9_600);
    stoodStillMs = 3_600_100; // an hour, in the middle of a tick
    const later = new Recorder(clock);
    wheel.set(later, 4); // before the wheel has noticed
    clock.advance(400);
    expect(deadline.due).toEqual([]);
    await new Promise((resolve) => setImmediate(resolve));
    expect(deadline.due).toEqual([3_610_100]);
    clock.advance(1_399);
    expect(later.due).toEqual([]);
    clock.advance(1);
    expect(later.due).toEqual([3_611_500]);
  });

  it('removes a cancelled deadline, and moves a rescheduled one', () => {
    const clock = new ManualClock();
    const wheel = new TimerWheel(clock);
    const cancelled = new Recorder(clock);
    const moved = new Recorder(clock);
    wheel.set(cancelled, 2);
    wheel.set(moved, 2);
    wheel.set(moved, 600); // beyond one revolution
    wheel.cancel(cancelled);
    wheel.cancel(cancelled);
    expect(wheel.count).toBe(1);
    clock.advance(400_000);
    expect(cancelled.due).toEqual([]);
    expect(moved.due).toEqual([300_000]);
  });

  it('lets a deadline cancel others in the same slot', () => {
    const clock = new ManualClock();
    const wheel = new TimerWheel(clock);
    const last = new Recorder(clock);
    const first = new Recorder(clock, () => {
      wheel.cancel(last);
      return 512; // the same slot, one revolution later
    });
    wheel.set(first, 2);
    wheel.set(last, 2);
    clock.advance(2000);
    expect(first.due).toEqual([1000]);
    expect(last.due).toEqual([]);
    expect(wheel.count).toBe(1);
  });
});
