// Random histories of steps, crashes and boots with wrong clocks. The test knows the true time, and the code does not.

import { describe, expect, it } from '@jest/globals';
import { ageOf, expiryAgeOf, ManualClock, retentionAgeOf, timeAgo } from './clock.js';
import { CLOCK_SET_FROM_MS, CLOCK_SKEW_MS_MAX, STARTUP_GRACE } from './clock-steps.js';
import { createPrng } from './prng.js';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const START = Date.UTC(2027, 5, 1);
const ERRORS = [0, 0, 0, -20 * MINUTE, -2 * HOUR, -20 * DAY, -300 * DAY, 40 * MINUTE, 8 * HOUR, 365 * DAY, 3285 * DAY];

/** A machine whose process stores the state of its clock as the server does. */
class Machine {
  trueMs = START;
  clock = new ManualClock({ wallTimeMs: START });
  /** The clock of the broker, which is the substitute while the machine's clock is unset. */
  view = this.clock as Parameters<typeof ageOf>[0];
  stored = this.clock.steps.snapshot();
  #savedMs = START;

  get errorMs() {
    return this.view.wallTime() - this.trueMs;
  }

  save() {
    this.stored = JSON.parse(JSON.stringify(this.clock.steps.snapshot()));
    this.#savedMs = this.trueMs;
  }

