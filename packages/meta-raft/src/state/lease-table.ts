import { assert } from '@robustmq/stdx/assert';
import type { KeyBytes } from './key-range.js';
import type { RecordWriter } from './record-change-sink.js';
import { encodeLease, type LeaseId, type LeaseRecord, leaseRecordKey } from './record-codec.js';

interface LeaseEntry {
  readonly record: LeaseRecord;
  readonly keys: Set<KeyBytes>;
}

/**
 * The leases and their attached keys. A key is attached exactly when its current version names the lease. This table
 * has no deadlines. The leader tracks them (lease-deadlines.ts) and proposes each expiry, so that all replicas delete
 * the keys at the same index.
 */
export class LeaseTable {
  readonly #recordWriter: RecordWriter;
  readonly #leases = new Map<LeaseId, LeaseEntry>();

  constructor(recordWriter: RecordWriter) {
    this.#recordWriter = recordWriter;
  }

  get size(): number {
    return this.#leases.size;
  }

  get(id: LeaseId): LeaseRecord | undefined {
    return this.#leases.get(id)?.record;
  }

  /** Returns all leases, sorted numerically by id. */
  all(): LeaseRecord[] {
    const records = [...this.#leases.values()].map((entry) => entry.record);
    return records.sort((a, b) => a.id.length - b.id.length || (a.id < b.id ? -1 : 1));
  }

  /** Returns the keys of a lease, sorted, so that every replica deletes them in the same order. */
  keysOf(id: LeaseId): KeyBytes[] {
    return [...(this.#leases.get(id)?.keys ?? [])].sort((a, b) => (a < b ? -1 : 1));
  }

  grant(id: LeaseId, ttlMs: number, grantIndex: number): void {
    assert(!this.#leases.has(id), 'a lease is granted once');
    const draft = { id, ttlMs, grantIndex };
    const encoded = encodeLease(draft);
    this.#recordWriter.put(leaseRecordKey(id), encoded);
    this.#leases.set(id, { record: { ...draft, crc: encoded.crc }, keys: new Set() });
  }

  /** Removes a lease whose keys were already deleted. */
  remove(id: LeaseId): void {
    const entry = this.#leases.get(id);
    assert(entry !== undefined && entry.keys.size === 0, 'a lease is removed after its keys');
    this.#recordWriter.delete(leaseRecordKey(id), entry.record.crc);
    this.#leases.delete(id);
  }

  attach(id: LeaseId, key: KeyBytes): void {
    const entry = this.#leases.get(id);
    assert(entry !== undefined, 'a key is attached to a lease that exists');
    entry.keys.add(key);
  }

  detach(id: LeaseId, key: KeyBytes): void {
    this.#leases.get(id)?.keys.delete(key);
  }

  load(record: LeaseRecord): void {
    this.#recordWriter.count(record.crc);
    this.#leases.set(record.id, { record, keys: new Set() });
  }
}
