import { assert } from '@robustmq/stdx/assert';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { STORAGE_LIMITS } from '@robustmq/storage-adapter';

/** Limits that both sides of the journal's gRPC service observe. */
export const RPC_LIMITS = {
  /**
   * Maximum message size, equal to the limit of the node's gRPC server. It fits a framed batch with the largest record.
   */
  messageBytesMax: 72 * MiB,
  /** Maximum size of an encoded append. Fits the largest record with its key and tags. */
  appendBytesMax: 68 * MiB,
  /**
   * Maximum payload bytes per page. A large read takes a few round trips but does not block the event loop for long.
   */
  pagePayloadBytesMax: 4 * MiB,
  /** Maximum encoded page size, including keys and tags. */
  pageBytesMax: 70 * MiB,
  /** Maximum records per page, the same as per batch. */
  pageRecordsMax: 65_536,
  /** Maximum in-flight bytes per Append stream: about 60 ms of writes at 127 MB/s. */
  windowBytes: 8 * MiB,
  /** Maximum credit per subscription. */
  tailCreditBytesMax: 16 * MiB,
  /** Payload bytes per page on a Tail stream. */
  tailPageBytes: 256 * KiB,
  /** Maximum subscriptions per stream. */
  subscriptionsMax: 65_536,
} as const;

const { recordBytesMax, keyBytesMax, tagsMax, tagBytesMax } = STORAGE_LIMITS;
const LARGEST_RECORD_BYTES = recordBytesMax + keyBytesMax + tagsMax * (tagBytesMax + 2);
assert(LARGEST_RECORD_BYTES < RPC_LIMITS.appendBytesMax, 'the largest record can be appended, with its key and tags');
assert(LARGEST_RECORD_BYTES < RPC_LIMITS.pageBytesMax, 'the largest record can be read, with its key and tags');
assert(
  Math.max(RPC_LIMITS.appendBytesMax, RPC_LIMITS.pageBytesMax) < RPC_LIMITS.messageBytesMax,
  'the largest append and the largest page fit into a message',
);
