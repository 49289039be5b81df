import { expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { releaseIdleMemory } from './idle-memory-release.js';

it('at a low allocation rate, the young generation is collected until it is small, and the old one grows in small steps', () => {
  const clock = new ManualClock();
  const stop = new AbortController();
  let used = 0;
  let resident = 60 * MiB;
  let heapUsed = 100 * MiB;
  let collections = 0;
  let grows = '';
  let collected = () => {};
  const heap = {
    usedBytes: () => heapUsed,
    young: () => ({ usedBytes: used, residentBytes: resident }),
    collectYoung: () => {
      collections++;
      used = 0;
    },
    growIn: (steps: string) => {
      grows = steps;
    },
    onCollected: (listener: () => void) => {
      collected = listener;
    },
  };
  releaseIdleMemory(clock, stop.signal, heap);
  const allocate = (bytes: number) => {
    used += bytes;
    clock.advance(2000);
    return [collections, grows];
  };
  expect(allocate(5 * MiB)).toEqual([0, 'large steps']);
  expect(allocate(-4 * MiB)).toEqual([0, 'large steps']); // V8 has collected by itself
  expect(allocate(MiB)).toEqual([1, 'large steps']); // perhaps only a pause
  expect(allocate(MiB)).toEqual([2, 'large steps']);
  resident = 2 * MiB;
  expect(allocate(MiB)).toEqual([2, 'small steps']);
  heapUsed = 1000 * MiB; // a burst would wait for the whole marking phase
  expect(allocate(MiB)).toEqual([2, 'large steps']);
  heapUsed = 100 * MiB;
  expect(allocate(MiB)).toEqual([2, 'small steps']);
  collected(); // by releaseIdleMemory() itself
  expect(grows).toBe('small steps');
  used = -MiB; // V8 has collected, because a burst has started
  collected();
  expect(grows).toBe('large steps');
  stop.abort();
  clock.advance(2000);
  expect(clock.pendingTimers).toBe(0);
});
