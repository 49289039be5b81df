// GET /history: past numeric values of a topic, read from the stream that stores it. Without a stream, the nodes keep
// one day of the most recently requested values in memory.

import * as z from 'zod';
import { atMs } from './fields.js';

export const HistoryQuery = z.strictObject({
  topic: z.string().min(1),
  field: z
    .union([z.string(), z.array(z.string())])
    .transform((given) => [given].flat())
    .default([])
    .describe('Of a JSON payload: the names that lead to the number, as `field=soil&field=moisture`.'),
  since: z.coerce.number().int().min(0).describe('From this time on, in milliseconds since 1970.'),
});
export type HistoryQuery = z.input<typeof HistoryQuery>;

export const HistoryPoint = z.object({
  atMs: atMs.describe('When the first of its messages was published.'),
  value: z.number().describe('The mean of its messages.'),
  least: z.number(),
  most: z.number(),
});
export type HistoryPoint = z.infer<typeof HistoryPoint>;

export const TopicHistory = z.object({
  points: z.array(HistoryPoint).describe('500 at most, the oldest first. Each stands for an equal part of the time.'),
  messages: z.number().describe('How many messages they are made of.'),
  sinceMs: atMs
    .optional()
    .describe('No stream keeps the topic: the nodes remember the number since then, because somebody asked for it.'),
  isSampled: z.boolean().optional().describe('Messages came faster than the nodes read them: peaks may be missing.'),
  untilMs: atMs.optional().describe('There are more messages than one answer reads: it ends at this time.'),
});
export type TopicHistory = z.infer<typeof TopicHistory>;
