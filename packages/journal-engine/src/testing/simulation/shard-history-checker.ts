// The client-visible history of one shard. Each response is checked against it immediately. Missing acknowledged
// records are detected at the end by history-anomaly-checker.ts. Compacted shards use compacted-shard-checker.ts
// instead.

import { assert } from '@robustmq/stdx/assert';

/** The fields by which clients identify a record. */
export interface SeenRecord {
  /** Unique across all sends, or empty for a tombstone. */
  readonly value: string;
  readonly key: string | undefined;
}

/** The records that one reader found from `start` to `end`. */
export interface WholeShard {
  readonly found: ReadonlyMap<number, SeenRecord>;
  readonly start: number;
  readonly end: number;
}

export class ShardHistoryChecker {
  readonly name: string;
  /** The value acknowledged or read at each offset, which must never change. */
  protected readonly values = new Map<number, string>();
  readonly #offsets = new Map<string, number>();
  trimmedTo = 0;
  acknowledgedEnd = 0;

  constructor(name: string) {
    this.name = name;
  }

  see(offset: number, value: string): void {
    const known = this.values.get(offset);
    assert(known === undefined || known === value, `${this.name} ${offset} was ${known} and is ${value}`);
    this.values.set(offset, value);
    if (value === '') return;
    const first = this.#offsets.get(value) ?? offset;
    assert(first === offset, `${this.name} has ${value} at ${first} and at ${offset}`);
    this.#offsets.set(value, offset);
  }

  acknowledge(firstOffset: number, records: readonly SeenRecord[]): void {
    for (const [at, { value }] of records.entries()) this.see(firstOffset + at, value);
    this.acknowledgedEnd = Math.max(this.acknowledgedEnd, firstOffset + records.length);
  }

  /** Checks the history against the shard's final content. */
  checkComplete({ found, start, end }: WholeShard): void {
    assert(end >= this.acknowledgedEnd, `${this.name} ends at ${end}, ${this.acknowledgedEnd} was acknowledged`);
    assert(start <= this.trimmedTo, `${this.name} begins at ${start}, it was trimmed to ${this.trimmedTo}`);
    this.checkRecords({ found, start, end });
    for (const [offset, { value }] of found) this.see(offset, value);
  }

  protected checkRecords({ found, start, end }: WholeShard): void {
    for (let offset = start; offset < end; offset++) assert(found.has(offset), `${this.name} has a gap at ${offset}`);
  }
}
