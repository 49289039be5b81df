import { beforeEach, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { PendingTombstones } from './pending-tombstones.js';

let clock: ManualClock;
/** The log end, and the offset that the mirror has reached. */
let end: number;
let mirroredTo: number;
let attempts: (readonly string[])[];
let storage: 'there' | 'away';
let removals: PendingTombstones;

beforeEach(() => {
  clock = new ManualClock();
  end = 10;
  mirroredTo = 10;
  attempts = [];
  storage = 'there';
  removals = new PendingTombstones({
    clock,
    mirroredTo: () => mirroredTo,
    append: async (batch, ifEnd) => {
      attempts.push(batch.map(({ topicName }) => topicName));
      if (storage === 'away') throw new TypeError('storage is away');
      if (ifEnd !== end) return 'overtaken';
      end += batch.length;
      return 'stored';
    },
  });
});

const settled = () => new Promise<void>((resolve) => setImmediate(resolve));

/** Simulates the mirror applying records from the shard. */
async function mirror(to: number, ...changed: readonly string[]): Promise<void> {
  mirroredTo = to;
  for (const topicName of changed) removals.forget(topicName);
  removals.write();
  await settled();
}

async function expire(...topics: readonly string[]): Promise<void> {
  for (const topicName of topics) {
    removals.record({ topicName, removedAtMs: 1, origin: '' });
    removals.write();
  }
  await settled();
}

it('Topics that expire one by one are removed in one batch, after the removal in flight', async () => {
  await expire('a', 'b', 'c');
  expect(attempts).toEqual([['a']]);
  await mirror(11, 'a');
  expect(attempts).toEqual([['a'], ['b', 'c']]);
  await mirror(13, 'b', 'c');
  expect(attempts).toHaveLength(2);
});

it('Under constant retained writes by peers, a removal is retried eight times a second until it succeeds', async () => {
  const retain = async () => {
    end++;
    await mirror(end - 1);
  };
  end = 11;
  await expire('a');
  for (let n = 0; n < 100; n++) await retain();
  expect(attempts).toHaveLength(8);
  clock.advance(1_000);
  await mirror(end);
  expect(attempts).toHaveLength(9);
  await mirror(end, 'a');
  clock.advance(1_000);
  await retain();
  expect(attempts).toHaveLength(9);
});

it('After a storage failure a removal is retried a second later, and reflects expiries and writes since then', async () => {
  storage = 'away';
  await expire('a');
  storage = 'there';
  await expire('b');
  expect(attempts).toEqual([['a']]);
  clock.advance(1_000);
  await expire('c');
  expect(attempts).toEqual([['a'], ['a', 'b', 'c']]);
});

it('The number of pending topics is bounded, and a batch has a thousand', async () => {
  storage = 'away';
  for (let n = 0; !removals.isFull; n++) removals.record({ topicName: `${n}`, removedAtMs: 1, origin: '' });
  expect(() => removals.record({ topicName: 'one more', removedAtMs: 1, origin: '' })).toThrow(
    'pending removals must stay bounded',
  );
  await mirror(10);
  expect(attempts.map(({ length }) => length)).toEqual([1024]);
});
