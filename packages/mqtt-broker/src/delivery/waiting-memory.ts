// Memory for what clients have not taken yet, of all connections of a broker.
//
// A socket that the kernel takes nothing more from holds what was written to it, however small a view of however large
// a buffer that is. So what is written behind it is copied into blocks of this memory, side by side, and counted.
//
//   - `bytes` is what is held: whole blocks, and each large buffer once, however many clients wait for it.
//   - What several clients were sent alike in a turn is copied twice at most: what 200 of them wait for would take 200
//     times as long.
//   - Above two thirds of `bytesMax` a client may have only a part of what is free; so the first to stop reading cannot
//     take it all, and what all hold together stays below it.
//   - Sockets may hold the rest of a large message, so that more than four fifths are in use all the same. Then the
//     client that has been behind for longest is disconnected.
//   - Blocks lie in slabs, which are given up when nobody uses them: it is memory the system takes back at once.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { isTight, tightCopy } from '../protocol/publish-frame.js';
import { REUSED_BYTES_MAX } from '../transport/transport.js';

export const BLOCK_BYTES = 8192;
assert(BLOCK_BYTES <= REUSED_BYTES_MAX, 'a transport copies what lies in a block, which is used again');
const SLAB_BLOCKS = 128;
/** Fewer bytes are copied for each client: that takes no longer than to look for a copy. */
const COPIED_FOR_ALL_BYTES_MIN = 4096;
/** Slabs kept for the next that stops reading. */
const SPARE_SLABS = 2;
/** The part of the free memory that one client may have, once USED_SHARE of the bound is used. */
const SHARE_OF_FREE = 1 / 8;
const USED_SHARE = 2 / 3;
/** The part of the bound that bursts may fill, and the part of its free rest that one client may have. */
const BURSTS_SHARE = 1 / 2;
const BURST_SHARE_OF_FREE = 1 / 6;
/**
 * The part of the bound from which on clients are given up. The rest is for bytes that are read and not yet written,
 * and for garbage.
 */
const HELD_SHARE = 4 / 5;
assert(USED_SHARE < HELD_SHARE, 'all clients may have less before the first is given up');
/** Bytes that must have been given up, and for REMIND_AFTER_MS, before the garbage collector is reminded of them. */
const GIVEN_UP_BYTES = 16 * MiB;
const REMIND_AFTER_MS = 1000;
/** V8 begins to collect when so much was allocated outside its heap since the last time (64 MiB). */
const REMINDER_BYTES = 80 * MiB;
assert(REMINDER_BYTES > 64 * MiB, 'V8 is reminded by more than it waits for');

interface Slab {
  readonly memory: Buffer;
  /** The offsets of free blocks. */
  readonly free: number[];
}

export interface Block {
  readonly slab: Slab;
  readonly at: number;
}

/** A client with bytes that wait. */
export interface Holder {
  readonly heldBytes: number;
  /** All holders of one client share this function. */
  readonly giveUp: (bytes: number) => void;
}

