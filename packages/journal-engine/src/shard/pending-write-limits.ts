import { assert } from '@robustmq/stdx/assert';
import { StorageError } from '@robustmq/storage-adapter';

export interface WriteBudgetOptions {
  readonly inflightBytesMax: number;
  readonly unwrittenBytesMax: number;
}

/** Limits the memory that one disk's pending writes use. Beyond a limit, appends are rejected rather than queued. */
export class WriteBudget {
  readonly #options: WriteBudgetOptions;
  #inflightBytes = 0;
  #loggedBytes = 0;
  #unwrittenBytes = 0;

  constructor(options: WriteBudgetOptions) {
    this.#options = options;
  }

  /** Bytes accepted but not yet committed or rejected. */
  get inflightBytes(): number {
    return this.#inflightBytes;
  }

  /** Bytes durable in the WAL but not yet in their segment files. */
  get unwrittenBytes(): number {
    return this.#unwrittenBytes;
  }

  /** Returns the error with which an append of this size is currently rejected, if any. */
  refusal(bytes: number): StorageError | undefined {
    const { inflightBytesMax, unwrittenBytesMax } = this.#options;
    // A batch that other replicas have committed no longer counts as in flight, although this disk may not have written
    // it yet.
    const waiting = Math.max(this.#inflightBytes, this.#loggedBytes);
    // An append larger than the whole budget is accepted if nothing else is in flight.
    if (waiting > 0 && waiting + bytes > inflightBytesMax)
      return overloaded(`${waiting} bytes are waiting for the WAL; the maximum is ${inflightBytesMax}`);
    if (this.#unwrittenBytes > 0 && this.#unwrittenBytes + bytes > unwrittenBytesMax)
      return overloaded(
        `${this.#unwrittenBytes} bytes are waiting for their segment files; the maximum is ${unwrittenBytesMax}`,
      );
    return undefined;
  }

  reserve(bytes: number): void {
    assert(bytes >= 0, 'the reserved size is not negative');
    this.#inflightBytes += bytes;
  }

  release(bytes: number): void {
    this.#inflightBytes -= bytes;
    assert(this.#inflightBytes >= 0, 'the in-flight byte count is not negative');
  }

  /** Counts a batch that was submitted to the WAL. */
  addLogged(bytes: number): void {
    assert(bytes > 0, 'a batch is not empty');
    this.#loggedBytes += bytes;
  }

  /** Releases a batch that the WAL has stored or rejected. */
  noteSettled(bytes: number): void {
    this.#loggedBytes -= bytes;
    assert(this.#loggedBytes >= 0, 'the logged byte count is not negative');
  }

  addUnwritten(bytes: number): void {
    assert(bytes > 0, 'a durable batch is not empty');
    this.#unwrittenBytes += bytes;
  }

  noteWritten(bytes: number): void {
    this.#unwrittenBytes -= bytes;
    assert(this.#unwrittenBytes >= 0, 'the unwritten byte count is not negative');
  }
}

const overloaded = (what: string) => new StorageError('OVERLOADED', `${what}; retry later`);
