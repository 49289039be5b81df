import type { AppendRecord, Offset } from '@robustmq/storage-adapter';
import { encodeStoredMessage } from './stored-message.js';

/** No log ends here, so an append with this `ifEnd` succeeds only as a duplicate, and never writes. */
export const UNREACHABLE_END = Number.MAX_SAFE_INTEGER as Offset;

/**
 * The record that fences a message shard (shard-appender.ts), and stands in for an erased message (operations/erasure).
 * It is an expired QoS 0 message, so every reader skips it.
 */
export const FENCE_RECORD: AppendRecord = {
  payload: encodeStoredMessage({
    topicName: '$fence',
    payload: Buffer.alloc(0),
    qos: 0,
    retain: false,
    properties: undefined,
    publisherId: '',
    publishedAtMs: 0,
    expiresAtMs: 0,
  }),
};
