import { describe, expect, it, jest } from '@jest/globals';
import { ManualClock, systemClock } from './clock.js';

describe('ManualClock', () => {
  it('fires due timers in order of due time, then of creation (C1)', () => {
    const clock = new ManualClock();
    const fired: string[] = [];
    clock.setTimer(20, () => fired.push('late'));
    clock.setTimer(10, () => fired.push('first of two'));
    clock.setTimer(10, () => fired.push('second of two'));
    clock.advance(15);
    expect(fired).toEqual(['first of two', 'second of two']);
    clock.advance(5);
    expect(fired).toEqual(['first of two', 'second of two', 'late']);
  });

  it('shows each timer its own due time, even one set while another fires', () => {
    const clock = new ManualClock({ startMs: 100 });
    const seen: number[] = [];
    clock.setTimer(10, () => {
      seen.push(clock.now());
      clock.setTimer(5, () => seen.push(clock.now()));
    });
    clock.advance(100);
    expect(seen).toEqual([110, 115]);
    expect(clock.now()).toBe(200);
  });

  it('fires timers that became due during a pause late, before promises continue', async () => {
    const clock = new ManualClock();
    const seen: [string, number][] = [];
    void Promise.resolve().then(() => seen.push(['promise', clock.now()]));
    clock.setTimer(20, () => seen.push(['second', clock.now()]));
    clock.setTimer(10, () => seen.push(['first', clock.now()]));
    clock.setTimer(101, () => seen.push(['in time', clock.now()]));
    clock.standStill(100);
    await clock.advanceAndSettle(1);
    expect(seen).toEqual([
      ['first', 100],
      ['second', 100],
      ['promise', 100],
      ['in time', 101],
    ]);
  });

  it('never fires a cancelled timer', () => {
    const clock = new ManualClock();
    const timer = clock.setTimer(10, () => {
      throw new Error('cancelled');
    });
    timer.cancel();
    clock.advance(100);
    expect(clock.pendingTimers).toBe(0);
  });

  it('accepts a duration as text', () => {
    const clock = new ManualClock();
    for (const duration of ['250ms', '1.5s', '2m', '1h', '1d'] as const) clock.advance(duration);
    expect(clock.now()).toBe(250 + 1500 + 120_000 + 3_600_000 + 86_400_000);
    expect(() => clock.advance('1 month' as '1h')).toThrow('is not a duration'); // as untyped code might
  });

  it('advances the wall clock too', () => {
    const wallTimeMs = Date.UTC(2027, 3, 5, 6, 7, 8, 9);
    const clock = new ManualClock({ wallTimeMs });
    expect(clock.wallTime()).toBe(wallTimeMs);
    clock.advance(500);
    expect(clock.wallTime()).toBe(wallTimeMs + 500);
  });

  it('advances only the wall clock while the machine is suspended', () => {
    const clock = new ManualClock();
    const wallTimeMs = clock.wallTime();
    clock.setTimer(10, () => {
      throw new Error('timers stand still');
    });
    clock.suspend('1h');
    expect([clock.now(), clock.wallTime() - wallTimeMs]).toEqual([0, 3_600_000]);
  });

  it('lets promises settle between timers on request', async () => {
    const clock = new ManualClock();
    const order: string[] = [];
    clock.setTimer(10, () => {
      void Promise.resolve().then(() => order.push('promise of the first'));
    });
    clock.setTimer(20, () => order.push('second'));
    await clock.advanceAndSettle(30);
    expect(order).toEqual(['promise of the first', 'second']);
  });

  it('rejects moving backward', () => {
    expect(() => new ManualClock().advance(-1)).toThrow('only moves forward');
  });
});

describe('systemClock', () => {
  it('is monotonic, and fires a timer', async () => {
    const before = systemClock.now();
    // The timer alone keeps no process alive, but the test runner does.
    await new Promise<void>((resolve) => systemClock.setTimer(1, resolve));
    expect(systemClock.now()).toBeGreaterThanOrEqual(before);
  });

  it('fires aligned timers together, at their period and never late', () => {
    jest.useFakeTimers();
    try {
      const often: number[] = [];
      const rarely: number[] = [];
      const repeat = (times: number[], periodMs: number): void => {
        times.push(Date.now());
        systemClock.setTimer(periodMs, () => repeat(times, periodMs), 'aligned');
      };
      repeat(often, 500);
      jest.advanceTimersByTime(111);
      repeat(rarely, 1000);
      jest.advanceTimersByTime(4000);
      const gaps = rarely.slice(1).map((ms, i) => ms - (rarely[i] ?? 0));
      expect(gaps[0]).toBeLessThanOrEqual(1001);
      expect(gaps.slice(1, 3)).toEqual([1000, 1000]);
      expect(often).toEqual(expect.arrayContaining(rarely.slice(1)));
    } finally {
      jest.useRealTimers();
    }
  });

  it('fires coarse timers of different periods together', () => {
    jest.useFakeTimers();
    try {
      const times = new Map([750, 1000, 2500].map((periodMs) => [periodMs, [] as number[]]));
      const repeat = (periodMs: number): void => {
        times.get(periodMs)?.push(Date.now());
        systemClock.setTimer(periodMs, () => repeat(periodMs), 'coarse');
      };
      for (const periodMs of times.keys()) repeat(periodMs);
      jest.advanceTimersByTime(10_000);
      expect(times.get(1000)?.length).toBeGreaterThan(10);
      for (const fired of times.values()) expect(times.get(750)).toEqual(expect.arrayContaining(fired));
    } finally {
      jest.useRealTimers();
    }
  });

  it('accepts delays beyond 2^31 - 1 ms instead of firing immediately', async () => {
    let fired = false;
    const timer = systemClock.setTimer(2 ** 40, () => {
      fired = true;
    });
    await new Promise<void>((resolve) => systemClock.setTimer(5, resolve));
    timer.cancel();
    expect(fired).toBe(false);
  });
});

it('fires deferrable timers less often in a long advance, and the others on time', async () => {
  const clock = new ManualClock();
  const rounds: number[] = [];
  const arm = (): unknown => clock.setTimer(1000, () => rounds.push(clock.now()) && arm(), 'deferrable');
  arm();
  let firedMs = 0;
  clock.setTimer(123_456_789, () => {
    firedMs = clock.now();
  });
  await clock.advanceAndSettle('8d');
  expect(rounds.length).toBeLessThan(500);
  expect(rounds.slice(-2)).toEqual([clock.now() - 1000, clock.now()]);
  expect(firedMs).toBe(123_456_789);
  expect(clock.nextDueMs).toBe(clock.now() + 1000);
});

it('a cancelled timer leaves no timer list in Node', () => {
  const delayMs = 86_399_999;
  const currentList = (): unknown => {
    const sample = setTimeout(() => {}, delayMs);
    const list = Reflect.get(sample, '_idlePrev');
    clearTimeout(sample);
    return list;
  };
  const timer = systemClock.setTimer(delayMs, () => {});
  const list = currentList();
  expect(currentList()).toBe(list);
  timer.cancel();
  expect(currentList()).not.toBe(list);
});
