import * as z from 'zod';
import { listOf, Payload, qos, Result, timestamp, total } from './common-fields.js';

export const RetainedMessage = z.object({
  topic: z.string(),
  payload: Payload,
  qos,
  publisherClientId: z.string().optional().describe('Absent if it is not known.'),
  publishedAt: timestamp,
});
export type RetainedMessage = z.infer<typeof RetainedMessage>;

export const RetainedMessageList = listOf(RetainedMessage)
  .extend({ total })
  .describe('Sorted by topic, level by level. Payloads are truncated to 1 KiB.');
export type RetainedMessageList = z.infer<typeof RetainedMessageList>;

export const DeletedMessages = Result.extend({ deletedCount: z.number() });
export type DeletedMessages = z.infer<typeof DeletedMessages>;
