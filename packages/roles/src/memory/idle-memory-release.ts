import { PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { onAbort } from '@robustmq/stdx/on-abort';
import { collectDuringTransfers, collector, growHeapIn, type Steps } from './gc-tuning.js';

const POLL_INTERVAL_MS = 2000;
/**
 * A server counts as idle if it allocates less than this per poll interval. V8 shrinks the young generation when the
 * allocation rate is below 1 MB/s.
 */
const IDLE_BYTES = 2 * MiB;
/**
 * The old generation shrinks only after this many idle intervals in a row. That takes major collections, which also
 * discard optimized code, so a short pause in the traffic must not start them.
 */
const IDLE_POLLS_MIN = 3;
/** A smaller young generation is not worth shrinking, because an idle server allocates this much in a minute. */
const RELEASE_BYTES_MIN = 8 * MiB;

/**
 * A heap above this size always grows in large steps. With small steps, a burst could reach the heap's growth limit,
 * and V8 would then mark the whole heap in one pause. That takes 1 ms of CPU time per MiB.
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
 * Makes V8 return memory to the operating system when the server is idle after a burst of messages or clients.
 *
 * The young generation takes up to 64 MiB. It shrinks only during a collection, and V8 collects only after heavy
 * allocation. So this function forces a minor GC, which takes 1 to 2 ms because few objects are live.
 *
 * The old generation shrinks incrementally once V8 optimizes for size (small steps; see growHeapIn). Otherwise its
 * garbage stays until the same amount is allocated again. After 20,000 clients, a third of the old generation is
 * garbage.
 *
 * With small steps, a burst costs a third more CPU time. So the first collection of a burst switches back to large
 * steps. Reacting to the collection avoids waking an idle process to poll for bursts.
 */
export function releaseIdleMemory(clock: Clock, signal: AbortSignal, heap = processHeap()): void {
  let youngBytesAtLastPoll = heap.young().usedBytes;
  let steps: Steps = 'large steps';
  let idlePolls = 0;
  heap.growIn(steps);
  const growIn = (next: Steps): void => {
    if (next !== steps) heap.growIn(next);
    steps = next;
  };
  const isQuiet = (): boolean => {
    const allocatedBytes = heap.young().usedBytes - youngBytesAtLastPoll; // negative after a GC, which implies load
    return allocatedBytes >= 0 && allocatedBytes < IDLE_BYTES;
  };
  const poll = (): void => {
    if (signal.aborted) return;
    const wasQuiet = isQuiet();
    idlePolls = wasQuiet ? idlePolls + 1 : 0;
    growIn(idlePolls >= IDLE_POLLS_MIN && heap.usedBytes() < SMALL_HEAP_BYTES ? 'small steps' : 'large steps');
    if (wasQuiet && heap.young().residentBytes > RELEASE_BYTES_MIN) heap.collectYoung();
    youngBytesAtLastPoll = heap.young().usedBytes;
    clock.setTimer(POLL_INTERVAL_MS, poll, 'aligned');
  };
  clock.setTimer(POLL_INTERVAL_MS, poll);
  collectDuringTransfers(clock, signal, () => {
    youngBytesAtLastPoll = Number.POSITIVE_INFINITY; // this interval is not quiet
    growIn('large steps');
  });
  heap.onCollected(() => {
    if (steps === 'small steps' && !isQuiet()) growIn('large steps');
  }, signal);
}

function processHeap(): Heap {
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
