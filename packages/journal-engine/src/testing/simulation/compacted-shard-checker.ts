// The client-visible history of a compacted shard.
//
// Invariant: for each key, a full read returns the latest record acknowledged before the read, or a newer one.

import { assert } from '@robustmq/stdx/assert';
import { type SeenRecord, ShardHistoryChecker, type WholeShard } from './shard-history-checker.js';

export class CompactedShardChecker extends ShardHistoryChecker {
  /** The offset of each key's latest acknowledged record. */
  readonly #newest = new Map<string, number>();
  /** The offset of each key's latest acknowledged tombstone. */
  readonly #deletedAt = new Map<string, number>();
  /** The number of unacknowledged tombstones per key. Such a key may already be deleted. */
  readonly #deleting = new Map<string, number>();

  /** Records that these records are in flight. */
  send(records: readonly SeenRecord[]): void {
    for (const { key, value } of records) if (value === '') this.#countDeleting(key, 1);
  }

  override acknowledge(firstOffset: number, records: readonly SeenRecord[]): void {
    super.acknowledge(firstOffset, records);
    records.forEach(({ key, value }, i) => {
      if (key === undefined) return;
      this.#newest.set(key, Math.max(firstOffset + i, this.#newest.get(key) ?? 0));
      if (value !== '') return;
      this.#deletedAt.set(key, Math.max(firstOffset + i, this.#deletedAt.get(key) ?? 0));
      this.#countDeleting(key, -1);
    });
  }

  /** Returns a check for a full read. Call it before the read starts. */
  expectNow(): (whole: WholeShard) => void {
    const newest = new Map(this.#newest);
    return ({ found, start }) => {
      const last = new Map<string, number>();
      for (const [offset, { key }] of found) if (key !== undefined) last.set(key, Math.max(offset, last.get(key) ?? 0));
      for (const [key, offset] of newest) {
        // Include tombstones acknowledged during the read, because both the key and its tombstone may be gone.
        const isDeleted = (this.#deletedAt.get(key) ?? -1) >= offset || (this.#deleting.get(key) ?? 0) > 0;
        if (offset < Math.max(start, this.trimmedTo) || isDeleted) continue;
        assert((last.get(key) ?? -1) >= offset, `${this.name} lost ${key} of ${offset}, has ${last.get(key)}`);
      }
    };
  }

  protected override checkRecords(whole: WholeShard): void {
    this.expectNow()(whole);
  }

  #countDeleting(key = '', count: number): void {
    this.#deleting.set(key, (this.#deleting.get(key) ?? 0) + count);
  }
}
