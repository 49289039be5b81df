import { afterEach, describe, expect, it, jest } from '@jest/globals';
import { ageOf, ManualClock, systemClock, timeAgo } from './clock.js';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const step = (clock: ManualClock, byMs: number) => clock.setWallTime(clock.wallTime() + byMs);

describe.each([
  ['forward', [10 * DAY]],
  ['back', [-10 * DAY]],
  ['forward and back', [10 * DAY, -10 * DAY]],
  ['back and forward', [-10 * DAY, 10 * DAY]],
  ['forward twice', [HOUR, DAY]],
  ['back twice', [-HOUR, -DAY]],
])('a clock that steps %s', (_, steps) => {
  /** Takes a timestamp every ten minutes, and steps the clock halfway between them. */
  function run() {
    const clock = new ManualClock();
    const stamps = [];
    for (const byMs of [...steps, 0]) {
      stamps.push(clock.wallTime() + 60_000);
      clock.advance('5m');
      step(clock, byMs);
      clock.advance('5m');
    }
    return { clock, stamps, ages: stamps.map((_, i) => (stamps.length - i) * 600_000 - 60_000) };
  }

  it('measures the age of each timestamp', () => {
    const { clock, stamps, ages } = run();
    expect(stamps.map((ms) => ageOf(clock, ms))).toEqual(ages);
  });

  it('puts no younger timestamp below a cutoff, and passes all of them in the end', () => {
    const { clock, stamps, ages } = run();
    for (let ageMs = 0; ageMs < HOUR; ageMs += 30_000)
      for (const [i, stampMs] of stamps.entries())
        if (stampMs < timeAgo(clock, ageMs)) expect(ages[i]).toBeGreaterThan(ageMs);
    clock.advance('11d');
    expect(timeAgo(clock, HOUR)).toBeGreaterThan(Math.max(...stamps));
  });

  it('counts the downtime of a restart', () => {
    const { clock, stamps, ages } = run();
    const next = new ManualClock({ wallTimeMs: clock.wallTime() + 120_000 });
    next.steps.restore(clock.steps.own, []);
    expect(stamps.map((ms) => ageOf(next, ms) - 120_000)).toEqual(ages);
  });
});

it('lets retention continue on time after a forward step', () => {
  const clock = new ManualClock();
  const stampMs = clock.wallTime();
  clock.advance('1m');
  step(clock, 10 * DAY);
  clock.advance('59m');
  expect(timeAgo(clock, HOUR)).toBe(stampMs);
});

it('counts a suspend and a frozen process as age', () => {
  const clock = new ManualClock();
  const stampMs = clock.wallTime();
  clock.suspend('1h');
  clock.standStill('1h');
  step(clock, DAY);
  expect([ageOf(clock, stampMs), clock.steps.own.length]).toEqual([2 * HOUR, 1]);
});

it('does not age older data when a clock that started ahead is corrected', () => {
  const clock = new ManualClock();
  const correctMs = clock.wallTime() - HOUR;
  step(clock, -HOUR);
  expect([ageOf(clock, correctMs - 60_000), timeAgo(clock, 60_000)]).toEqual([60_000, correctMs - 60_000]);
});

it('does not age a timestamp that was in the future until a step', () => {
  const clock = new ManualClock();
  const stampMs = clock.wallTime() + 2 * HOUR;
  for (const byMs of [-20 * DAY, 400 * DAY]) step(clock, byMs);
  clock.advance('1m');
  expect(ageOf(clock, stampMs)).toBeLessThanOrEqual(60_000);
});

it('takes a timestamp of the next seconds for a new one, although the clock has shown it before', () => {
  const clock = new ManualClock({ wallTimeMs: Date.UTC(2027, 0, 1) });
  clock.advance('9h');
  step(clock, -8 * HOUR);
  expect(ageOf(clock, clock.wallTime() + 15_000)).toBe(-15_000);
});

