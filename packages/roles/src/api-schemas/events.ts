// GET /events, and the event `events` of the live stream.

import * as z from 'zod';
import { atMs, missing, next, PAGE, topicFilter } from './fields.js';

export const EventKind = z.enum(['connected', 'left', 'closed', 'taken over', 'refused', 'dropped', 'limit']);
export type EventKind = z.infer<typeof EventKind>;

export const ApiEvent = z.object({
  id: z.string().describe('Differs between all events of all nodes. An event that grows keeps its id.'),
  atMs: atMs.describe('When it happened first.'),
  lastMs: atMs.describe('When it happened last: events of one client, topic and reason within ten seconds are one.'),
  count: z.number().describe('How often it happened between the two.'),
  kind: EventKind,
  node: z.number().describe('The id of the node where it happened.'),
  client: z.string().optional(),
  user: z.string().optional(),
  address: z.string().optional(),
  topic: z.string().optional().describe('A topic, or the filter of a subscription.'),
  reason: z.string().optional().describe('For programs, such as `queue full`: for a drop the label in the metrics.'),
  say: z.string().describe('All of it in one sentence.'),
});
export type ApiEvent = z.infer<typeof ApiEvent>;

export const EventsQuery = z.strictObject({
  client: z.string().optional(),
  topic: topicFilter.optional().describe('A topic, or a filter with + or #.'),
  kind: EventKind.optional(),
  ...PAGE,
  after: z.coerce.number().optional().describe('`next` of the answer before: only what happened earlier.'),
});
export type EventsQuery = z.input<typeof EventsQuery>;

export const completeSinceMs = atMs
  .optional()
  .describe('Events before this time may be missing: a node started then, or discarded older events to make room.');

export const Events = z.object({
  items: z.array(ApiEvent).describe('The newest first.'),
  completeSinceMs,
  begins: z
    .array(z.object({ node: z.number(), atMs }))
    .optional()
    .describe('Nodes that started after the oldest of the items: their earlier events are not known.'),
  next,
  missing,
});
export type Events = z.infer<typeof Events>;
