// A slab allocator for batches.
//
// V8 runs a full garbage collection for every 64 MB of long-lived off-heap buffers. Recent batches stay cached for
// readers, so without slabs each batch would be such a buffer. With many sessions on the heap, these collections would
// cost more than processing the messages.
//
// Invariants:
//   - A slab is reused only after all references to it have been released.
//   - If a reference is never released, the slab is left to the garbage collector. Nothing else is affected.
//   - Data in a slab is copied before it is returned to users.

import { assert } from '@robustmq/stdx/assert';
import { BufferSlabAllocator } from '@robustmq/stdx/buffer-slab-allocator';

const FIRST_SLAB_BYTES = 64 * 1024;
const SLAB_BYTES_MAX = 16 * 1024 * 1024;
/** A slab fits at least this many batches, which limits the unused space at its end. */
const BATCHES_PER_SLAB_MIN = 3;
/** Batches are released in allocation order, so one slab becomes free while another fills up. */
const FREE_SLABS_MAX = 2;
/** Tests set this global, because a slab that is released too early looks valid until it is reused. */
const OVERWRITES_RELEASED = Symbol.for('robustmq.overwritesReleasedMemory');
const RELEASED_BYTE = 0xdd;

/** A reference-counted buffer that holds consecutive batches. */
export class Slab {
  readonly bytes: Buffer;
  readonly #onFree: (slab: Slab) => void;
  #users = 0;

  constructor(bytes: number, onFree: (slab: Slab) => void) {
    this.bytes = Buffer.allocUnsafeSlow(bytes);
    this.#onFree = onFree;
  }

  get isFree(): boolean {
    return this.#users === 0;
  }

  hold(): void {
    this.#users++;
  }

  release(): void {
    assert(this.#users > 0, 'a slab reference is released once');
    this.#users--;
    if (this.#users === 0) this.#onFree(this);
  }
}

export class BatchMemoryPool {
  readonly #slabBytesMax: number;
  #filling: Slab | undefined;
  #used = 0;
  #free: Slab[] = [];
  readonly #unpooled = new BufferSlabAllocator();
  readonly #overwritesReleased = Reflect.get(globalThis, OVERWRITES_RELEASED) === true;

  /** `cachedBytesMax` is the total size of the cached batches. */
  constructor(cachedBytesMax: number) {
    this.#slabBytesMax = Math.min(SLAB_BYTES_MAX, Math.max(FIRST_SLAB_BYTES, Math.floor(cachedBytesMax / 4)));
  }

  /** Allocates from a slab and takes a reference for the caller. Returns undefined if the batch is too large. */
  take(bytes: number): { readonly buffer: Buffer; readonly slab: Slab } | undefined {
    assert(bytes > 0, 'a batch is not empty');
    if (bytes * BATCHES_PER_SLAB_MIN > this.#slabBytesMax) return undefined;
    let slab = this.#filling;
    if (slab === undefined || this.#used + bytes > slab.bytes.length) slab = this.#next(bytes);
    const from = this.#used;
    this.#used += bytes;
    assert(this.#used <= slab.bytes.length, 'the allocation is within its slab');
    slab.hold();
    return { buffer: slab.bytes.subarray(from, this.#used), slab };
  }

  /** Allocates garbage-collected memory for a batch whose lifetime is unknown. */
  allocateUnpooled(bytes: number): Buffer {
    return this.#unpooled.take(bytes);
  }

  #next(bytes: number): Slab {
    const before = this.#filling;
    this.#used = 0;
    if (before?.isFree && before.bytes.length === this.#slabBytesMax) return before;
    const size = Math.max((before?.bytes.length ?? FIRST_SLAB_BYTES / 2) * 2, bytes * BATCHES_PER_SLAB_MIN);
    this.#filling = this.#free.pop() ?? new Slab(Math.min(size, this.#slabBytesMax), (slab) => this.#onFree(slab));
    assert(this.#filling.bytes.length >= bytes, 'the new slab fits the batch');
    return this.#filling;
  }

  #onFree(slab: Slab): void {
    assert(slab.isFree, 'a slab is reused only when it has no references');
    if (this.#overwritesReleased) slab.bytes.fill(RELEASED_BYTE);
    const isWorthKeeping = slab !== this.#filling && slab.bytes.length === this.#slabBytesMax;
    if (isWorthKeeping && this.#free.length < FREE_SLABS_MAX) this.#free.push(slab);
  }
}
