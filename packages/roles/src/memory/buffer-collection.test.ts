import { expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { collectBuffersNearLimit } from './buffer-collection.js';

/** Leaves 400 MiB of dead buffers within a second, in a process that needs 120 MiB. */
function burst(limitMib: number, heapMib = 40) {
  const clock = new ManualClock();
  const seen = { garbageMib: 0, peakMib: 0, collections: 0, onCollected: (_kind: 'minor') => {} };
  collectBuffersNearLimit(clock, new AbortController().signal, {
    limitBytes: limitMib * MiB,
    residentBytes: () => (120 + seen.garbageMib) * MiB,
    bufferBytes: () => seen.garbageMib * MiB,
    heap: () => ({ usedBytes: heapMib * MiB, residentBytes: 0 }),
    forceCollection: () => Object.assign(seen, { garbageMib: 0, collections: seen.collections + 1 }),
    onCollected: (onCollected) => Object.assign(seen, { onCollected }),
  });
  for (let step = 0; step < 100; step++) {
    seen.garbageMib += 4;
    seen.peakMib = Math.max(seen.peakMib, 120 + seen.garbageMib);
    if (step % 25 === 5) seen.onCollected('minor');
    clock.advance(10);
  }
  clock.advance(2000);
  return { ...seen, timers: clock.pendingTimers };
}

it('keeps dead buffers well within the free memory, and stops polling afterwards', () => {
  expect(burst(256)).toMatchObject({ peakMib: 180, timers: 0 });
});

it('leaves collections to V8 if memory is ample, or a pause would be long', () => {
  expect([burst(1024).collections, burst(256, 200).collections]).toEqual([0, 0]);
});
