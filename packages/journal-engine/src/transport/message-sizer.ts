// Limits the messages of a stream to what its connection has recently carried in a quarter of a second. The receiver
// can report progress only between messages, and older releases of Node read nothing during a write.

import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { SLICE_BYTES_MAX, UNSLICED_BYTES_MAX } from './sliced-frames.js';

/** A frame up to this size is one message on any link. */
export const UNSLICED_BYTES_MIN = 96 * KiB;
const SLICE_BYTES_MIN = 32 * KiB;
const PERIOD_MS = 500;

export class MessageSizer {
  readonly #clock: Clock;
  #period = 0;
  #currentBytes = 0;
  #previousBytes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns whether a frame of this size should be sent in slices. */
  needsSlices(bytes: number): boolean {
    return bytes > UNSLICED_BYTES_MIN && bytes > Math.min(this.#bytesMax(), UNSLICED_BYTES_MAX);
  }

  readonly sliceBytes = (): number => Math.max(SLICE_BYTES_MIN, Math.min(this.#bytesMax(), SLICE_BYTES_MAX));

  /** Records that the connection has accepted a message. */
  onWritten(bytes: number): void {
    this.#advance();
    this.#currentBytes += bytes;
  }

  #bytesMax(): number {
    this.#advance();
    return Math.floor(Math.max(this.#currentBytes, this.#previousBytes) / 2);
  }

  #advance(): void {
    const period = Math.floor(this.#clock.now() / PERIOD_MS);
    if (period === this.#period) return;
    this.#previousBytes = period === this.#period + 1 ? this.#currentBytes : 0;
    this.#currentBytes = 0;
    this.#period = period;
  }
}
