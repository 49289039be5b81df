import { describe, expect, it } from '@jest/globals';
import { DAY, GRACE, LEARNED, TopicHistory } from './topic-history.js';
import { TopicTable } from './topic-table.js';

const HOUR = 3600;
const repeat = (count: number, ...gaps: number[]) => Array.from({ length: count }, () => gaps).flat();

class Topic {
  table = new TopicTable(() => LEARNED);
  now = 0;

  constructor(...gaps: readonly number[][]) {
    this.publishAfter(0, ...gaps.flat());
  }

  publishAfter(...gaps: readonly number[]): void {
    for (const gap of gaps) {
      this.now += gap;
      this.table.record('t', { client: 'c', node: 1, now: this.now, wall: this.now });
    }
  }

  /** Like publishAfter(), but sweeps before each message. Returns the number of alarms. */
  alarmsIn(...gaps: readonly number[][]): number {
    return gaps.flat().filter((gap) => {
      const isSilent = this.isSilentAfter(gap);
      this.publishAfter(gap);
      return isSilent;
    }).length;
  }

  /** In seconds, or 0 if the topic has none. */
  get limit(): number {
    const [[, row] = []] = this.table.rows(this.now);
    return (row && TopicHistory.fromRow(row, this.now).limit) ?? 0;
  }

  isSilentAfter(seconds: number): boolean {
    this.table.sweep(this.now + seconds);
    return this.table.counts.silent === 1;
  }

  restart(): void {
    const rows = JSON.parse(JSON.stringify(this.table.rows(this.now)));
    this.table = new TopicTable(() => LEARNED);
    this.now = 0;
    this.table.restore(rows, new Map(), 0);
  }
}

describe('the learned limit', () => {
  it('is twice the longest gap of the last seven days', () => {
    const topic = new Topic(repeat(24, HOUR), [5 * HOUR], repeat(7 * 24, HOUR));
    expect(topic.limit).toBe(10 * HOUR);
    topic.restart();
    expect(topic.limit).toBe(10 * HOUR);
    topic.publishAfter(...repeat(24, HOUR));
    expect([topic.limit, topic.isSilentAfter(2 * HOUR), topic.isSilentAfter(2 * HOUR + 2)]).toEqual([
      2 * HOUR,
      false,
      true,
    ]);
  });

  it.each([
    ['less than a day of history', repeat(1439, 60)],
    ['too few gaps', repeat(4, 12 * HOUR)],
    ['a gap above a day in the last week', [...repeat(48, HOUR), DAY + 1, ...repeat(6 * 24, HOUR)]],
    ['no recurring interval', repeat(20, 100, 3000, 700, 9000, 20, 1500)],
    ['a nightly pause', [...repeat(60, 600), 14 * HOUR, ...repeat(60, 600)]],
    ['pauses on two days', [...repeat(2, 8 * HOUR, ...repeat(96, 600)), ...repeat(3 * 144, 600)]],
    ['frequent bursts', repeat(200, 1200, ...repeat(10, 10))],
    ['short bursts', repeat(5, 20 * HOUR, ...repeat(300, 10))],
  ])('does not exist with %s', (_, gaps) => {
    const topic = new Topic(gaps);
    expect([topic.limit, topic.isSilentAfter(6 * DAY)]).toEqual([0, false]);
  });

  it('is at least 20 seconds', () => {
    expect(new Topic(repeat(DAY / 2, 2)).limit).toBe(20);
  });

  it('ignores a message that was missed in a restart, but not a longer gap', () => {
    const topic = new Topic(repeat(48, HOUR));
    topic.restart();
    expect(topic.isSilentAfter(2 * HOUR + GRACE - 1)).toBe(false);
    topic.publishAfter(2 * HOUR);
    expect(topic.limit).toBe(2 * HOUR);
    topic.restart();
    topic.publishAfter(2 * DAY);
    expect(topic.limit).toBe(0);
  });
});

describe('a reported outage', () => {
  const days = (count: number) => repeat(count * 144, 600);

  it.each([2 * HOUR, 29 * HOUR, 7 * DAY])('of %d s leaves the limit unchanged, also the second time', (outage) => {
    const topic = new Topic(days(2));
    expect([topic.alarmsIn([outage]), topic.limit]).toEqual([1, 1200]);
    expect([topic.alarmsIn(days(2), [outage]), topic.limit]).toEqual([1, 1200]);
  });

  it('is learned if it is the new interval', () => {
    const topic = new Topic(days(2));
    expect([topic.alarmsIn(repeat(24, HOUR)), topic.limit]).toEqual([2, 2 * HOUR]);
  });

  it('is not reported again if it is the weekend', () => {
    const topic = new Topic(days(5));
    expect(topic.alarmsIn([2 * DAY], days(5))).toBe(1);
    expect(TopicHistory.fromRow(topic.table.rows(topic.now)[0]?.[1] ?? ['', '0'], 0).limit).toBe(63 * HOUR);
    expect(topic.alarmsIn(repeat(3, 2 * DAY, ...days(5)))).toBe(0);
  });
});

describe('a topic that is published only at the start of a connection', () => {
  function afterSixStarts(): TopicTable {
    const table = new TopicTable(() => LEARNED);
    for (let now = 0; now <= 6 * DAY; now += DAY)
      table.record('config', { client: 'c', node: 1, now, wall: 0, isAtStart: true });
    const restored = new TopicTable(() => LEARNED);
    restored.restore(table.rows(6 * DAY), new Map(), 0);
    return restored;
  }

  it('is reported if its client connects for each message', () => {
    expect(afterSixStarts().sweep(3 * DAY)).toHaveLength(1);
  });

  it('is not reported if its client is still connected', () => {
    expect(afterSixStarts().sweep(3 * DAY, 3 * DAY, () => true)).toEqual([]);
  });

  it('is not reported if its client went on to publish other topics', () => {
    const table = afterSixStarts();
    for (const now of [HOUR, 2 * HOUR]) table.record('reading', { client: 'c', node: 2, now, wall: 0 });
    expect(table.sweep(3 * DAY)).toEqual([]);
  });
});

it('an omitted publisher raises no alarm until ten minutes after it is observed again', () => {
  const topic = new Topic(repeat(48, HOUR));
  topic.table.interrupt(topic.now + 5 * HOUR, 'c');
  expect([topic.isSilentAfter(5 * HOUR + GRACE), topic.isSilentAfter(5 * HOUR + GRACE + 2)]).toEqual([false, true]);
});

it('topics without a limit are dropped after seven days, and one-off topics after one', () => {
  const { table } = new Topic([60]);
  table.record('reply/1', { client: 'c', node: 1, now: 0, wall: 0 });
  table.sweep(DAY);
  expect(table.size).toBe(2);
  table.sweep(DAY + 1);
  expect(table.rows(DAY).map(([name]) => name)).toEqual(['t']);
  table.sweep(8 * DAY);
  expect(table.size).toBe(0);
});

it('all topics of an alarm expire together', () => {
  const table = new TopicTable(() => 60);
  for (const name of ['a', 'b', 'c']) table.record(name, { client: 'gateway', node: 1, now: 0, wall: 0 });
  expect(table.sweep(100)).toHaveLength(3);
  table.sweep(8 * DAY);
  expect([table.size, table.sweep(9 * DAY)]).toEqual([0, []]);
});
