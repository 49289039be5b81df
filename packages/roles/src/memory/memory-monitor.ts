// Measures how much of its memory this process needs. Only a major garbage collection tells live data from garbage, so
// the pressure rises only after one. The monitor asks for a collection when the result could change the pressure,
// or the number of connections that fit.

import { constants, type NodeGCPerformanceDetail, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { measureMemory } from 'node:vm';
import type { MemoryPressure } from '@robustmq/mqtt-broker';
import { memoryLimitBytes } from '@robustmq/node-runtime';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { onAbort } from '@robustmq/stdx/on-abort';
import { heapLimitBytes, unreclaimableBytes } from '@robustmq/stdx/process-memory';
import { ConnectionBudget } from './connection-budget.js';
import { collector } from './gc-tuning.js';

/**
 * The fraction of the limit at which each pressure level begins. The memory above `high` is kept for a restart, and for
 * taking over the sessions of a peer.
 */
const THRESHOLDS = { high: 0.6, critical: 0.8 };
/** A level ends this far below its threshold. A collection is also due after this much growth. */
const MARGIN = 0.05;
/**
 * Under pressure, a collection is requested at this interval. An idle process never collects by itself, and would stay
 * under pressure after its sessions are deleted.
 */
const RECHECK_MS = 30_000;
const POLL_INTERVAL_MS = 1000;
/**
 * Allocating a buffer of this size requests a collection: V8 starts an incremental one after 64 MiB of off-heap
 * allocations, although newer versions may not.
 */
const GC_TRIGGER_BYTES = 80 * MiB;
/** A larger heap is never collected in one pause, which could start an election. */
const FORCED_GC_BYTES_MAX = 256 * MiB;
/** Near the threshold for connections, garbage is collected whenever resident memory has grown by this fraction. */
const RESIDENT_GROWTH = 0.03;
/** Between polls, resident memory is measured again when the number of connections has changed by this much. */
const SAMPLE_CONNECTIONS = 32;
/**
 * How long a node counts as full after it reached its capacity. Otherwise the state would flap whenever a client
 * leaves.
 */
const FULL_MS = 5000;

/** How long a requested collection may take, which is ten times the time for marking. */
const collectionMs = (heapBytes: number): number => 3000 + (10 * heapBytes) / MiB;

/** The clients of a node, and the resident memory of its listener processes. */
export interface ClientLoad {
  readonly connections: number;
  readonly listenerBytes: number;
}

export interface ProcessMemory {
  readonly limitBytes: number;
  residentBytes(): number;
  /** The old generation. */
  heap(): { readonly usedBytes: number; readonly residentBytes: number };
  /** The used fraction of the limit, including garbage. */
  usage(): number;
  /** A cheap request, which V8 may ignore. */
  requestCollection(): void;
  forceCollection(): void;
  onCollected(listener: (kind: 'minor' | 'major') => void, signal: AbortSignal): void;
}

export class MemoryMonitor {
  readonly #clock: Clock;
  readonly #memory: ProcessMemory;
  #requestedAtMs = Number.NEGATIVE_INFINITY;
  #collectedAtMs = Number.NEGATIVE_INFINITY;
  /** The lowest usage since the last major collection. */
  #lowestUsage = 0;
  /** The lowest usage between the two last major collections. */
  #previousLowestUsage = 0;
  /** When to force a collection, if V8 has not run the requested one by then. */
  #forceAtMs = Number.POSITIVE_INFINITY;
  /** The heap after the last major collection, and the lowest resident fraction since. */
  #collected = { heapBytes: Number.POSITIVE_INFINITY, resident: 0 };
  readonly #budget: ConnectionBudget;
  /** The number of connections when resident memory was last measured. */
  #sampledConnections = 0;
  #lastFullAtMs = Number.NEGATIVE_INFINITY;
  pressure: MemoryPressure = 'normal';
  /** The resident memory of this process and its listener processes. */
  residentBytes = 0;
  clientLoad = (): ClientLoad => ({ connections: 0, listenerBytes: 0 });

  constructor(clock: Clock, signal: AbortSignal, memory = processMemory()) {
    this.#clock = clock;
    this.#memory = memory;
    this.#budget = new ConnectionBudget(memory.limitBytes);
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
    return this.#lowestUsage;
  }

  get limitBytes(): number {
    return this.#memory.limitBytes;
  }

  get residentThreshold(): number {
    return this.#budget.threshold;
  }

  /** Whether this node turns new connections away. */
  get refusesConnections(): boolean {
    return this.#clock.now() - this.#lastFullAtMs < FULL_MS;
  }

  /** Returns how many more connections fit into the memory. Negative if there are too many. */
  spareConnections(): number {
    const { connections } = this.clientLoad();
    if (Math.abs(connections - this.#sampledConnections) >= SAMPLE_CONNECTIONS) this.#sampleResident();
    return this.#budget.capacity - connections;
  }

  #sampleResident(): void {
    const { connections, listenerBytes } = this.clientLoad();
    const garbageBytes = Math.max(0, this.#memory.heap().residentBytes - this.#collected.heapBytes);
    this.residentBytes = this.#memory.residentBytes() + listenerBytes;
    this.#sampledConnections = connections;
    this.#budget.update({ residentBytes: this.residentBytes, garbageBytes, connections });
    if (connections >= this.#budget.capacity) this.#lastFullAtMs = this.#clock.now();
  }

  #update(collection?: 'minor' | 'major'): void {
    const nowMs = this.#clock.now();
    const usage = this.#memory.usage();
    if (collection === 'major') {
      this.#previousLowestUsage = this.#lowestUsage;
      this.#lowestUsage = usage;
      this.#collectedAtMs = nowMs;
      this.#requestedAtMs = Number.NEGATIVE_INFINITY;
      this.#forceAtMs = Number.POSITIVE_INFINITY;
      this.#collected = { heapBytes: this.#memory.heap().usedBytes, resident: Number.POSITIVE_INFINITY };
    } else this.#lowestUsage = Math.min(this.#lowestUsage, usage); // buffers are freed after the collection
    // Two collections must agree, because garbage that arises during one survives it.
    this.pressure = this.#pressureAt(Math.min(this.#lowestUsage, this.#previousLowestUsage));
    if (collection !== 'minor') this.#sampleResident();
    const resident = this.residentBytes / this.limitBytes;
    this.#collected.resident = Math.min(this.#collected.resident, resident);
    if (nowMs >= this.#forceAtMs) {
      this.#forceAtMs = Number.POSITIVE_INFINITY;
      this.#memory.forceCollection();
    }
    const hasGrownNearThreshold =
      resident >= Math.max(this.#budget.threshold - MARGIN, this.#collected.resident + RESIDENT_GROWTH);
    const needsSecondCollection = this.#pressureAt(this.#lowestUsage) !== this.pressure;
    const mayChangePressure = this.#pressureAt(usage) !== this.pressure && usage >= this.#lowestUsage + MARGIN;
    const isRecheckDue =
      (this.#pressureAt(usage) !== 'normal' || this.refusesConnections) && nowMs - this.#collectedAtMs >= RECHECK_MS;
    const isDue = hasGrownNearThreshold || needsSecondCollection || mayChangePressure || isRecheckDue;
    if (!isDue || nowMs - this.#requestedAtMs < RECHECK_MS) return;
    if (collection === 'major') return; // the buffer that requested this collection may not be freed yet
    this.#requestedAtMs = nowMs;
    this.#forceAtMs = Math.min(this.#forceAtMs, nowMs + collectionMs(this.#memory.heap().usedBytes));
    this.#memory.requestCollection();
  }

  #pressureAt(usage: number): MemoryPressure {
    if (usage >= THRESHOLDS.critical - (this.pressure === 'critical' ? MARGIN : 0)) return 'critical';
    return usage >= THRESHOLDS.high - (this.pressure === 'normal' ? 0 : MARGIN) ? 'high' : 'normal';
  }
}

function oldGeneration(): ReturnType<ProcessMemory['heap']> {
  const spaces = getHeapSpaceStatistics().filter(({ space_name: name }) => !name.startsWith('new_'));
  return {
    usedBytes: spaces.reduce((sum, space) => sum + space.space_used_size, 0),
    residentBytes: spaces.reduce((sum, space) => sum + space.physical_space_size, 0),
  };
}

export function processMemory(): ProcessMemory {
  const heapLimit = heapLimitBytes();
  const limitBytes = memoryLimitBytes();
  return {
    limitBytes,
    residentBytes: unreclaimableBytes,
    heap: oldGeneration,
    usage: () => {
      const heap = oldGeneration().usedBytes;
      // Large retained messages and wills are outside the heap. The buffer of requestCollection() must not count.
      const buffers = getHeapStatistics().external_memory - GC_TRIGGER_BYTES;
      return Math.max(heap / heapLimit, (heap + buffers) / limitBytes);
    },
    requestCollection: () => void Buffer.allocUnsafeSlow(GC_TRIGGER_BYTES), // untouched, so not resident
    forceCollection: () => {
      if (oldGeneration().usedBytes < FORCED_GC_BYTES_MAX) collector()();
      else measureMemory().catch(() => {}); // starts an incremental collection within 20 seconds
    },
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
