// One write per socket and turn of the event loop.
//
// Outboxes that got bytes in this turn are remembered and flushed together in its check phase, after every
// readable socket of the turn was read. This is the documented use of setImmediate through the clock.
//
// Memory for small frames comes from slabs shared by all outboxes: a connection that is idle holds none.
//
//   - A range taken from a slab is written by its taker only, and by nobody once it was flushed.
//   - A slab is never reused: sockets hold views of it until the kernel has taken their bytes.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { Traces } from '../diagnostics/traces.js';
import { type FramePlace, tightCopy } from '../protocol/publish-frame.js';
import { WaitingMemory } from './waiting-memory.js';

export interface Flushable {
  /** Hands what was gathered to the transport. Must not throw. */
  flush(): void;
}

/** Large enough that a busy turn allocates a few, small enough that a slow socket pins little with its rest. */
const SLAB_BYTES = 64 * 1024;

/**
 * From this size on a PUBLISH is written from where it lies for all its receivers. With 200 of them copies take most of
 * the time, because they need new memory all the time.
 */
export const SHARED_FRAME_BYTES = 1024;

/** Flushes the outboxes of one broker that got bytes in a turn. */
export class WriteTurn {
  readonly clock: Clock;
  readonly waiting: WaitingMemory;
  #dirty: Flushable[] = [];
  /** An emptied list to use next, so that a turn allocates none. */
  #spare: Flushable[] | undefined;
  #scheduled: 'no' | 'yes' = 'no';
  readonly #flushAll = (): void => this.flushAll();
  slab: Buffer = Buffer.alloc(0);
  #taken = 0;
  /** The last large frame, and the part of it that all its receivers get alike. */
  #large: { readonly frame: FramePlace; readonly shared: Buffer } | undefined;
  /** The last frame that was deferred, and a copy of that part. */
  #deferred: { readonly frame: FramePlace; readonly copy: Buffer } | undefined;
  /** Traces of the packets that are sent to clients under observation. */
  traces: Traces;
  /** Bytes handed to transports, of all outboxes. */
  bytesWritten = 0;
  /** Packets but PUBLISH, of all outboxes. */
  packetsWritten = 0;

  constructor(clock: Clock, waiting = new WaitingMemory(clock, Number.POSITIVE_INFINITY)) {
    this.clock = clock;
    this.waiting = waiting;
    this.traces = new Traces(clock);
  }

  /** Flushes the outbox before the next turn reads. To be called once per turn and outbox. */
  schedule(flushable: Flushable): void {
    this.#dirty.push(flushable);
    if (this.#scheduled === 'yes') return;
    this.#scheduled = 'yes';
    this.clock.setImmediate(this.#flushAll);
  }

  /** Writes everything gathered so far. Tests and shut-down call this; otherwise the turn does. */
  flushAll(): void {
    this.#scheduled = 'no';
    this.#large = undefined;
    this.#deferred = undefined;
    const flushing = this.#dirty;
    this.#dirty = this.#spare ?? []; // a flush may schedule again, and may call this again
    this.#spare = undefined;
    for (const flushable of flushing) flushable.flush();
    flushing.length = 0;
    this.#spare = flushing;
  }

  /**
   * Returns a frame from its byte `from` on. All receivers of a message get one and the same buffer, so a transport can
   * see that it has sent these bytes already.
   */
  sharedPart(frame: FramePlace, from: number): Buffer {
    if (this.#large?.frame !== frame) {
      const { source, start, headBytes } = frame;
      this.#large = { frame, shared: source.subarray(start + from, start + headBytes) };
    }
    return this.#large.shared;
  }

  /** Like sharedPart(), in memory of its own: for bytes that may wait for long. */
  sharedCopy(frame: FramePlace, from: number): Buffer {
    if (this.#deferred?.frame !== frame) this.#deferred = { frame, copy: tightCopy(this.sharedPart(frame, from)) };
    return this.#deferred.copy;
  }

  /** Reserves `length` bytes of `slab` and returns where they begin. A new slab may be in place afterwards. */
  take(length: number): number {
    if (this.slab.length - this.#taken < length) {
      // never reused: sockets hold views of the old one
      this.slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, length));
      this.#taken = 0;
    }
    const start = this.#taken;
    this.#taken += length;
    assert(this.#taken <= this.slab.length, 'a range lies within its slab');
    return start;
  }

  /** Gives back the unused end of a range, where nothing was taken after it. */
  giveBack(slab: Buffer, range: { readonly usedTo: number; readonly end: number }): void {
    if (slab !== this.slab || range.end !== this.#taken) return;
    assert(range.usedTo <= range.end, 'a range is not used beyond its end');
    this.#taken = range.usedTo;
  }

  /** Lengthens a range in place where nothing was taken after it. */
  extend(slab: Buffer, range: { readonly end: number; readonly by: number }): 'extended' | 'full' {
    if (slab !== this.slab || range.end !== this.#taken || slab.length - range.end < range.by) return 'full';
    this.#taken += range.by;
    assert(this.#taken <= this.slab.length, 'a range lies within its slab');
    return 'extended';
  }
}
