// Coalesces writes into one per socket and event-loop iteration.
//
// Write buffers that were written to are flushed together in the check phase (setImmediate), after all readable sockets
// have been read.
//
// Small frames are buffered in slabs shared by all write buffers, so an idle connection holds no buffer.
//
//   - Only the write buffer that reserved a range writes to it, and the range is immutable once flushed.
//   - A slab is never reused, because sockets hold views of it until the kernel has accepted their bytes.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { PacketTraces } from '../../diagnostics/packet-traces.js';
import { type FrameLocation, tightCopy } from '../../protocol/publish-frame.js';
import { OutboundMemoryPool } from './outbound-memory-pool.js';
import { SliceScheduler } from './slice-scheduler.js';

export interface Flushable {
  /** Passes the buffered bytes to the transport. Must not throw. */
  flush(): void;
}

/** Large enough that a busy iteration allocates few slabs, and small enough that a slow socket pins little memory. */
const SLAB_BYTES = 64 * 1024;

/**
 * From this size, all recipients share one PUBLISH buffer. At high fan-out, allocating memory for copies would dominate
 * the cost.
 */
export const SHARED_FRAME_BYTES = 1024;

/** The flush scheduler of one broker. */
export class FlushScheduler {
  readonly clock: Clock;
  readonly outboundMemory: OutboundMemoryPool;
  readonly slices: SliceScheduler;
  #dirty: Flushable[] = [];
  /** An empty list for reuse, so that a flush allocates nothing. */
  #spare: Flushable[] | undefined;
  #isScheduled = false;
  readonly #flushAll = (): void => this.flushAll();
  slab: Buffer = Buffer.alloc(0);
  #taken = 0;
  /** The last large frame, and its part that is identical for all recipients. */
  #large: { readonly frame: FrameLocation; readonly shared: Buffer } | undefined;
  /** The last deferred frame, and a copy of its shared part. */
  #deferred: { readonly frame: FrameLocation; readonly copy: Buffer } | undefined;
  /** Packet traces of the clients that are being traced. */
  readonly traces: PacketTraces;
  /** Bytes passed to transports by all write buffers. */
  bytesWritten = 0;
  /** Non-PUBLISH packets written by all write buffers. */
  packetsWritten = 0;

  constructor(
    clock: Clock,
    outboundMemory = new OutboundMemoryPool(clock, Number.POSITIVE_INFINITY),
    traces = new PacketTraces(clock),
  ) {
    this.clock = clock;
    this.slices = new SliceScheduler(clock);
    this.outboundMemory = outboundMemory;
    this.traces = traces;
  }

  /** Schedules a flush at the end of this event-loop iteration. Call at most once per write buffer and flush. */
  schedule(flushable: Flushable): void {
    this.#dirty.push(flushable);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.clock.setImmediate(this.#flushAll);
  }

  /** Flushes all scheduled write buffers. Runs automatically, but tests and shutdown call it directly. */
  flushAll(): void {
    this.#isScheduled = false;
    this.#large = undefined;
    this.#deferred = undefined;
    const flushing = this.#dirty;
    this.#dirty = this.#spare ?? []; // a flush may call schedule() or flushAll()
    this.#spare = undefined;
    for (const flushable of flushing) flushable.flush();
    flushing.length = 0;
    this.#spare = flushing;
  }

  /**
   * Returns the frame from byte `from` onward. All recipients get the same Buffer object, so a transport can detect
   * that it has already sent these bytes.
   */
  sharedPart(frame: FrameLocation, from: number): Buffer {
    if (this.#large?.frame !== frame) {
      const { source, start, headBytes } = frame;
      this.#large = { frame, shared: source.subarray(start + from, start + headBytes) };
    }
    return this.#large.shared;
  }

  /** Like sharedPart(), but returns a copy, for bytes that may stay queued for a long time. */
  sharedCopy(frame: FrameLocation, from: number): Buffer {
    if (this.#deferred?.frame !== frame) this.#deferred = { frame, copy: tightCopy(this.sharedPart(frame, from)) };
    return this.#deferred.copy;
  }

  /** Reserves `length` bytes of `slab` and returns their start. May replace `slab`, so read that field afterwards. */
  take(length: number): number {
    if (this.slab.length - this.#taken < length) {
      // The old slab cannot be reused, because sockets hold views of it.
      this.slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, length));
      this.#taken = 0;
    }
    const start = this.#taken;
    this.#taken += length;
    assert(this.#taken <= this.slab.length, 'a range must fit in its slab');
    return start;
  }

  /** Releases the unused end of a range, if it is the most recent reservation. */
  releaseUnused(slab: Buffer, range: { readonly usedTo: number; readonly end: number }): void {
    if (slab !== this.slab || range.end !== this.#taken) return;
    assert(range.usedTo <= range.end, 'a range must not be used beyond its end');
    this.#taken = range.usedTo;
  }

  /** Extends a range in place, if it is the most recent reservation. */
  extend(slab: Buffer, range: { readonly end: number; readonly by: number }): 'extended' | 'full' {
    if (slab !== this.slab || range.end !== this.#taken || slab.length - range.end < range.by) return 'full';
    this.#taken += range.by;
    assert(this.#taken <= this.slab.length, 'a range must fit in its slab');
    return 'extended';
  }
}
