import { expect, it } from '@jest/globals';
import { GiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryMonitor } from './memory-monitor.js';

/** A heap that is collected only on request, a second later. */
function monitored(requests: 'honored' | 'ignored' = 'honored') {
  const clock = new ManualClock();
  const heap = { live: 0.1, garbage: 0, collections: 0, onCollected: (_kind: 'major') => {} };
  const collect = () => {
    heap.garbage = 0;
    heap.collections++;
    heap.onCollected('major');
  };
  const monitor = new MemoryMonitor(clock, new AbortController().signal, {
    usage: () => heap.live + heap.garbage,
    limitBytes: GiB,
    residentBytes: () => (heap.live + heap.garbage) * GiB,
    heap: () => ({ usedBytes: 0, residentBytes: 0 }),
    requestCollection: () => void (requests === 'honored' && clock.setTimer(1000, collect)),
    forceCollection: () => void clock.setTimer(1, collect),
    onCollected: (listener) => Object.assign(heap, { onCollected: listener }),
  });
  const during = (seconds: number) =>
    Array.from({ length: seconds }, () => {
      clock.advance(1000);
      return monitor.pressure;
    });
  return { heap, during, monitor };
}

it('Garbage causes no pressure, even if it survives one collection', () => {
  const { heap, during } = monitored();
  heap.garbage = 0.85;
  heap.onCollected('major');
  expect(new Set(during(100))).toEqual(new Set(['normal']));
  expect(heap.collections).toBe(1);
});

it.each(['honored', 'ignored'] as const)(
  'The pressure follows the live data of an idle process, with hysteresis, if requests are %s',
  (requests) => {
    const { heap, during } = monitored(requests);
    const after = (live: number) => {
      Object.assign(heap, { live, garbage: Math.max(0, heap.live - live) });
      return during(45).at(-1);
    };
    expect([0.58, 0.62, 0.82, 0.77, 0.57, 0.5].map(after).join(' ')).toBe('normal high critical critical high normal');
    expect(heap.collections).toBeLessThan(15);
  },
);

it('The memory of listener processes turns connections away, and raises no alarm', () => {
  const { during, monitor } = monitored();
  const load = { connections: 10_000, listenerBytes: 0.62 * GiB };
  monitor.clientLoad = () => load;
  expect([during(10).at(-1), monitor.refusesConnections, monitor.liveUsage]).toEqual(['normal', true, 0.1]);
  expect(monitor.spareConnections()).toBeLessThan(0);
  load.connections = 5000;
  expect(monitor.spareConnections()).toBeGreaterThan(4000);
  during(10);
  expect(monitor.refusesConnections).toBe(false);
});
