import type { Offset, StoredRecord } from './record.js';

export interface ReadOptions {
  readonly from: Offset;
  /** The maximum number of records to return. */
  readonly maxRecords: number;
  /**
   * The read stops after the record that reaches this payload size, so it returns at least one record if any exists.
   */
  readonly maxBytes: number;
}

export interface ReadResult {
  readonly records: readonly StoredRecord[];
  /** The offset for the next read. It can exceed the last record's offset + 1 after compaction. */
  readonly next: Offset;
  /** The log end at the time of the read. The reader has caught up if `next` equals it. */
  readonly end: Offset;
}

/** Called with the new log end when records become readable. Must not throw or block. */
export type EndListener = (end: Offset) => void;
