import { assert } from '@robustmq/stdx/assert';
import type { AppendRecord, AppendResult, StorageError } from '@robustmq/storage-adapter';
import type { PendingAppend, WaitingAppends } from './pending-batch-types.js';

/**
 * Maximum records in a batch that combines several appends. The header allows more, but a reader decodes a whole batch
 * at once.
 */
const BATCH_RECORDS_MAX = 65_536;

export type TakenAppends = WaitingAppends & { readonly records: number };

/** Appends that have been assigned offsets but are not yet in a batch. */
export class AppendAccumulator {
  #appends: PendingAppend[] = [];
  #bytes = 0;
  #records = 0;

  get bytes(): number {
    return this.#bytes;
  }

  get records(): number {
    return this.#records;
  }

  get isEmpty(): boolean {
    return this.#appends.length === 0;
  }

  hasRoomFor(records: readonly AppendRecord[]): boolean {
    return this.#records + records.length <= BATCH_RECORDS_MAX;
  }

  add(records: readonly AppendRecord[], firstOffset: number, bytes: number): Promise<AppendResult> {
    assert(records.length > 0, 'an append has a record');
    this.#bytes += bytes;
    this.#records += records.length;
    return new Promise((resolve, reject) => {
      this.#appends.push({ records, firstOffset, resolve, reject });
    });
  }

  take(): TakenAppends {
    assert(this.#appends.length > 0 || this.#bytes === 0, 'an empty accumulator has no bytes');
    const taken = { appends: this.#appends, bytes: this.#bytes, records: this.#records };
    this.#appends = [];
    this.#bytes = 0;
    this.#records = 0;
    return taken;
  }

  /** Rejects the appends and returns the budget bytes that they held. */
  reject(error: StorageError): number {
    const { appends, bytes } = this.take();
    for (const { reject } of appends) reject(error);
    return bytes;
  }
}
