import { expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { CompactionSchedule } from './compaction-schedule.js';

const MINUTE_MS = 60_000;

/** Appends one record of 1 MiB a minute. A round deletes the records below its horizon that are not live. */
function simulate(
  minutes: number,
  isLive: (offset: number, minute: number) => boolean,
  { limit = Number.POSITIVE_INFINITY, endMax = minutes } = {},
) {
  const schedule = new CompactionSchedule(10 * MINUTE_MS);
  let [stored, peak, read] = [[] as number[], 0, 0];
  for (let minute = 1; minute <= minutes; minute++) {
    const end = Math.min(minute, endMax);
    if (minute === end) peak = Math.max(peak, stored.push(end - 1));
    const sample = () => ({
      nowMs: minute * MINUTE_MS,
      end,
      bytes: stored.length * MiB,
      headroomBytes: (limit - stored.length) * MiB,
    });
    const round = schedule.observe(sample());
    if (round === undefined) continue;
    const before = stored.length;
    read += before;
    stored = stored.filter((offset) => offset >= round.horizon || isLive(offset, minute));
    schedule.completed(round, sample(), (before - stored.length) * MiB);
  }
  return { size: stored.length, peak, read };
}

it('keeps a shard within twice its backlog, 16 MiB and half an hour of traffic', () => {
  expect(simulate(5000, (offset) => offset === 0).peak).toBeLessThanOrEqual(2 + 16 + 30);
  expect(simulate(5000, (offset) => offset % 50 === 0).peak).toBeLessThanOrEqual(200 + 16 + 30);
});

it('reads a growing backlog a bounded number of times', () => {
  expect(simulate(1400, () => true).read).toBeLessThan(3 * 1400);
});

it('stays below a size limit that the backlog nearly fills', () => {
  expect(simulate(500, (offset) => offset < 90, { limit: 100 }).peak).toBeLessThan(100);
});

it('frees a delivered backlog within a day, although the shard does not grow', () => {
  expect(simulate(300 + 1440, (offset, minute) => offset === 0 || minute < 300, { endMax: 100 }).size).toBe(1);
});

it.each([
  { isDiskFull: true, pauseMs: 40_000 },
  { isDiskFull: false, pauseMs: 1_000_000 },
])('repeats a futile round of ten seconds without headroom or growth: %j', ({ isDiskFull, pauseMs }) => {
  const schedule = new CompactionSchedule(10 * MINUTE_MS);
  const sampleAt = (nowMs: number) => ({ nowMs, end: 100, bytes: 100 * MiB, headroomBytes: 0, isDiskFull });
  const dueAt = (nowMs: number) => (schedule.needsSample(100, nowMs) ? schedule.observe(sampleAt(nowMs)) : undefined);
  const round = dueAt(0);
  if (round) schedule.completed(round, sampleAt(10_000), 0);
  expect(dueAt(8_000 + pauseMs)).toBeUndefined();
  expect(dueAt(10_000 + pauseMs)).toMatchObject({ priority: 'critical' });
});

it('keeps sampling an idle shard on a small disk, which other files may fill', () => {
  const schedule = new CompactionSchedule(10 * MINUTE_MS);
  expect(schedule.observe({ nowMs: 0, end: 20, bytes: 20 * MiB, headroomBytes: 200 * MiB })).toBeUndefined();
  expect([1_000, 2_000].map((nowMs) => schedule.needsSample(20, nowMs))).toEqual([false, true]);
});
