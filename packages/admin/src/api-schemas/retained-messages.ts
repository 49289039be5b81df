import * as z from 'zod';
import { listOf, Result, total } from './common-fields.js';
import { Message } from './topics.js';

export const RetainedMessage = Message.omit({ retain: true, properties: true });
export type RetainedMessage = z.infer<typeof RetainedMessage>;

export const RetainedMessageList = listOf(RetainedMessage)
  .extend({ total })
  .describe('Sorted by topic, level by level. Payloads are truncated to 1 KiB.');
export type RetainedMessageList = z.infer<typeof RetainedMessageList>;

export const DeletedMessages = Result.extend({ deletedCount: z.number() });
