import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { Ticker } from '../src/driver/ticker.js';

/** Returns a clock whose timers fire late, as in a paused process. */
function stallable() {
  const clock = new ManualClock();
  let ticks = 0;
  const gaps: number[] = [];
  const ticker = new Ticker({
    clock,
    tickMs: 50,
    tick: () => {
      ticks++;
    },
    deferredTick: () => {
      ticks++;
    },
    stalled: (gapMs) => gaps.push(gapMs),
  });
  return { clock, ticker, ticks: () => ticks, gaps };
}

describe('the ticker', () => {
  it('ticks on a fixed schedule that a late tick does not shift', async () => {
    const { clock, ticks } = stallable();
    clock.advance(49);
    expect(ticks()).toBe(0);
    clock.advance(1);
    expect(ticks()).toBe(1);
    clock.advance(50 * 9);
    expect(ticks()).toBe(10);
  });

  it('counts a gap as one tick, after pending socket input is processed', async () => {
    const clock = new LateClock();
    const order: string[] = [];
    const ticker = new Ticker({
      clock,
      tickMs: 50,
      tick: () => order.push(`tick at ${clock.now()}`),
      deferredTick: () => {},
      stalled: (gapMs) => order.push(`stalled for ${gapMs}`),
    });
    clock.fireAt(50);
    clock.fireAt(800); // due at 100
    setImmediate(() => order.push('a frame'));
    await new Promise((resolve) => setImmediate(() => setImmediate(() => setImmediate(resolve))));
    expect(order).toEqual(['tick at 50', 'stalled for 700', 'a frame', 'tick at 800']);
    expect(clock.dueMs).toBe(850);
    clock.fireAt(850);
    expect(order.at(-1)).toBe('tick at 850');
    ticker.stop();
  });

  it('has no timer while idle, and resumes on its schedule', () => {
    const { clock, ticker, ticks, gaps } = stallable();
    clock.advance(60);
    ticker.rest();
    expect(clock.pendingTimers).toBe(0);
    clock.advance(20);
    ticker.wake(); // at 80, before the next tick would have been due
    clock.advance(20);
    expect(ticks()).toBe(2);
    ticker.rest();
    clock.advance(960);
    ticker.wake(); // at 1060
    clock.advance(39);
    expect(ticks()).toBe(2);
    clock.advance(1);
    expect(ticks()).toBe(3);
    expect(gaps).toEqual([]);
  });

  it('has no timer for deferred ticks, and delivers each of them once', () => {
    const { clock, ticker, ticks, gaps } = stallable();
    ticker.defer(4);
    expect(clock.nextDueMs).toBe(250);
    clock.advance(120);
    expect(ticks()).toBe(0);
    ticker.catchUp();
    expect(ticks()).toBe(2);
    ticker.defer(4);
    expect(clock.nextDueMs).toBe(350);
    clock.advance(230);
    expect([ticks(), clock.nextDueMs, gaps]).toEqual([7, 400, []]);
  });

  it('moves its timer forward at any time, and back only once per tick', () => {
    const { clock, ticker } = stallable();
    ticker.defer(4);
    ticker.defer(0);
    ticker.defer(4);
    expect(clock.nextDueMs).toBe(50);
    clock.advance(50);
    ticker.defer(1);
    expect(clock.nextDueMs).toBe(150);
  });

  it('stops', () => {
    const { clock, ticker, ticks } = stallable();
    ticker.stop();
    clock.advance(500);
    expect(ticks()).toBe(0);
    expect(clock.pendingTimers).toBe(0);
  });
});

class LateClock extends ManualClock {
  #late = 0;
  #fire: (() => void) | undefined;
  dueMs = 0;

  override now(): number {
    return this.#late;
  }

  override setTimer(delayMs: number, fire: () => void) {
    this.dueMs = this.#late + delayMs;
    this.#fire = fire;
    return { cancel: () => {} };
  }

  fireAt(ms: number): void {
    this.#late = ms;
    this.#fire?.();
  }
}