it('does not age a timestamp that an earlier step has skipped, after another boot behind', () => {
  const stampMs = Date.UTC(2027, 0, 1);
  const first = new ManualClock({ wallTimeMs: stampMs - 2 * HOUR });
  first.setWallTime(stampMs + 60_000);
  const second = new ManualClock({ wallTimeMs: stampMs - 2 * HOUR + 120_000 });
  second.steps.restore(first.steps.own, []);
  step(second, 400 * DAY);
  expect(ageOf(second, stampMs)).toBeLessThanOrEqual(120_000);
});

it('measures the timestamps of peers, whether or not they have made the step', () => {
  const clock = new ManualClock();
  const startMs = clock.wallTime();
  step(clock, 10 * DAY);
  clock.advance('2m');
  expect([startMs + 60_000, startMs + 10 * DAY - 60_000].map((ms) => ageOf(clock, ms))).toEqual([60_000, 120_000]);
});

it('adopts a step of its peers once, and only if it has passed that time', () => {
  const peers = [new ManualClock(), new ManualClock()];
  const stampMs = new ManualClock().wallTime();
  for (const [i, peer] of peers.entries()) {
    peer.advance(i * 5_000);
    step(peer, 10 * DAY);
  }
  for (const aheadMs of [0, 10 * DAY]) {
    const clock = new ManualClock({ wallTimeMs: stampMs + aheadMs + 60_000 });
    clock.steps.restore(
      [],
      peers.flatMap(({ steps }) => steps.own),
    );
    expect([ageOf(clock, stampMs), timeAgo(clock, 90_000)]).toEqual([60_000, stampMs - 30_000]);
  }
});

it('opens the steps of a series of boots with an unset clock that release 0.15.0 has stored', () => {
  const correctMs = Date.UTC(2026, 3, 11);
  const steps = [1, 2, 3].map((boot) => ({ atMs: correctMs + boot * DAY, byMs: correctMs + boot * DAY - 30_000 }));
  const next = new ManualClock({ wallTimeMs: correctMs + 4 * DAY });
  next.steps.restore(steps, []);
  expect([correctMs, correctMs + 2.5 * DAY, 30_000].map((ms) => ageOf(next, ms) / DAY)).toEqual([4, 1.5, 3]);
});

it('does not age the data of an unset clock, whose substitute was ahead of the time at the next start', () => {
  const correctMs = Date.UTC(2026, 3, 11);
  const unset = new ManualClock({ wallTimeMs: DAY });
  unset.steps.follow({ wallTime: () => correctMs + 21 * DAY });
  const stampMs = unset.wallTime() - 5_000;
  const next = new ManualClock({ wallTimeMs: correctMs });
  for (const _ of [1, 2]) next.steps.restore(unset.steps.own, []);
  next.advance('1m');
  expect([ageOf(next, stampMs), next.steps.own.length]).toEqual([60_000, 2]);
  expect(timeAgo(next, HOUR)).toBeLessThan(stampMs);
  next.advance('1h');
  expect(timeAgo(next, HOUR)).toBe(correctMs + 60_000);
});

it('does not age the data of an unset clock that is then set to a time before its substitute', () => {
  const correctMs = Date.UTC(2026, 3, 11);
  const clock = new ManualClock({ wallTimeMs: DAY });
  clock.steps.follow({ wallTime: () => correctMs + 21 * DAY });
  const stampMs = clock.wallTime();
  clock.setWallTime(correctMs);
  expect(timeAgo(clock, HOUR)).toBeLessThan(stampMs);
});

describe('systemClock', () => {
  afterEach(() => void jest.restoreAllMocks());

  it('detects a step at the first reading after it', () => {
    const stampMs = systemClock.wallTime();
    const { now } = Date;
    jest.spyOn(Date, 'now').mockImplementation(() => now() + 10 * DAY);
    expect(Math.round(ageOf(systemClock, stampMs) / HOUR)).toBeCloseTo(0);
  });
});
