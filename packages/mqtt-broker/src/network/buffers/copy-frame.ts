// Copies a small PUBLISH frame into a write buffer.
//
// Buffer.copy() first creates a view of the source range, which costs twice as much as the copy. Copying four bytes at
// a time through a DataView takes a third of the time. A DataView is expensive to create, so the views of the last
// source and the last target are cached. Consecutive frames usually share both buffers.

import { assert } from '@robustmq/stdx/assert';
import type { FrameLocation } from '../../protocol/publish-frame.js';

/** Above this size Buffer.copy() is faster. */
const WORDS_BYTES_MAX = 256;

class LastBuffer {
  #buffer: Buffer | undefined;
  #words: DataView | undefined;

  /** Returns a view only if the buffer is the same as in the previous call, because most buffers are used only once. */
  wordsOf(buffer: Buffer): DataView | undefined {
    if (this.#buffer !== buffer) {
      this.#buffer = buffer;
      this.#words = undefined;
      return undefined;
    }
    this.#words ??= new DataView(buffer.buffer, buffer.byteOffset, buffer.length);
    return this.#words;
  }
}

const lastRead = new LastBuffer();
const lastWritten = new LastBuffer();

/** Copies the frame to `target` at `at`. The caller must have reserved the space. */
export function copyFrame({ source, start, headBytes }: FrameLocation, target: Buffer, at: number): void {
  assert(at + headBytes <= target.length, 'the frame must fit in the target');
  const from = headBytes > WORDS_BYTES_MAX ? undefined : lastRead.wordsOf(source);
  const to = from === undefined ? undefined : lastWritten.wordsOf(target);
  if (from === undefined || to === undefined) {
    source.copy(target, at, start, start + headBytes);
    return;
  }
  const wholeWords = headBytes & ~3;
  for (let i = 0; i < wholeWords; i += 4) to.setInt32(at + i, from.getInt32(start + i, true), true);
  for (let i = wholeWords; i < headBytes; i++) to.setUint8(at + i, from.getUint8(start + i));
}
