// Shares each event-loop iteration among the sockets that are writing large payloads, round-robin. Kernels accept
// megabytes per socket, so one image for a fleet would otherwise delay all other clients by seconds.

import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';

/** Encrypting and sending this much takes a few milliseconds. */
const BYTES_PER_ITERATION = 4 * MiB;

export interface SliceWriter {
  /** Continues writing. */
  drained(): void;
}

export class SliceScheduler {
  readonly #clock: Clock;
  readonly #waiting = new Set<SliceWriter>();
  /** The writer whose turn it is. */
  #current: SliceWriter | undefined;
  #writtenBytes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns whether a slice may be written now. If not, drained() is called at the writer's turn. */
  admits(writer: SliceWriter, bytes: number): boolean {
    if (writer !== this.#current && (this.#waiting.size > 0 || this.#writtenBytes >= BYTES_PER_ITERATION)) {
      this.#waiting.add(writer);
      return false;
    }
    this.#current = undefined;
    if (this.#writtenBytes === 0) this.#clock.setImmediate(() => this.#serve());
    this.#writtenBytes += bytes;
    return true;
  }

  #serve(): void {
    this.#writtenBytes = 0;
    for (const writer of this.#waiting) {
      if (this.#writtenBytes >= BYTES_PER_ITERATION) break;
      this.#waiting.delete(writer);
      this.#current = writer;
      writer.drained();
    }
    this.#current = undefined;
  }
}
