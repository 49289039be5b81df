import type { Offset, StoredRecord } from './record.js';

/** The range of a read. A caller may omit any field; a driver receives all. */
export interface ReadOptions<Position extends number = Offset> {
  /** The first offset to read. Default: the log start. */
  readonly from: Position;
  /** The maximum number of records to return. Default: 1,000. */
  readonly maxRecords: number;
  /**
   * The read stops after the record that reaches this payload size, so it returns at least one record if any exists.
   * Default: 1 MiB.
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

/** Called with the new log end when records become readable. Must not block. An exception is logged. */
export type EndListener = (end: Offset) => void;

/** Identifies what a listener wanted at some time. The application chooses both numbers. */
export interface FeedFilter {
  /** The listener's `filterId()`, from 1. */
  readonly listener: number;
  /** Increases whenever the listener wants more, so that it can detect a page that was filtered by an outdated hint. */
  readonly version: number;
}

/** The records of a shard from `from` to `next`, exclusive. Without a `filter`, it has all of them. */
export interface AppendedPage {
  readonly from: Offset;
  readonly records: readonly StoredRecord[];
  readonly next: Offset;
  /** Set if feed hints omitted records. It has the lowest version of those hints. */
  readonly filter?: FeedFilter | undefined;
  /** The approximate size of the omitted records. Default: 0. */
  readonly omittedBytes?: number | undefined;
}

/**
 * How a listener wants new records. With `batched`, a driver may delay records and log ends by a few milliseconds to
 * send fewer messages.
 */
export type PageDemand = 'immediate' | 'batched' | 'none';

/** The listener of watch(). Its methods must not block. An exception is logged. */
export interface AppendListener {
  readonly onEnd: EndListener;
  /** Receives committed records. Pages may leave gaps or overlap. */
  onPage(page: AppendedPage): void;
  /** Called after each notification. A change takes effect with a delay. */
  demand(): PageDemand;
  /** Returns the number by which feed hints name this listener, or undefined for complete pages. Called like demand(). */
  filterId?(): number | undefined;
}
