import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryMonitor } from './memory-monitor.js';

/** A heap that is collected only on request, a second later. */
function monitored() {
  const clock = new ManualClock();
  const heap = { live: 0.1, garbage: 0, collections: 0, onCollected: (_kind: 'major') => {} };
  const collect = () => {
    heap.garbage = 0;
    heap.collections++;
    heap.onCollected('major');
  };
  const monitor = new MemoryMonitor(clock, new AbortController().signal, {
    usage: () => heap.live + heap.garbage,
    requestCollection: () => void clock.setTimer(1000, collect),
    onCollected: (listener) => Object.assign(heap, { onCollected: listener }),
  });
  const during = (seconds: number) =>
    Array.from({ length: seconds }, () => {
      clock.advance(1000);
      return monitor.pressure;
    });
  return { heap, during };
}

it('Garbage causes no pressure, even if it survives one collection', () => {
  const { heap, during } = monitored();
  heap.garbage = 0.85;
  heap.onCollected('major');
  expect(new Set(during(100))).toEqual(new Set(['normal']));
  expect(heap.collections).toBe(1);
});

it('The pressure follows the live data of an idle process, with hysteresis', () => {
  const { heap, during } = monitored();
  const after = (live: number) => {
    Object.assign(heap, { live, garbage: Math.max(0, heap.live - live) });
    return during(40).at(-1);
  };
  expect([0.58, 0.62, 0.82, 0.77, 0.57, 0.5].map(after).join(' ')).toBe('normal high critical critical high normal');
  expect(heap.collections).toBeLessThan(12);
});
