import { PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { onAbort } from '@robustmq/stdx/on-abort';
import { collector, growHeapIn, type Steps } from './old-generation.js';

const LOOK_EVERY_MS = 2000;
/** A server that allocates less between two looks is quiet. Below 1 MB/s V8 makes the young generation smaller. */
const QUIET_BYTES = 2 * MiB;
/** A quiet server allocates so much in a minute, and keeps that. */
const WORTH_RETURNING_BYTES = 8 * MiB;

/**
 * While the old generation grows in small steps, V8 marks all of the heap in one piece when a burst reaches the limit:
 * a millisecond of processor time for each MiB. A larger heap keeps what it has.
 */
const SMALL_HEAP_BYTES = 128 * MiB;

export interface Heap {
  usedBytes(): number;
  young(): { readonly usedBytes: number; readonly residentBytes: number };
  collectYoung(): void;
  growIn(steps: Steps): void;
  /** Calls the listener after each garbage collection until the signal aborts. */
  onCollected(listener: () => void, signal: AbortSignal): void;
}

/**
 * Has V8 give back to the system what a burst of messages or clients took, while little is allocated.
 *
 * Of the young generation, up to 64 MiB, it does so in a collection, and by itself it collects only when much is
 * allocated. Such a collection takes a millisecond or two, because hardly anything lives there. Of the old generation
 * it does so step by step when it is told that memory matters more than speed: after 20,000 clients a third of it was
 * garbage, which stayed until as much had come again.
 *
 * In small steps a burst costs a third more of the processor's time, so V8's first collection of it ends them. An idle
 * process need not be woken to look for one.
 */
export function returnMemory(clock: Clock, signal: AbortSignal, heap = ofThisProcess()): void {
  let before = heap.young().usedBytes;
  let steps: Steps = 'large steps';
  heap.growIn(steps);
  const growIn = (next: Steps): void => {
    if (next !== steps) heap.growIn(next);
    steps = next;
  };
  const isQuiet = (): boolean => {
    const allocatedBytes = heap.young().usedBytes - before; // below 0 when V8 has collected: it is busy
    return allocatedBytes >= 0 && allocatedBytes < QUIET_BYTES;
  };
  const look = (): void => {
    if (signal.aborted) return;
    const steady = isQuiet();
    growIn(steady && heap.usedBytes() < SMALL_HEAP_BYTES ? 'small steps' : 'large steps');
    if (steady && heap.young().residentBytes > WORTH_RETURNING_BYTES) heap.collectYoung();
    before = heap.young().usedBytes;
    clock.setTimer(LOOK_EVERY_MS, look);
  };
  clock.setTimer(LOOK_EVERY_MS, look);
  heap.onCollected(() => {
    if (steps === 'small steps' && !isQuiet()) growIn('large steps');
  }, signal);
}

function ofThisProcess(): Heap {
  const collect = collector();
  return {
    usedBytes: () => getHeapStatistics().used_heap_size,
    young: () => {
      const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
      return { usedBytes: space?.space_used_size ?? 0, residentBytes: space?.physical_space_size ?? 0 };
    },
    collectYoung: () => collect({ type: 'minor' }),
    growIn: growHeapIn,
    onCollected: (listener, signal) => {
      const observer = new PerformanceObserver(listener);
      observer.observe({ entryTypes: ['gc'] });
      onAbort(signal, () => observer.disconnect());
    },
  };
}
