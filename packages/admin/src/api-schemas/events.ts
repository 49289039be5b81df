// GET /events, and the event `events` of the live stream.

import * as z from 'zod';
import { atMs, completeSinceMs, missing, next, PAGE, topicFilter } from './common-fields.js';

/** The kinds that `200089a2` knows. */
export const EarlierEventKind = z.enum(['connected', 'left', 'closed', 'taken over', 'refused', 'dropped', 'limit']);
export const EventKind = z.enum([...EarlierEventKind.options, 'silent', 'rewound']);

export const ApiEvent = z.object({
  id: z.string().describe('Unique in the cluster. It does not change when the event repeats.'),
  atMs: atMs.describe('The time of the first occurrence.'),
  lastMs: atMs.describe(
    'The time of the last occurrence. Events with the same client, topic and reason within ten seconds are merged.',
  ),
  count: z.number().describe('The number of occurrences.'),
  kind: EventKind,
  node: z.number().describe('The id of the node on which the event occurred.'),
  client: z.string().optional(),
  user: z.string().optional(),
  address: z.string().optional(),
  topic: z.string().optional().describe('A topic, or the filter of a subscription.'),
  reason: z
    .string()
    .optional()
    .describe('A machine-readable reason, such as `queue full`. For a dropped message, it equals the metric label.'),
  say: z.string().describe('A description of the event.'),
});
export type ApiEvent = z.infer<typeof ApiEvent>;

export const EventsQuery = z.strictObject({
  client: z.string().optional(),
  topic: topicFilter.optional().describe('A topic, or a filter with + or #.'),
  kind: EventKind.optional(),
  ...PAGE,
  after: z.coerce.number().optional().describe('`next` from the previous response. Returns only earlier events.'),
});

export const Events = z.object({
  items: z.array(ApiEvent).describe('Newest first.'),
  completeSinceMs,
  begins: z
    .array(z.object({ node: z.number(), atMs }))
    .optional()
    .describe('Nodes that started after the oldest item. Their earlier events are not available.'),
  next,
  missing,
});
export type Events = z.infer<typeof Events>;
