// Measures how much of its memory this process needs. Only a major garbage collection tells live data from garbage, so
// the pressure rises only after one. The monitor asks for a collection when the result could change the pressure.

import { totalmem } from 'node:os';
import { constants, type NodeGCPerformanceDetail, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import type { MemoryPressure } from '@robustmq/mqtt-broker';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { onAbort } from '@robustmq/stdx/on-abort';

/** The usage at which each level begins. The rest above `high` is for a restart, and for the sessions of a peer. */
const THRESHOLDS = { high: 0.6, critical: 0.8 };
/** A level ends this far below its threshold. A collection is also due after this much growth. */
const MARGIN = 0.05;
/** An idle process never collects, and would stay under pressure after its sessions are deleted. */
const RECHECK_MS = 30_000;
const POLL_INTERVAL_MS = 1000;
/** V8 starts an incremental collection after 64 MiB of off-heap allocations. A forced one would stall for seconds. */
const GC_TRIGGER_BYTES = 80 * MiB;
/** V8's heap limit includes the young generation, which has this size under the launcher. */
const YOUNG_BYTES = 96 * MiB;

export interface ProcessMemory {
  /** The used fraction of the limit, including garbage. */
  usage(): number;
  requestCollection(): void;
  onCollected(listener: (kind: 'minor' | 'major') => void, signal: AbortSignal): void;
}

export class MemoryMonitor {
  readonly #clock: Clock;
  readonly #memory: ProcessMemory;
  #requestedMs = Number.NEGATIVE_INFINITY;
  #collectedMs = Number.NEGATIVE_INFINITY;
  /** The lowest usage since the last major collection. */
  #lowest = 0;
  /** The same for the collection before. */
  #lowestBefore = 0;
  pressure: MemoryPressure = 'normal';

  constructor(clock: Clock, signal: AbortSignal, memory = processMemory()) {
    this.#clock = clock;
    this.#memory = memory;
    memory.onCollected((kind) => this.#update(kind), signal);
    const poll = (): void => {
      if (signal.aborted) return;
      this.#update();
      clock.setTimer(POLL_INTERVAL_MS, poll, 'aligned');
    };
    poll();
  }

  /** The fraction of the limit that live data takes. */
  get liveUsage(): number {
    return this.#lowest;
  }

  #update(collection?: 'minor' | 'major'): void {
    const nowMs = this.#clock.now();
    const usage = this.#memory.usage();
    if (collection === 'major') {
      [this.#lowestBefore, this.#lowest] = [this.#lowest, usage];
      this.#collectedMs = nowMs;
      this.#requestedMs = Number.NEGATIVE_INFINITY;
    } else this.#lowest = Math.min(this.#lowest, usage); // buffers are freed after the collection
    // Two collections must agree, because garbage that arises during one survives it.
    this.pressure = this.#pressureAt(Math.min(this.#lowest, this.#lowestBefore));
    const isDue =
      this.#pressureAt(this.#lowest) !== this.pressure ||
      (this.#pressureAt(usage) !== this.pressure && usage >= this.#lowest + MARGIN) ||
      (this.#pressureAt(usage) !== 'normal' && nowMs - this.#collectedMs >= RECHECK_MS);
    if (!isDue || nowMs - this.#requestedMs < RECHECK_MS) return;
    if (collection === 'major') return; // the last trigger may not be freed yet
    this.#requestedMs = nowMs;
    this.#memory.requestCollection();
  }

  #pressureAt(usage: number): MemoryPressure {
    if (usage >= THRESHOLDS.critical - (this.pressure === 'critical' ? MARGIN : 0)) return 'critical';
    return usage >= THRESHOLDS.high - (this.pressure === 'normal' ? 0 : MARGIN) ? 'high' : 'normal';
  }
}

/** The limit of V8's old generation. */
export function heapLimitBytes(): number {
  const [, given] = /.*--max.old.space.size=([1-9]\d*)/.exec(process.execArgv.join(' ')) ?? [];
  const { heap_size_limit: total } = getHeapStatistics();
  return given === undefined ? Math.max(total - YOUNG_BYTES, total / 4) : Number(given) * MiB;
}

function processMemory(): ProcessMemory {
  const heapLimit = heapLimitBytes();
  const machine = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  return {
    usage: () => {
      const old = getHeapSpaceStatistics().filter(({ space_name: name }) => !name.startsWith('new_'));
      const heap = old.reduce((sum, { space_used_size: bytes }) => sum + bytes, 0);
      // Large retained messages and wills are outside the heap.
      const buffers = getHeapStatistics().external_memory - GC_TRIGGER_BYTES;
      return Math.max(heap / heapLimit, (heap + buffers) / machine);
    },
    requestCollection: () => void Buffer.allocUnsafeSlow(GC_TRIGGER_BYTES), // untouched, so not resident
    onCollected: (listener, signal) => {
      const observer = new PerformanceObserver((list) => {
        const entries = list.getEntries() as { readonly detail?: NodeGCPerformanceDetail }[]; // all of type `gc`
        listener(
          entries.some(({ detail }) => detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR) ? 'major' : 'minor',
        );
      });
      observer.observe({ entryTypes: ['gc'] });
      onAbort(signal, () => observer.disconnect());
    },
  };
}
