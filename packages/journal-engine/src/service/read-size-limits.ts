import { assert } from '@robustmq/stdx/assert';
import { reportTransfer } from '@robustmq/stdx/bulk-transfer';
import type { Offset, ReadOptions, ReadResult, StoredRecord } from '@robustmq/storage-adapter';
import { recordBytes } from '../batch/batch-encoder.js';
import { encodePage } from '../transport/read-response-codec.js';
import { RPC_LIMITS } from '../transport/rpc-limits.js';

/** Limits a read to the size of one response. */
export function boundedRead(wanted: {
  readonly from: number;
  readonly maxRecords: number;
  readonly maxBytes: number;
}): ReadOptions {
  return {
    from: wanted.from as Offset, // validated by storage
    maxRecords: Math.min(wanted.maxRecords, RPC_LIMITS.pageRecordsMax),
    maxBytes: Math.min(wanted.maxBytes, RPC_LIMITS.pagePayloadBytesMax),
  };
}

export interface Page {
  readonly page: Buffer;
  readonly next: number;
  readonly end: number;
}

export function pageOf(result: ReadResult): Page {
  const { records, next, end } = withinPage(result);
  const page = encodePage(records);
  reportTransfer(page.length);
  return { page, next, end };
}

/**
 * Keeps as many records as fit into a page. Some records may not fit, because the read's size limit counted only
 * payloads, not keys and tags.
 */
export function withinPage({ records, next, end }: ReadResult): ReadResult {
  const fitting = fit(records);
  assert(fitting.length > 0 || records.length === 0, 'a page holds at least one available record');
  return { records: fitting, next: records[fitting.length]?.offset ?? next, end };
}

function fit(records: readonly StoredRecord[]): readonly StoredRecord[] {
  if (recordBytes(records) <= RPC_LIMITS.pageBytesMax) return records;
  let bytes = 0;
  const cutAt = records.findIndex((record, i) => {
    bytes += recordBytes([record]);
    return bytes > RPC_LIMITS.pageBytesMax && i > 0;
  });
  return records.slice(0, cutAt);
}