/** The memory of all connections of one broker that are behind. */
export class WaitingMemory {
  readonly #clock: Clock;
  readonly #bytesMax: number;
  readonly #slabs = new Set<Slab>();
  /** Slabs with room, the newest last. */
  #roomy: Slab[] = [];
  readonly #shared = new Map<Buffer, number>();
  /** Bytes that clients were sent in this turn, with one copy for all of them where several wait for it. */
  readonly #copies = new Map<Buffer, Buffer | undefined>();
  #givenUp = 0;
  #reminder: Timer | undefined;
  #relief: 'none' | 'scheduled' = 'none';
  /** Clients that are behind, for longest first. */
  readonly behind = new Set<Holder>();
  bytes = 0;
  /** Bytes that wait in queues: they count with the rest. */
  queuedBytes = 0;

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  /** The bytes that one client may have waiting now. */
  get share(): number {
    return Math.max(0, this.#bytesMax * USED_SHARE - this.bytes - this.queuedBytes) * SHARE_OF_FREE;
  }

  /**
   * The bytes that one client may have deferred now. Above `ordinaryBytes` they come from a smaller part of the memory,
   * so that the bursts of a few clients that never read do not use up the `share` of all others.
   */
  deferredShare(ordinaryBytes: number): number {
    const spare = (this.#bytesMax * BURSTS_SHARE - this.bytes - this.queuedBytes) * BURST_SHARE_OF_FREE;
    return Math.max(spare, Math.min(ordinaryBytes, this.share));
  }

  get clientsBehind(): number {
    return new Set(Array.from(this.behind, ({ giveUp }) => giveUp)).size;
  }

  /** How many pieces of memory it has from the system. */
  get slabs(): number {
    return this.#slabs.size;
  }

  take(): Block {
    const slab = this.#roomy.at(-1) ?? this.#addSlab();
    const at = slab.free.pop();
    assert(at !== undefined, 'a slab among those with room has a free block');
    if (slab.free.length === 0) this.#roomy.pop();
    this.bytes += BLOCK_BYTES;
    return { slab, at };
  }

  give({ slab, at }: Block): void {
    this.bytes -= BLOCK_BYTES;
    assert(this.bytes >= 0, 'a block is counted while it is taken');
    slab.free.push(at);
    assert(slab.free.length <= SLAB_BLOCKS, 'a block is given back once');
    if (slab.free.length === 1) this.#roomy.unshift(slab);
    else if (slab.free.length === SLAB_BLOCKS && this.#slabs.size > SPARE_SLABS) this.#dropSlab(slab);
  }

  /**
   * A copy that clients share, in place of one for each; `undefined` for the first client, as most bytes are for one
   * alone.
   */
  copyForAll(bytes: Buffer): Buffer | undefined {
    if (bytes.length < COPIED_FOR_ALL_BYTES_MIN) return undefined;
    if (this.#copies.size === 0) this.#clock.setImmediate(() => this.#copies.clear());
    const isFirst = !this.#copies.has(bytes);
    const copy = isFirst ? undefined : (this.#copies.get(bytes) ?? (isTight(bytes) ? bytes : tightCopy(bytes)));
    this.#copies.set(bytes, copy);
    return copy;
  }

  /** Holds a buffer that is too large to be copied for each client that waits for it. */
  hold(buffer: Buffer): void {
    const holders = this.#shared.get(buffer) ?? 0;
    this.#shared.set(buffer, holders + 1);
    if (holders > 0) return;
    this.bytes += buffer.length;
    if (this.bytes <= this.#bytesMax * HELD_SHARE || this.#relief === 'scheduled') return;
    this.#relief = 'scheduled';
    this.#clock.setImmediate(() => this.#relieve());
  }

  release(buffer: Buffer): void {
    const holders = this.#shared.get(buffer) ?? 0;
    assert(holders > 0, 'only who holds a buffer releases it');
    if (holders > 1) {
      this.#shared.set(buffer, holders - 1);
      return;
    }
    this.#shared.delete(buffer);
    this.bytes -= buffer.length;
    assert(this.bytes >= 0, 'a buffer is counted while somebody holds it');
    this.#gaveUp(buffer.length);
  }

  close(): void {
    this.#reminder?.cancel();
  }

  /** Ends the client that has been behind for longest. */
  #relieve(): void {
    this.#relief = 'none';
    let excess = this.bytes - this.#bytesMax * HELD_SHARE;
    for (const holder of [...this.behind]) {
      if (excess <= 0) return;
      const { heldBytes } = holder;
      excess -= heldBytes;
      holder.giveUp(heldBytes);
    }
  }

  #addSlab(): Slab {
    const memory = Buffer.allocUnsafeSlow(SLAB_BLOCKS * BLOCK_BYTES);
    const free = Array.from({ length: SLAB_BLOCKS }, (_, block) => (SLAB_BLOCKS - 1 - block) * BLOCK_BYTES);
    const slab = { memory, free };
    this.#slabs.add(slab);
    this.#roomy.push(slab);
    return slab;
  }

  #dropSlab(slab: Slab): void {
    this.#slabs.delete(slab);
    this.#roomy = this.#roomy.filter((other) => other !== slab);
    this.#gaveUp(slab.memory.length);
  }

  /** The memory of a buffer is given back when V8 collects, which an idle broker would not do for hours. */
  #gaveUp(bytes: number): void {
    this.#givenUp += bytes;
    if (this.#givenUp < GIVEN_UP_BYTES || this.#reminder !== undefined) return;
    this.#reminder = this.#clock.setTimer(REMIND_AFTER_MS, () => {
      this.#reminder = undefined;
      this.#givenUp = 0;
      Buffer.allocUnsafeSlow(REMINDER_BYTES); // never touched, so it takes no memory; it makes V8 begin, in small steps
    });
  }
}
