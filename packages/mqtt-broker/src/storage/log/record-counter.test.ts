import { expect, it } from '@jest/globals';
import { parseShardId, StorageError } from '@robustmq/storage-adapter';
import { RecordCounter, type RecordCounterDeps } from './record-counter.js';

const RESTORED = 1.8e15;

function counterOf(offsets: readonly number[], end: number) {
  const state = { isDown: false, reads: 0, failures: 0 };
  const storage = {
    describeShard: async () => ({ logStart: offsets[0], end }),
    read: async (_: unknown, { from }: { from: number }) => {
      state.reads++;
      if (state.isDown) throw new StorageError('UNAVAILABLE', 'no leader');
      const offset = offsets.find((one) => one >= from);
      return offset === undefined ? { records: [], next: end } : { records: [{ offset }], next: offset + 1 };
    },
  } as unknown as RecordCounterDeps['storage']; // only the fields that the counter reads
  const counter = new RecordCounter({ storage, onFailed: () => state.failures++ }, [parseShardId('messages')]);
  const count = async (from: number, to: number) => {
    counter.count(0, from, to);
    await counter.settled();
    return counter.count(0, from, to);
  };
  return { counter, count, state };
}

it.each([
  ['a restore', [5, 6, 7], RESTORED],
  ['a restore and new messages', [5, 6, RESTORED, RESTORED + 1], RESTORED + 2],
  ['a recovery and two restores', [5, 2 ** 32 + 6, RESTORED, RESTORED + 6e8], RESTORED + 6e8 + 1],
])('counts the records after %s', async (_, offsets, end) => {
  const { count, state } = counterOf(offsets, end);
  expect(await count(5, end)).toBe(offsets.length);
  const { reads } = state;
  for (const [index, offset] of offsets.entries()) expect(await count(offset, end)).toBe(offsets.length - index);
  expect(state.reads).toBe(reads);
});

it('reads nothing for a short range', async () => {
  const { count, state } = counterOf([], 1_000_000);
  expect([await count(10, 1_000_000), await count(20, 10), state.reads]).toEqual([999_990, 0, 0]);
});

it('omits a range across a gap until a search succeeds', async () => {
  const { counter, count, state } = counterOf([0, 1], RESTORED);
  state.isDown = true;
  expect(counter.count(0, 0, RESTORED)).toBe(0);
  await counter.settled();
  expect(state.failures).toBe(1);
  state.isDown = false;
  expect(await count(0, RESTORED)).toBe(2);
});
