import { assert } from '@robustmq/stdx/assert';
import type { EncodedRecord } from './record-codec.js';

/** Receives record changes in order. */
export interface RecordSink {
  put(recordKey: string, record: Buffer): void;
  delete(recordKey: string): void;
}

/** The number of records and the sum of their checksums. */
export interface Digest {
  readonly records: number;
  readonly sum: number;
}

/** The no-op sink for an in-memory state. */
export const noSink: RecordSink = { put: () => {}, delete: () => {} };

/** 2^48 keeps the sums exact in a double. The sum wraps only after at least 2^16 records. */
const SUM_MODULUS = 2 ** 48;

/**
 * Forwards record changes to a sink, and maintains the digest: the sum of all record checksums. The digest costs one
 * addition per change, is equal on identical replicas, and detects lost records. Each record is put once, and deleted
 * with the same checksum.
 */
export class RecordWriter {
  readonly #sink: RecordSink;
  #records = 0;
  #sum = 0;

  constructor(sink: RecordSink) {
    this.#sink = sink;
  }

  get digest(): Digest {
    return { records: this.#records, sum: this.#sum };
  }

  put(recordKey: string, record: EncodedRecord): void {
    this.count(record.crc);
    this.#sink.put(recordKey, record.bytes);
  }

  delete(recordKey: string, crc: number): void {
    assert(this.#records > 0, 'a record is deleted after it was put');
    this.#records--;
    this.#sum = (this.#sum - crc + SUM_MODULUS) % SUM_MODULUS;
    this.#sink.delete(recordKey);
  }

  /** Adds an existing record to the digest during loading. */
  count(crc: number): void {
    this.#records++;
    this.#sum = (this.#sum + crc) % SUM_MODULUS;
  }
}
