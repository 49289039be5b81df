import { reportTransfer } from './bulk-transfer.js';
import { MiB } from './byte-size.js';
import type { Clock } from './clock.js';
import { pause } from './pause.js';

const STEP_BYTES = MiB;
/** Most requests of clients then find the process idle. */
const PAUSE_PER_WORK = 3;
/** A step may be slow because it waits, rather than works. */
const PAUSE_MS_MAX = 25;

/** Limits a loop over much data to a quarter of the time, and lets its buffers be collected early. */
export class BulkPacer {
  readonly #clock: Clock;
  #bytes = 0;
  #sinceMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sinceMs = clock.now();
  }

  /** Call it after the bytes have been processed, and wait for the result. */
  after(bytes: number): Promise<void> | undefined {
    this.#bytes += bytes;
    return this.#bytes < STEP_BYTES ? undefined : this.#rest();
  }

  async #rest(): Promise<void> {
    reportTransfer(this.#bytes);
    this.#bytes = 0;
    const pauseMs = Math.min(Math.round(PAUSE_PER_WORK * (this.#clock.now() - this.#sinceMs)), PAUSE_MS_MAX);
    if (pauseMs > 0) await pause(this.#clock, pauseMs);
    this.#sinceMs = this.#clock.now();
  }
}
