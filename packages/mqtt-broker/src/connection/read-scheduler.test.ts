import { afterEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { FREE_PACKETS, PACKETS_MAX, ReadScheduler, type ScheduledReader } from './read-scheduler.js';

const nextTurn = () => new Promise((resolve) => setImmediate(resolve));

/** Reads packets of a fixed cost for as long as the scheduler allows. */
class Reader implements ScheduledReader {
  freePackets = FREE_PACKETS;
  read = 0;
  readonly #turn: ReadScheduler;
  readonly #clock: ManualClock;
  readonly #packetMs: number;
  #has: number;

  constructor({ turn, clock }: { turn: ReadScheduler; clock: ManualClock }, packetMs: number, has = 1_000_000) {
    this.#turn = turn;
    this.#clock = clock;
    this.#packetMs = packetMs;
    this.#has = has;
  }

  /** Marks the input as exhausted. */
  stop(): void {
    this.#has = this.read;
  }

  onScheduled(): void {
    let allowed = this.freePackets;
    while (allowed > 0) {
      const packets = Math.min(allowed, this.#has - this.read);
      this.read += packets;
      this.#clock.advance(packets * this.#packetMs);
      if (this.read >= this.#has) return;
      allowed = this.#turn.requestQuota(this);
    }
  }
}

const readers: Reader[] = [];
afterEach(() => {
  for (const reader of readers.splice(0)) reader.stop();
});

function start() {
  const clock = new ManualClock();
  const turn = new ReadScheduler(clock);
  const reader = (packetMs: number, has?: number) => {
    const made = new Reader({ turn, clock }, packetMs, has);
    readers.push(made);
    return made;
  };
  return { clock, turn, reader };
}

describe('ReadScheduler', () => {
  it('lets a connection read for one iteration, and continues in the next', async () => {
    const at = start();
    const reader = at.reader(0.001);
    reader.onScheduled();
    expect(at.clock.now()).toBeGreaterThan(3);
    expect(at.clock.now()).toBeLessThan(10);
    expect(at.turn.waiting).toBe(1);
    const { read } = reader;
    await nextTurn();
    expect(reader.read).toBeGreaterThan(read);
  });

  it('gives each of many connections a share of an iteration, whatever their packets cost', async () => {
    const at = start();
    const cheap = Array.from({ length: 20 }, () => at.reader(0.001));
    const dear = Array.from({ length: 20 }, () => at.reader(0.5));
    const all = [...cheap, ...dear];
    for (const reader of all) reader.onScheduled();
    const begun = all.map(({ read }) => read);
    for (let turns = 0; turns < 60; turns++) {
      const fromMs = at.clock.now();
      await nextTurn();
      expect(at.clock.now() - fromMs).toBeLessThan(12);
    }
    for (const [i, reader] of all.entries()) expect(reader.read).toBeGreaterThan(begun[i] ?? 0);
    const times = [...cheap.map(({ read }) => read * 0.001), ...dear.map(({ read }) => read * 0.5)];
    // the first reader used the first iteration
    expect(Math.max(...times.slice(1))).toBeLessThan(12 * Math.min(...times.slice(1)));
  });

  it('does not delay a client that sends little while others are queued', () => {
    const at = start();
    for (let readers = 0; readers < 10; readers++) at.reader(0.01).onScheduled();
    const { waiting } = at.turn;
    const little = at.reader(0.01, FREE_PACKETS);
    little.onScheduled();
    expect(little.read).toBe(FREE_PACKETS);
    expect(at.turn.waiting).toBe(waiting);
  });

  it('counts packets if the clock does not advance', () => {
    const at = start();
    const reader = at.reader(0);
    reader.onScheduled();
    expect(reader.read).toBeGreaterThanOrEqual(PACKETS_MAX);
    expect(reader.read).toBeLessThan(2 * PACKETS_MAX);
  });
});
