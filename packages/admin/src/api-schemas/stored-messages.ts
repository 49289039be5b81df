// Streams, and the messages in streams and in the queues of sessions.

import * as z from 'zod';
import { listOf, nodeId, sessionNodeId, timestamp, unreachableNodes } from './common-fields.js';
import { Message } from './topics.js';

const StoredMessage = Message.extend({ expiresAt: timestamp.optional() });
export type StoredMessage = z.infer<typeof StoredMessage>;

const PARTIAL = 'A page is bounded in size and scan time, so it may be short or empty and still have a `nextCursor`.';

export const QueuedMessage = StoredMessage.extend({
  state: z.enum(['inflight', 'queued']).describe('`inflight`: sent to the client, but not acknowledged.'),
});
export type QueuedMessage = z.infer<typeof QueuedMessage>;

export const QueuedMessageList = listOf(QueuedMessage)
  .extend({ sessionNodeId, warnings: z.array(z.string()).describe('What is not listed.') })
  .describe(`In delivery order, with the QoS of the delivery. Plug-ins are not applied. ${PARTIAL}`);

export const Stream = z.object({
  name: z.string(),
  topicFilter: z.string(),
  state: z.enum(['active', 'removed']).describe('A removed or renamed stream is listed until its messages expire.'),
  activeSince: timestamp.optional(),
  storageType: z.string().describe('`strict`, `relaxed`, `memory`, or the name of a storage backend.'),
  retentionSeconds: z.number().optional().describe('Absent if unlimited.'),
  retentionBytes: z.number().optional().describe('Absent if unlimited.'),
  messageCount: z.number(),
  sizeBytes: z.number().optional().describe('The size of one replica, without overhead. Absent while it is measured.'),
  sizeIsEstimated: z.boolean().describe('Whether the size is extrapolated from a sample.'),
  firstOffset: z.number().describe('The offset of the oldest message.'),
  nextOffset: z.number().describe('The offset of the next message. Offsets have a gap after a restore.'),
  oldestMessageAt: timestamp.optional(),
});
export type Stream = z.infer<typeof Stream>;

export const PendingStreamChange = z.object({
  nodeId,
  changes: z.array(z.string()).describe('Such as `add logs`. Empty if only the configuration of other nodes differs.'),
  message: z.string().describe('What the change waits for.'),
});
export type PendingStreamChange = z.infer<typeof PendingStreamChange>;

export const StreamList = listOf(Stream).extend({
  pendingConfigChanges: z
    .array(PendingStreamChange)
    .describe('Changes to the configured streams that are not in effect yet.'),
  unreachableNodes,
});
export type StreamList = z.infer<typeof StreamList>;

export const StreamMessage = StoredMessage.extend({
  offset: z.number(),
  resent: z.boolean().optional().describe('True for a dead letter that its bridge has resent.'),
});
export type StreamMessage = z.infer<typeof StreamMessage>;

export const StreamMessageList = listOf(StreamMessage)
  .extend({ warnings: z.array(z.string()) })
  .describe(`Includes expired messages, which a replay skips. ${PARTIAL}`);
export type StreamMessageList = z.infer<typeof StreamMessageList>;
