// Writes the log to standard output without blocking the event loop, and tolerates a slow or closed reader.

import { write, writeSync } from 'node:fs';
import { systemClock } from '@robustmq/stdx/clock';

const DESCRIPTOR = 1;
/** The buffer limit in characters, enough for about 30,000 lines. Further lines are dropped, counted and reported. */
const BUFFERED_MAX = 8 * 1024 * 1024;
/** The retry delay when the output is full. */
const RETRY_MS = 50;
/** The timeout for flushing the last lines at exit. */
const FLUSH_MS_MAX = 1_000;

export interface LogDestination {
  readonly isTerminal: boolean;
  write(text: string): void;
  flush(): void;
}

type State = 'idle' | 'writing' | 'closed';

export class StdoutLogWriter implements LogDestination {
  readonly isTerminal = process.stdout.isTTY === true;
  #state: State = 'idle';
  #buffer: string[] = [];
  #bufferedCharacters = 0;
  #dropped = 0;

  write(text: string): void {
    if (this.#state === 'closed') return;
    if (this.#bufferedCharacters > BUFFERED_MAX) {
      this.#dropped++;
      return;
    }
    this.#buffer.push(text);
    this.#bufferedCharacters += text.length;
    if (this.#state === 'idle') this.#writeNext(this.#take());
  }

  /** Writes the buffer synchronously. A closed or stalled reader does not prevent the process from exiting. */
  flush(): void {
    const untilMs = systemClock.now() + FLUSH_MS_MAX;
    for (let rest = this.#take(); rest.length > 0 && this.#state !== 'closed'; ) {
      try {
        rest = rest.subarray(writeSync(DESCRIPTOR, rest));
      } catch (error) {
        if (!isFull(error) || systemClock.now() > untilMs) this.#state = 'closed';
        else Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS);
      }
    }
  }

  #take(): Buffer {
    if (this.#dropped > 0) {
      const msg = `${this.#dropped} log lines were dropped: the reader is too slow`;
      this.#buffer.push(`${JSON.stringify({ level: 'warn', msg })}\n`);
      this.#dropped = 0;
    }
    const text = this.#buffer.join('');
    this.#buffer = [];
    this.#bufferedCharacters = 0;
    return Buffer.from(text);
  }

  #writeNext(bytes: Buffer): void {
    if (bytes.length === 0) {
      this.#state = 'idle';
      return;
    }
    this.#state = 'writing';
    write(DESCRIPTOR, bytes, (error, written) => {
      if (this.#state === 'closed') return;
      if (!error) this.#writeNext(written < bytes.length ? bytes.subarray(written) : this.#take());
      else if (isFull(error)) systemClock.setTimer(RETRY_MS, () => this.#writeNext(bytes));
      else this.#state = 'closed'; // a closed pipe or terminal must not stop the server
    });
  }
}

function isFull(error: unknown): boolean {
  return error instanceof Error && 'code' in error && (error.code === 'EAGAIN' || error.code === 'EBUSY');
}
