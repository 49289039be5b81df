// Buffers frames once for many clients that receive identical bytes.
//
// A QoS 0 message is the same frame for all its subscribers. A FanOutFrameBuffer holds the frames of one event-loop
// iteration for a fixed set of write buffers. Each frame is copied once, and each write buffer writes a view of the
// same memory. When a write buffer writes bytes of its own, it leaves the batch and rejoins at the next frame. This
// preserves the order on each connection (connection-write-buffer.ts).
//
//   - A member is either joined (its newest segment is open on this batch) or listed in #apart or #skipped.
//   - Memory exposed through a view is never overwritten. After a flush, the batch appends after that memory.

import { assert } from '@robustmq/stdx/assert';
import type { FrameLocation } from '../../protocol/publish-frame.js';
import { copyFrame } from './copy-frame.js';
import type { FlushScheduler } from './flush-scheduler.js';

const FIRST_BYTES = 4 * 1024;
/**
 * Above this size, the batch is flushed and continues in a new buffer. This limits the memory that a slow socket can
 * pin.
 */
const BYTES_MAX = 256 * 1024;

/** The write buffer interface that a batch uses. */
export interface BatchMember {
  readonly closed: boolean;
  readonly isDeferring: boolean;
  /** Adds the batch's bytes from `from` onward to the member's output, until the member calls left(). */
  joinShared(batch: JoinedBatch, from: number): void;
}

/** The batch interface that members use. */
export interface JoinedBatch {
  readonly messages: number;
  readonly length: number;
  view(from: number, to: number): Buffer;
  left(member: BatchMember): void;
}

export class FanOutFrameBuffer<Member extends BatchMember> {
  readonly #flushScheduler: FlushScheduler;
  readonly #onSkipped: ((members: readonly Member[]) => void) | undefined;
  /** Number of frames appended. */
  messages = 0;
  #buffer: Buffer = Buffer.alloc(0);
  #length = 0;
  #apart: Member[];
  #skipped: Member[] = [];
  #view: { readonly from: number; readonly to: number; readonly buffer: Buffer; readonly bytes: Buffer } | undefined;
  #joined = 0;

  /**
   * `members` is fixed for the lifetime of the batch. `onSkipped` receives the members that missed a frame because they
   * are deferring messages.
   */
  constructor(
    flushScheduler: FlushScheduler,
    options: {
      readonly members: readonly Member[];
      readonly onSkipped?: (members: readonly Member[]) => void;
    },
  ) {
    this.#flushScheduler = flushScheduler;
    this.#apart = [...options.members];
    this.#onSkipped = options.onSkipped;
  }

  get length(): number {
    return this.#length;
  }

  /** Appends the frame for every member that is not deferring messages. */
  append(frame: FrameLocation): void {
    const length = frame.headBytes;
    this.#ensureCapacity(length);
    if (this.#apart.length > 0) this.#rejoin();
    if (this.#skipped.length > 0) this.#onSkipped?.(this.#skipped);
    if (this.#joined === 0) return;
    this.messages++;
    copyFrame(frame, this.#buffer, this.#length);
    this.#length += length;
    assert(this.#length <= this.#buffer.length, 'the frames must fit in the batch');
  }

  /** Returns the bytes [from, to). Consecutive calls with the same range return the same object. */
  view(from: number, to: number): Buffer {
    const cached = this.#view;
    if (cached && cached.from === from && cached.to === to && cached.buffer === this.#buffer) return cached.bytes;
    assert(from <= to && to <= this.#length, 'a view must be within the written bytes');
    const bytes = this.#buffer.subarray(from, to);
    this.#view = { from, to, buffer: this.#buffer, bytes };
    return bytes;
  }

  /** Called when a member closes its segment, because it writes bytes of its own, is flushed or is closed. */
  left(member: Member): void {
    this.#apart.push(member);
    this.#joined--;
    assert(this.#joined >= 0, 'the member count must not be negative');
  }

  #rejoin(): void {
    const apart = this.#apart;
    this.#apart = [];
    for (const member of apart) {
      if (member.closed) continue;
      if (member.isDeferring) this.#skipped.push(member);
      else {
        this.#joined++;
        member.joinShared(this, this.#length);
      }
    }
  }

  #ensureCapacity(length: number): void {
    // No write buffer is joined after a flush, so retry the write buffers that were skipped.
    if (this.#joined === 0 && this.#skipped.length > 0) {
      for (const member of this.#skipped) this.#apart.push(member);
      this.#skipped = [];
    }
    if (this.#buffer.length - this.#length >= length) return;
    if (this.#joined === 0) {
      this.#buffer = Buffer.allocUnsafeSlow(Math.max(FIRST_BYTES, length, Math.min(BYTES_MAX, this.#buffer.length)));
      this.#length = 0;
      return;
    }
    if (this.#length + length > BYTES_MAX) {
      this.#flushScheduler.flushAll(); // all joined writeBuffers are scheduled, so all leave
      this.#ensureCapacity(length);
      return;
    }
    const larger = Buffer.allocUnsafeSlow(Math.max(this.#buffer.length * 2, this.#length + length));
    this.#buffer.copy(larger, 0, 0, this.#length);
    this.#buffer = larger; // positions stay valid; earlier views use the old buffer
  }
}
