// Tests the history checker with valid histories, and with one history for each anomaly.

import { describe, expect, it } from '@jest/globals';
import {
  ANOMALIES,
  findAnomalies,
  type GroupEvent,
  type HistoryRecord,
  type PollEvent,
  type RecordHistory,
  type SendEvent,
} from '../src/testing/history-anomaly-checker.js';

const shard = 's';
let now = 0;
const time = () => ({ began: now++, ended: now++ });

function sent(value: string, outcome: number | 'refused' | 'unknown'): SendEvent {
  const told = typeof outcome === 'number' ? { kind: 'acknowledged' as const, offset: outcome } : { kind: outcome };
  return { kind: 'send', client: 'writer', shard, value, outcome: told, ...time() };
}

/** `0a` is value a at offset 0. */
const records = (text: string): HistoryRecord[] =>
  text.split(' ').flatMap((word) => (word ? [{ offset: Number(word[0]), value: word.slice(1) }] : []));

function polled(text: string, from: PollEvent['from'] = 'next'): PollEvent {
  return { kind: 'poll', client: 'reader', shard, from, records: records(text), ...time() };
}

function group(kind: GroupEvent['kind'], offset: number): GroupEvent {
  return { kind, client: 'reader', group: 'g', shard, offset, ...time() };
}

function history(events: RecordHistory['events'], last: string, end = records(last).length): RecordHistory {
  return { events, last: [{ shard, records: records(last), start: 0, end }] };
}

const [a, b, c] = [sent('a', 0), sent('b', 1), sent('c', 2)];

/** The histories that produce each anomaly. */
const BAD: Readonly<Record<(typeof ANOMALIES)[number], readonly RecordHistory[]>> = {
  'lost-write': [history([a, b, c], '0a 2c', 3)],
  unseen: [history([a, b, c], '0a 1b')],
  duplicate: [history([a, b], '0a 1b 2a'), history([a, b, polled('0a 1b', 0), polled('2a')], '0a 1b')],
  'inconsistent-offsets': [history([a, sent('b', 0)], '0a'), history([a, b, polled('0b', 0)], '0a 1b')],
  'poll-skip': [
    history([a, b, c, polled('0a 2c', 0)], '0a 1b 2c'),
    history([a, b, c, polled('0a', 0), polled('2c')], '0a 1b 2c'),
    history([a, b, c, polled('1b 2c', 0)], '0a 1b 2c'),
    history([a, b, c, polled('', 0), polled('1b 2c')], '0a 1b 2c'),
    history([a, sent('b', 'unknown'), c, polled('0a 2c', 0)], '0a 1b 2c'), // only the last read shows b
  ],
  'nonmonotonic-poll': [
    history([a, b, polled('0a 1b', 0), polled('0a')], '0a 1b'),
    history([a, b, polled('0a 1b 0a', 0)], '0a 1b'),
    history([a, b, polled('0a 1b', 1)], '0a 1b'),
  ],
  'nonmonotonic-send': [history([sent('x', 1), sent('y', 0)], '0y 1x')],
  'failed-read': [
    history([a, sent('no', 'refused')], '0a 1no'),
    history([a, sent('no', 'refused'), polled('0a 1no', 0)], '0a'),
  ],
  invented: [history([a], '0a 1z'), history([a, polled('0a 1z', 0)], '0a')],
  'uncommitted-read': [history([a, sent('maybe', 'unknown'), polled('0a 1maybe', 0)], '0a')],
  'group-offset-regress': [history([a, b, group('committed', 2), group('fetched', 1)], '0a 1b')],
};

describe('a history of records', () => {
  it.each(ANOMALIES.flatMap((kind) => BAD[kind].map((bad, way) => ({ kind, way, bad }))))(
    'with $kind is rejected for that anomaly ($way)',
    ({ kind, bad }) => {
      expect(findAnomalies(bad).map((anomaly) => anomaly.kind)).toContain(kind);
    },
  );

  it('that is valid is accepted', () => {
    const overlapping = { ...sent('e', 3), began: 0 }; // started before the others, so any order is valid
    const events = [
      ...[a, b, c, overlapping, sent('d', 'unknown'), sent('f', 'refused')],
      ...[polled('0a 1b', 0), polled(''), polled('2c 3e'), polled('1b 2c', 1), polled('3e 4d')],
      ...[group('committed', 2), group('fetched', 2), group('committed', 4), group('fetched', 4)],
    ];
    expect(findAnomalies(history(events, '0a 1b 2c 3e 4d'))).toEqual([]);
  });

  it('may end with a shard whose oldest records were trimmed', () => {
    const last = [{ shard, records: records('2c'), start: 2, end: 3 }];
    expect(findAnomalies({ events: [a, b, c, polled('0a 1b', 0), polled('2c')], last })).toEqual([]);
    expect(findAnomalies({ events: [a, b, c], last: [{ shard, records: [], start: 2, end: 3 }] })).toMatchObject([
      { kind: 'lost-write' },
    ]);
  });

  it('that was not read to its end proves nothing', () => {
    expect(() => findAnomalies({ events: [a], last: [] })).toThrow('s was not read at the end');
  });
});
