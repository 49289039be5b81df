import type { StoredRecord } from '../contract/record.js';
import { endOf, type LogObject, payloadBytesOf } from './s3-log-object.js';

/**
 * The size limit for a merged object, unless a single object is larger. It equals the size limit for a group of
 * appends, because objects are read whole.
 */
const MERGED_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Selects the records that survive compaction: each key's latest record, records without a key, and unexpired
 * tombstones.
 */
export class NewestOfKeys {
  readonly #newest = new Map<string, number>();

  see(records: readonly StoredRecord[]): void {
    for (const { key, offset } of records) if (key !== undefined) this.#newest.set(key, offset);
  }

  keeps({ key, offset, payload, timestampMs }: StoredRecord, expiredBeforeMs: number): boolean {
    if (key === undefined) return true;
    if (this.#newest.get(key) !== offset) return false;
    return payload.length > 0 || timestampMs >= expiredBeforeMs;
  }
}

/**
 * Merges adjacent old objects up to the size limit. Their attempt records are dropped, because no retry can still need
 * them.
 */
export class ObjectMerger {
  #gathered: LogObject[] = [];
  #bytes = 0;

  /** Adds an object. If it does not fit, returns the previous objects merged and ready to write. */
  add(object: LogObject): MergedObject | undefined {
    const bytes = payloadBytesOf(object.records);
    const ready = this.#bytes + bytes > MERGED_BYTES_MAX ? this.finish() : undefined;
    this.#gathered.push(object);
    this.#bytes += bytes;
    return ready;
  }

  finish(): MergedObject | undefined {
    const gathered = this.#gathered;
    const [first] = gathered;
    const last = gathered.at(-1);
    if (first === undefined || last === undefined) return undefined;
    this.#gathered = [];
    this.#bytes = 0;
    const merged: LogObject = {
      base: first.base,
      count: endOf(last) - first.base,
      lastTimestampMs: last.lastTimestampMs,
      groups: [],
      records: gathered.flatMap(({ records }) => records),
    };
    return { merged, of: gathered.map(({ base }) => base) };
  }
}

export interface MergedObject {
  readonly merged: LogObject;
  /** The base offsets of the objects that the merged object replaces. The first is also its own base. */
  readonly of: readonly number[];
}
