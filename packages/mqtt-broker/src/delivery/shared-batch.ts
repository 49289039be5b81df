// Bytes that many clients get alike, gathered once for all of them.
//
// A message of QoS 0 to two hundred subscribers is two hundred times the same frame. A SharedBatch holds
// the frames of one turn for one fixed set of outboxes: a frame is copied once, and each outbox writes a
// view of the same memory. An outbox that gets bytes of its own in between leaves the batch at that point
// and rejoins with the next frame, so that the order within each connection holds (outbox.ts).
//
//   - Every member is in exactly one of: joined (its newest segment is open on this batch) or in #apart.
//   - Memory that a view was given of is not written again: after a turn the batch goes on behind it.

import { assert } from '@robustmq/stdx/assert';
import type { FramePlace } from '../protocol/publish-frame.js';
import { copyFrame } from './copy-frame.js';
import type { WriteTurn } from './write-turn.js';

const FIRST_BYTES = 4 * 1024;
/** A view of more is handed out before the batch goes on in new memory: bounds what one slow socket pins. */
const BYTES_MAX = 256 * 1024;

/** An outbox, as a batch sees it. */
export interface BatchMember {
  readonly closed: boolean;
  readonly isDeferring: boolean;
  /** Bytes of the batch from `from` on are the member's too, until it calls left(). */
  joinShared(batch: JoinedBatch, from: number): void;
}

/** A batch, as its members see it. */
export interface JoinedBatch {
  readonly messages: number;
  readonly length: number;
  view(from: number, to: number): Buffer;
  left(member: BatchMember): void;
}

export class SharedBatch<Member extends BatchMember> {
  readonly #turn: WriteTurn;
  readonly #onSkipped: ((members: readonly Member[]) => void) | undefined;
  /** Frames that were appended. */
  messages = 0;
  #buffer: Buffer = Buffer.alloc(0);
  #length = 0;
  #apart: Member[];
  #skipped: Member[] = [];
  #view: { readonly from: number; readonly to: number; readonly buffer: Buffer; readonly bytes: Buffer } | undefined;
  #joined = 0;

  /**
   * `members` get every frame, until the batch is abandoned for another set. `onSkipped` hears which
   * members were passed over with a frame because they defer their messages.
   */
  constructor(
    turn: WriteTurn,
    options: {
      readonly members: readonly Member[];
      readonly onSkipped?: (members: readonly Member[]) => void;
    },
  ) {
    this.#turn = turn;
    this.#apart = [...options.members];
    this.#onSkipped = options.onSkipped;
  }

  get length(): number {
    return this.#length;
  }

  /** Copies the frame for every member that does not defer its messages. */
  append(frame: FramePlace): void {
    const length = frame.headBytes;
    this.#makeRoom(length);
    if (this.#apart.length > 0) this.#rejoin();
    if (this.#skipped.length > 0) this.#onSkipped?.(this.#skipped);
    if (this.#joined === 0) return;
    this.messages++;
    copyFrame(frame, this.#buffer, this.#length);
    this.#length += length;
    assert(this.#length <= this.#buffer.length, 'a batch has room for its frames');
  }

  /** The bytes [from, to); all callers with this range get one object. */
  view(from: number, to: number): Buffer {
    const cached = this.#view;
    if (cached && cached.from === from && cached.to === to && cached.buffer === this.#buffer) return cached.bytes;
    assert(from <= to && to <= this.#length, 'a view lies within what was written');
    const bytes = this.#buffer.subarray(from, to);
    this.#view = { from, to, buffer: this.#buffer, bytes };
    return bytes;
  }

  /** Called by a member that closes its segment: own bytes follow, or it is flushed or closed. */
  left(outbox: Member): void {
    this.#apart.push(outbox); // no longer joined
    this.#joined--;
    assert(this.#joined >= 0, 'who leaves a batch had joined it');
  }

  #rejoin(): void {
    const apart = this.#apart;
    this.#apart = [];
    for (const outbox of apart) {
      if (outbox.closed) continue; // gone for good
      if (outbox.isDeferring) this.#skipped.push(outbox);
      else {
        this.#joined++;
        outbox.joinShared(this, this.#length);
      }
    }
  }

  #makeRoom(length: number): void {
    // All outboxes were flushed at the end of the last turn, so none is joined yet. Those that were passed over are
    // asked again.
    if (this.#joined === 0 && this.#skipped.length > 0) {
      for (const outbox of this.#skipped) this.#apart.push(outbox);
      this.#skipped = [];
    }
    if (this.#buffer.length - this.#length >= length) return;
    if (this.#joined === 0) {
      this.#buffer = Buffer.allocUnsafeSlow(Math.max(FIRST_BYTES, length, Math.min(BYTES_MAX, this.#buffer.length)));
      this.#length = 0;
      return;
    }
    if (this.#length + length > BYTES_MAX) {
      this.#turn.flushAll(); // everybody joined has been scheduled, and leaves
      this.#makeRoom(length);
      return;
    }
    const larger = Buffer.allocUnsafeSlow(Math.max(this.#buffer.length * 2, this.#length + length));
    this.#buffer.copy(larger, 0, 0, this.#length);
    this.#buffer = larger; // positions stay valid; views given before keep the smaller buffer
  }
}
