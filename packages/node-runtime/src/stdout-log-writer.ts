// Writes the log to standard output without blocking the event loop. It tolerates a slow or closed reader, and resumes
// after a full or failing disk.

import { write, writeSync } from 'node:fs';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';

const STDOUT_DESCRIPTOR = 1;
/** The buffer limit in characters, enough for about 30,000 lines. Further lines are dropped, counted and reported. */
const BUFFERED_MAX = 8 * 1024 * 1024;
/** The retry delay when the reader is behind. */
const RETRY_MS = 50;
/** The retry delay after a disk error. */
const DISK_RETRY_MS = 1_000;
/** A write that takes this long is reported. */
const STALL_MS = 5_000;
/** The timeout for flushing the last lines at exit. */
const FLUSH_MS_MAX = 1_000;

const BUSY_CODES: readonly unknown[] = ['EAGAIN', 'EBUSY'];
const DISK_CODES: readonly unknown[] = ['ENOSPC', 'EDQUOT', 'EFBIG', 'EIO'];
const NEWLINE = 0x0a;

export interface LogDestination {
  readonly isTerminal: boolean;
  /** Why lines are not being written. @internal */
  readonly problem?: string | undefined;
  write(text: string): void;
  flush(): void;
}

interface StdoutLogWriterDeps {
  readonly clock?: Clock;
  readonly write?: (bytes: Buffer, done: (error: Error | null, written: number) => void) => void;
}

interface Chunk {
  readonly bytes: Buffer;
  /** The number of log lines in `bytes`, plus the number that its notice reports as dropped. */
  readonly lines: number;
  /** The length of the notice about dropped lines with which `bytes` starts. 0 if there is none. */
  readonly noticeBytes: number;
}

export class StdoutLogWriter implements LogDestination {
  readonly isTerminal = process.stdout.isTTY === true;
  readonly #clock: Clock;
  readonly #write: NonNullable<StdoutLogWriterDeps['write']>;
  #state: 'idle' | 'writing' | 'closed' = 'idle';
  #buffer: string[] = [];
  #bufferedCharacters = 0;
  #droppedLines = 0;
  #lastProgressAtMs = 0;
  /** The last disk error, until a chunk has been written completely. */
  #diskError: string | undefined;
  /** Whether the output written so far ends in an incomplete line. */
  #endsWithinLine = false;

  constructor(deps: StdoutLogWriterDeps = {}) {
    this.#clock = deps.clock ?? systemClock;
    this.#write = deps.write ?? ((bytes, done) => write(STDOUT_DESCRIPTOR, bytes, done));
  }

  get problem(): string | undefined {
    if (this.#state !== 'writing') return undefined;
    if (this.#diskError !== undefined) return this.#diskError;
    const waitedMs = this.#clock.now() - this.#lastProgressAtMs;
    return waitedMs < STALL_MS
      ? undefined
      : `standard output has accepted nothing for ${Math.round(waitedMs / 1000)} s`;
  }

  write(text: string): void {
    if (this.#state === 'closed') return;
    if (this.#bufferedCharacters > BUFFERED_MAX) {
      this.#droppedLines++;
      return;
    }
    this.#buffer.push(text);
    this.#bufferedCharacters += text.length;
    if (this.#state === 'idle') this.#writeNext();
  }

  /** Writes the buffer synchronously. A closed or stalled reader does not prevent the process from exiting. */
  flush(): void {
    const untilMs = this.#clock.now() + FLUSH_MS_MAX;
    for (let rest = this.#takeBuffered().bytes; rest.length > 0 && this.#state !== 'closed'; ) {
      try {
        rest = rest.subarray(writeSync(STDOUT_DESCRIPTOR, rest));
      } catch (error) {
        if (!BUSY_CODES.includes(codeOf(error)) || this.#clock.now() > untilMs) this.#state = 'closed';
        else sleepSync(RETRY_MS);
      }
    }
  }

  #takeBuffered(): Chunk {
    const notice = this.#droppedLines === 0 ? '' : this.#describeDropped();
    const bytes = Buffer.from(notice + this.#buffer.join(''));
    const lines = this.#droppedLines + this.#buffer.length;
    this.#buffer = [];
    this.#bufferedCharacters = 0;
    this.#droppedLines = 0;
    return { bytes, lines, noticeBytes: Buffer.byteLength(notice) };
  }

  #describeDropped(): string {
    const msg = `${this.#droppedLines} log lines were dropped: ${this.#diskError ?? 'the reader is too slow'}`;
    const time = new Date(this.#clock.wallTime()).toISOString();
    const start = this.#diskError !== undefined && this.#endsWithinLine ? '\n' : '';
    return `${start}${JSON.stringify({ level: 'warn', time, msg })}\n`;
  }

  #writeNext(): void {
    const chunk = this.#takeBuffered();
    this.#lastProgressAtMs = this.#clock.now();
    if (chunk.bytes.length > 0) this.#writeFrom(chunk, 0);
    else this.#state = 'idle';
  }

  #writeFrom(chunk: Chunk, start: number): void {
    this.#state = 'writing';
    this.#write(chunk.bytes.subarray(start), (error, written) => {
      if (this.#state === 'closed') return;
      if (!error) this.#onWritten(chunk, start + written);
      else if (BUSY_CODES.includes(codeOf(error))) this.#clock.setTimer(RETRY_MS, () => this.#writeFrom(chunk, start));
      else if (DISK_CODES.includes(codeOf(error)) && !this.isTerminal) this.#onDiskError(error, chunk, start);
      else this.#state = 'closed'; // a closed pipe or terminal must not stop the server
    });
  }

  #onWritten(chunk: Chunk, end: number): void {
    this.#lastProgressAtMs = this.#clock.now();
    if (end > 0) this.#endsWithinLine = chunk.bytes[end - 1] !== NEWLINE;
    if (end < chunk.bytes.length) this.#writeFrom(chunk, end);
    else {
      this.#diskError = undefined;
      this.#writeNext();
    }
  }

  #onDiskError(error: Error, { bytes, lines, noticeBytes }: Chunk, start: number): void {
    this.#diskError = errorMessage(error);
    // The rest of the chunk is dropped. If its notice was not written either, the lines reported there count again.
    const isNoticeLost = start < noticeBytes;
    this.#droppedLines += isNoticeLost ? lines : countNewlines(bytes, start);
    this.#clock.setTimer(DISK_RETRY_MS, () => {
      if (this.#state !== 'closed') this.#writeNext();
    });
  }
}

/** Blocks the thread, by waiting for a value that never changes. */
function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** Decodes as latin1, in which each byte is one character, so that `start` may lie inside a UTF-8 sequence. */
const countNewlines = (bytes: Buffer, start: number): number => bytes.toString('latin1', start).split('\n').length - 1;

const codeOf = (error: unknown): unknown => (error instanceof Error && 'code' in error ? error.code : undefined);
