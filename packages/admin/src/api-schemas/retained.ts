// GET /retained, DELETE /retained.

import * as z from 'zod';
import { atMs, missing, next, PAGE, Payload, qos, topicFilter } from './common-fields.js';

const filter = topicFilter.default('#').describe('A topic, or a filter with + or #.');

export const RetainedQuery = z.strictObject({ filter, ...PAGE });

export const RetainedRow = z.object({
  topic: z.string(),
  atMs: atMs.describe('The publish time.'),
  qos,
  publisher: z.string().optional(),
  payload: Payload.describe('Truncated to 1 KiB.'),
});
export type RetainedRow = z.infer<typeof RetainedRow>;

export const RetainedList = z.object({
  items: z.array(RetainedRow).describe('Sorted by topic, level by level.'),
  total: z
    .number()
    .describe(
      'The number of matches, including those beyond `limit`. It may include messages that expired in the last few minutes.',
    ),
  next,
  missing,
});

/** `DELETE /retained`: deletes all matching messages. */
export const RemoveRetainedQuery = z.strictObject({
  filter: filter.unwrap(),
  confirm: z.coerce
    .number()
    .int()
    .min(0)
    .describe('`total` from the list. The messages are removed only if the count still matches.'),
});
