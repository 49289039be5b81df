// Lets an HTTP/2 sender read during a long upload. Older releases of Node read nothing during a write, and between two
// writes only if the event loop polls. Without a pause, a sender on a slow link would take its peer for silent.

import type { Clock } from './clock.js';

/** The time spent in writes between two pauses. */
const WRITING_MS_MAX = 250;
const PAUSE_MS = 1;

export class ReadPause {
  readonly #clock: Clock;
  #writingMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Call it when a write has completed. Calls `writeNext` at once, or after a pause if one is due. */
  afterWrite(tookMs: number, writeNext: () => void): void {
    this.#writingMs += tookMs;
    if (this.#writingMs < WRITING_MS_MAX) writeNext();
    else {
      this.#writingMs = 0;
      this.#clock.setTimer(PAUSE_MS, writeNext);
    }
  }
}
