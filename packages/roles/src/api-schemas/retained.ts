// GET /retained, DELETE /retained.

import * as z from 'zod';
import { atMs, missing, next, PAGE, Payload, qos, topicFilter } from './fields.js';

const filter = topicFilter.default('#').describe('A topic, or a filter with + or #.');

export const RetainedQuery = z.strictObject({ filter, ...PAGE });
export type RetainedQuery = z.input<typeof RetainedQuery>;

export const RetainedRow = z.object({
  topic: z.string(),
  atMs: atMs.describe('When it was published.'),
  qos,
  publisher: z.string().optional(),
  payload: Payload.describe('1 KiB at most.'),
});
export type RetainedRow = z.infer<typeof RetainedRow>;

export const RetainedList = z.object({
  items: z.array(RetainedRow).describe('Sorted by topic, level by level.'),
  total: z
    .number()
    .describe(
      'All that match, also those behind `limit`. Messages whose lifetime ended in the last minutes may be among them.',
    ),
  next,
  missing,
});
export type RetainedList = z.infer<typeof RetainedList>;

/** `DELETE /retained`: deletes all matching messages. */
export const RemoveRetainedQuery = z.strictObject({
  filter: filter.unwrap(),
  confirm: z.coerce.number().int().min(0).describe('`total` of the list that was shown: only then they are removed.'),
});
export type RemoveRetainedQuery = z.input<typeof RemoveRetainedQuery>;
