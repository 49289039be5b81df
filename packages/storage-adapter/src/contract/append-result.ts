import type { Offset } from './record.js';
import type { AppendResult } from './shard-storage.js';

/** Returns the offsets of an append of one or more records, which are consecutive. */
export function appendResult(firstOffset: number, records: number): AppendResult {
  // assigned by the shard
  return { firstOffset: firstOffset as Offset, lastOffset: (firstOffset + records - 1) as Offset };
}
