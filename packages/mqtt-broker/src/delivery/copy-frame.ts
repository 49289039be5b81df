// Copies the frame of a small message to where it is gathered.
//
// Buffer.copy() of a part makes a view of that part first, which takes twice as long as to copy it. Four bytes at a
// time through a DataView take a third; but a DataView is dear to make, so one is kept of the buffer read last and of
// the one written last: frames lie side by side, and go side by side.

import { assert } from '@robustmq/stdx/assert';
import type { FramePlace } from '../protocol/publish-frame.js';

/** A frame of more bytes is copied faster by Node. */
const WORDS_BYTES_MAX = 256;

class LastBuffer {
  #buffer: Buffer | undefined;
  #words: DataView | undefined;

  /** Undefined for another buffer than the last one: most buffers that are used once are not used again. */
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

/** The caller has made room for it at `at`. */
export function copyFrame({ source, start, headBytes }: FramePlace, target: Buffer, at: number): void {
  assert(at + headBytes <= target.length, 'there is room for a frame where it is gathered');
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