  run(ms: number) {
    for (let leftMs = ms; leftMs > 0; ) {
      const partMs = Math.min(leftMs, this.#savedMs + 30 * MINUTE - this.trueMs);
      this.clock.advance(partMs);
      this.trueMs += partMs;
      leftMs -= partMs;
      if (this.trueMs - this.#savedMs >= 30 * MINUTE) this.save();
    }
  }

  step(errorMs: number) {
    this.clock.setWallTime(this.trueMs + errorMs);
    this.save();
  }

  boot(errorMs: number | 'unset', { downMs = 0, crashes = false } = {}) {
    if (!crashes) this.save();
    this.trueMs += downMs;
    const { steps, run } = this.stored;
    const clock = new ManualClock({ wallTimeMs: errorMs === 'unset' ? 20_000 : this.trueMs + errorMs });
    for (const _ of ['journal', 'node']) clock.steps.restore(steps, [], run);
    this.clock = this.view = clock;
    if (errorMs === 'unset') {
      const wallTime = () => (clock.wallTime() >= CLOCK_SET_FROM_MS ? clock.wallTime() : run.lastMs + clock.now());
      this.view = Object.assign(Object.create(null), { wallTime, steps: clock.steps });
      clock.steps.follow(this.view);
    }
    this.save();
  }
}

it.each([1, 2, 3, 4])('no timestamp is older than it is, beyond a jump ahead that looks like downtime (%i)', (part) => {
  for (let seed = part * 10000; seed < part * 10000 + 150; seed++) {
    const prng = createPrng(seed);
    const machine = new Machine();
    /** `jumpMs` sums the unseen jumps ahead since the timestamp, and `shortMs` those that the grace does not cover. */
    const stamps: { ms: number; trueMs: number; jumpMs: number; shortMs: number }[] = [];
    const story: string[] = [];
    for (let event = 0; event < 7; event++) {
      for (const _ of [1, 2]) {
        machine.run(prng.pick([1, 7, 25, 70]) * MINUTE + Math.floor(prng.next() * MINUTE));
        stamps.push({ ms: machine.view.wallTime(), trueMs: machine.trueMs, jumpMs: 0, shortMs: 0 });
      }
      const [errorMs, beforeMs, graceMs] = [prng.pick(ERRORS), machine.errorMs, machine.clock.steps.grace?.gapMs ?? 0];
      const kind = prng.pick(['step', 'step', 'stop', 'crash', 'unset']);
      const downMs = prng.pick([10_000, 20 * MINUTE, 3 * HOUR, 9 * DAY]);
      story.push(`${kind} to ${errorMs / HOUR} h${kind === 'step' ? '' : ` after ${downMs / HOUR} h`}`);
      if (kind === 'step') machine.step(errorMs);
      else machine.boot(kind === 'unset' ? kind : errorMs, { downMs, crashes: kind !== 'stop' });
      const jumpMs = kind === 'stop' || kind === 'crash' ? Math.max(0, errorMs - beforeMs) : 0;
      const gapMs = machine.clock.steps.grace?.gapMs ?? 0; // a correction may leave less than an hour of it
      const isGap = gapMs > graceMs;
      for (const stamp of stamps) {
        stamp.jumpMs += jumpMs;
        stamp.shortMs += isGap ? 0 : Math.min(gapMs < graceMs ? stamp.jumpMs : jumpMs, STARTUP_GRACE.gapMs);
      }
      machine.run(prng.pick([0, 3, 40]) * MINUTE);
      for (const { ms, trueMs, jumpMs, shortMs } of stamps) {
        const ageMs = machine.trueMs - trueMs + CLOCK_SKEW_MS_MAX;
        const keptMs = ageMs + shortMs;
        const problems = [
          ageOf(machine.view, ms) > ageMs + jumpMs && 'ageOf',
          retentionAgeOf(machine.view, ms) > keptMs && 'retentionAgeOf',
          ms < timeAgo(machine.view, keptMs) && 'timeAgo',
          ms < timeAgo(machine.clock, keptMs) && 'timeAgo of storage',
        ].filter(Boolean);
        if (problems.length > 0)
          throw new Error(
            `seed ${seed}: ${problems} of timestamp ${stamps.findIndex((one) => one.ms === ms)} after ${story.join(', ')}`,
          );
      }
    }
    // Whatever has happened, a corrected clock lets all data age.
    machine.boot(0);
    machine.clock.advance(4000 * DAY);
    expect(Math.min(...stamps.map(({ ms }) => ageOf(machine.view, ms)))).toBeGreaterThan(300 * DAY);
  }
});

describe('a gap between two runs', () => {
  const afterGap = (errorMs: number, downMs = 0) => {
    const machine = new Machine();
    const stampMs = machine.view.wallTime();
    machine.run(10 * MINUTE);
    machine.boot(errorMs, { downMs });
    return { machine, stampMs };
  };

  it('counts toward retention after a day of uptime over restarts, which a later gap does not extend', () => {
    const { machine, stampMs } = afterGap(365 * DAY);
    for (const downMs of [0, 2 * DAY]) {
      machine.run(10 * HOUR);
      machine.boot(365 * DAY, { downMs });
    }
    expect(machine.clock.steps.grace).toEqual({ gapMs: 367 * DAY, leftMs: 4 * HOUR });
    expect(retentionAgeOf(machine.view, stampMs)).toBe(20 * HOUR + 10 * MINUTE);
    expect(timeAgo(machine.view, 20 * HOUR + 10 * MINUTE)).toBe(stampMs);
    machine.run(4 * HOUR);
    expect([machine.clock.steps.grace, retentionAgeOf(machine.view, stampMs) > 367 * DAY]).toEqual([undefined, true]);
  });

  it('counts at once for ageOf(), and does not delay the records of the new run', () => {
    const { machine, stampMs } = afterGap(0, 3 * HOUR);
    const newMs = machine.view.wallTime();
    machine.run(5 * MINUTE);
    expect([ageOf(machine.view, stampMs), timeAgo(machine.view, 5 * MINUTE)]).toEqual([3 * HOUR + 15 * MINUTE, newMs]);
  });

  it.each(['running', 'stopped'])('disappears if the clock is corrected while the server is %s', (state) => {
    const { machine, stampMs } = afterGap(365 * DAY);
    const wrongMs = machine.view.wallTime();
    machine.run(MINUTE);
    machine.boot(365 * DAY);
    if (state === 'running') machine.step(0);
    else machine.boot(0);
    machine.run(HOUR);
    expect(machine.clock.steps.grace).toBeUndefined();
    expect([stampMs, wrongMs].map((ms) => ageOf(machine.view, ms) / MINUTE)).toEqual([71, 60]);
  });

  it('counts at once when a disk is nearly full, if that is recorded', () => {
    const { machine, stampMs } = afterGap(0, 3 * HOUR);
    const { steps } = machine.clock;
    steps.endGrace();
    expect(retentionAgeOf(machine.view, stampMs)).toBe(10 * MINUTE);
    const ended: unknown[] = [];
    steps.onGraceEnded((grace) => ended.push(grace));
    for (const _ of [1, 2]) steps.endGrace();
    expect([ended, retentionAgeOf(machine.view, stampMs)]).toEqual([[{ gapMs: 3 * HOUR, leftMs: DAY }], 190 * MINUTE]);
  });
});

it('a board that boots months behind, and is set while it is stopped, ages nothing', () => {
  const machine = new Machine();
  const stamps = [machine.view.wallTime()];
  machine.run(MINUTE);
  for (const _ of [1, 2]) {
    machine.boot(-300 * DAY, { downMs: 7 * DAY });
    machine.run(MINUTE);
  }
  stamps.push(machine.view.wallTime());
  machine.boot(0);
  expect(stamps.map((ms) => ageOf(machine.view, ms))).toEqual([7 * DAY + 3 * MINUTE, 0]);
});

it('the gap of one data directory is no step for another one that the same process opens', () => {
  const clock = new ManualClock({ wallTimeMs: START });
  for (const downMs of [10 * DAY, MINUTE]) {
    const earlier = new ManualClock({ wallTimeMs: START - 30 * DAY });
    earlier.advance(30 * DAY - downMs);
    const { steps, run } = earlier.steps.snapshot();
    clock.steps.restore(steps, [], run);
  }
  expect([clock.steps.all, ageOf(clock, START - 11 * DAY)]).toEqual([[], 11 * DAY]);
});

it('data that is older than the history still ages on a board that always boots at its firmware date', () => {
  const machine = new Machine();
  const stampMs = machine.view.wallTime();
  const agesMs = Array.from({ length: 40 }, (_, day) => {
    machine.run(DAY);
    machine.boot(START - 100 * DAY - machine.trueMs);
    machine.step(0);
    if (day === 20) machine.step(5_000); // so that the history begins with a correction
    return ageOf(machine.view, stampMs);
  });
  expect(Math.min(...agesMs.slice(30))).toBeGreaterThan(25 * DAY);
});

it('data keeps its age if the first boot after release 0.15.0, which stored no last reading, is in 1970', () => {
  const clock = new ManualClock({ wallTimeMs: 20_000 });
  clock.steps.restore([{ atMs: START, byMs: HOUR, lowestMs: START - 2 * HOUR }], []);
  const substitute = { wallTime: () => START + 9 * DAY };
  clock.steps.follow(substitute);
  const view = Object.assign(Object.create(null), substitute, { steps: clock.steps });
  expect([START + DAY, START - 3 * HOUR].map((ms) => ageOf(view, ms))).toEqual([8 * DAY, 9 * DAY + 2 * HOUR]);
});

describe('a skewed peer', () => {
  it.each([2 * MINUTE, 365 * DAY])('that is %i ms behind has its timestamps measured on its own clock', (behindMs) => {
    const clock = new ManualClock({ wallTimeMs: START });
    clock.steps.peers.observe('peer', START - behindMs);
    clock.advance(30_000);
    expect([START - behindMs, START].map((ms) => ageOf(clock, ms))).toEqual([30_000, 30_000]);
    expect(timeAgo(clock, 30_000)).toBe(START - behindMs);
  });

  it.each([
    [['behind', 'behind'], 0],
    [['behind'], 0],
    [['behind', 'right'], 2 * HOUR],
  ])('among the peers %j makes a node subtract the skew from older data, if it is the majority', (peers, ageMs) => {
    const clock = new ManualClock({ wallTimeMs: START });
    for (const [i, peer] of peers.entries()) clock.steps.peers.observe(`${i}`, START - (peer === 'right' ? 0 : DAY));
    expect(ageOf(clock, START - 2 * HOUR)).toBe(ageMs);
  });

  it('that is alone in being behind revives no expired message, and dates its own by the majority', () => {
    const right = new ManualClock({ wallTimeMs: START });
    const slow = new ManualClock({ wallTimeMs: START - 40_000 });
    right.steps.peers.observe('slow', slow.wallTime());
    for (const channel of ['node', 'broker']) slow.steps.peers.observe('right', START, channel);
    expect([expiryAgeOf(right, START - 45_000), slow.steps.peers.majorityTime(START - 40_000)]).toEqual([
      5_000,
      START - 40_000,
    ]);
    for (const clock of [right, slow]) clock.steps.peers.observe('third', START);
    const stampMs = slow.steps.peers.majorityTime(slow.wallTime());
    for (const clock of [right, slow]) clock.advance(36_000);
    expect([stampMs, expiryAgeOf(right, stampMs), expiryAgeOf(slow, stampMs)]).toEqual([START, 36_000, 36_000]);
  });

  it('leaves the timestamps alone that it cannot have made', () => {
    const clock = new ManualClock({ wallTimeMs: START });
    for (const behindMs of [0, 2 * HOUR, 2 * HOUR, 0]) {
      clock.steps.peers.observe('peer', clock.wallTime() - behindMs);
      clock.advance(MINUTE);
    }
    const ages = [START - 3 * HOUR, START - 2 * HOUR + 2 * MINUTE, START - HOUR].map((ms) => ageOf(clock, ms) / MINUTE);
    expect(ages).toEqual([184, 2, 64]);
    clock.advance(HOUR);
    expect(timeAgo(clock, HOUR)).toBe(clock.wallTime() - HOUR);
  });

  it('that is ahead has its timestamps aged, and no others from the future', () => {
    const clock = new ManualClock({ wallTimeMs: START });
    clock.steps.peers.observe('peer', START + DAY);
    clock.advance(MINUTE);
    expect([START + DAY, START + HOUR].map((ms) => ageOf(clock, ms))).toEqual([MINUTE, MINUTE - HOUR]);
  });
});
