import { at } from '@robustmq/stdx/at';
import { firstWhere } from '@robustmq/stdx/binary-search';
import type { StoredRecord } from '@robustmq/storage-adapter';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { mayMatchRecord } from './stored-message.js';

export interface ReadMessage {
  readonly offset: number;
  readonly message: OutgoingMessage;
}

/** Returns undefined for a corrupt record and for a fence record. */
type Decode = (record: StoredRecord) => ReadMessage | undefined;

/** The records of one read. Each is decoded once, when the first of the page's readers needs it. */
export class PageRecords {
  readonly #records: readonly StoredRecord[];
  readonly #decode: Decode;
  readonly #decoded: (ReadMessage | 'skipped' | undefined)[];

  constructor(records: readonly StoredRecord[], decode: Decode) {
    this.#records = records;
    this.#decode = decode;
    this.#decoded = new Array(records.length);
  }

  hasLargerThan(bytes: number): boolean {
    return this.#records.some(({ payload }) => payload.length > bytes);
  }

  messageAt(offset: number): OutgoingMessage | undefined {
    return this.between(offset, offset + 1).next().value?.message;
  }

  /** Yields the messages between two offsets. With `filters`, it leaves out most of those that match none. */
  *between(from: number, to: number, filters?: readonly string[]): Generator<ReadMessage, undefined> {
    const end = this.#indexOf(to);
    for (let index = this.#indexOf(from); index < end; index++) {
      if (filters !== undefined) index = this.#nextMatch(index, end, filters);
      if (index === end) return;
      const decoded = this.#decoded[index] ?? this.#decode(at(this.#records, index)) ?? 'skipped';
      this.#decoded[index] = decoded;
      if (decoded !== 'skipped') yield decoded;
    }
  }

  #indexOf(offset: number): number {
    return firstWhere(0, this.#records.length, (index) => at(this.#records, index).offset >= offset);
  }

  #nextMatch(first: number, end: number, filters: readonly string[]): number {
    let index = first;
    while (index < end && !mayMatchRecord(filters, at(this.#records, index).payload)) index++;
    return index;
  }
}

export const NO_RECORDS = new PageRecords([], () => undefined);

export interface MessagePage {
  /** May begin before the offset that was requested, because readers share it. */
  readonly records: PageRecords;
  /** The next offset to read. */
  readonly next: number;
  /** Set if retention has deleted the records before `next`. */
  readonly isDeleted?: true;
}

export interface MessageRange {
  readonly from: number;
  readonly maxRecords: number;
  readonly maxBytes?: number | undefined;
  /** The consumer to report if retention has deleted unread messages. */
  readonly consumer: string;
}
