// GET /history: past numeric values of a topic, read from the stream that stores it. For topics without a stream, the
// nodes keep one day of history in memory, but only for the most recently requested series.

import * as z from 'zod';
import { atMs } from './common-fields.js';

export const HistoryQuery = z.strictObject({
  topic: z.string().min(1),
  field: z
    .union([z.string(), z.array(z.string())])
    .transform((given) => [given].flat())
    .default([])
    .describe('The path of a numeric field in a JSON payload, such as `field=soil&field=moisture`.'),
  since: z.coerce.number().int().min(0).describe('The start time, in milliseconds since the Unix epoch.'),
});

export const HistoryPoint = z.object({
  atMs: atMs.describe('The publish time of the first message in the interval.'),
  value: z.number().describe('The mean value in the interval.'),
  least: z.number(),
  most: z.number(),
});

export const TopicHistory = z.object({
  points: z
    .array(HistoryPoint)
    .describe('Up to 500 points, oldest first. Each point covers an interval of equal length.'),
  messages: z.number().describe('The number of messages that the points aggregate.'),
  sinceMs: atMs
    .optional()
    .describe(
      'Present if no stream stores the topic. The nodes have recorded the value in memory since this time, when it was first requested.',
    ),
  isSampled: z
    .boolean()
    .optional()
    .describe('Messages were sampled because the rate was too high. Peaks may be missing.'),
  untilMs: atMs.optional().describe('The response reached its message limit and ends at this time.'),
});
