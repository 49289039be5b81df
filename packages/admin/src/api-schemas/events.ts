import * as z from 'zod';
import {
  historyCompleteSince,
  listOf,
  nodeId,
  recentlyStartedNodes,
  timestamp,
  unreachableNodes,
} from './common-fields.js';

export const EventType = z.enum([
  'connected',
  'disconnected',
  'disconnectedByBroker',
  'sessionTakenOver',
  'refused',
  'dropped',
  'limitReached',
  'topicSilent',
  'sessionRewound',
]);
export type EventType = z.infer<typeof EventType>;

export const BrokerEvent = z.object({
  id: z.string().describe('Unique in the cluster. It does not change when the event repeats.'),
  type: EventType,
  message: z.string(),
  reason: z
    .string()
    .optional()
    .describe('A stable value, such as `queueFull`, for a dropped message or a limit. It equals the metric label.'),
  details: z
    .string()
    .optional()
    .describe('The cause alone, as text, if the event has no `reason`. `message` includes it.'),
  refusalCause: z
    .string()
    .optional()
    .describe('A stable value for a refused CONNECT, such as `credentials`, `unavailable`, or the name of a limit.'),
  quota: z.string().optional().describe('The quota whose limit was reached.'),
  occurrences: z.number().describe('Events with the same client, topic and reason within ten seconds are merged.'),
  firstOccurredAt: timestamp,
  lastOccurredAt: timestamp,
  nodeId,
  clientId: z.string().optional(),
  username: z.string().optional(),
  remoteAddress: z.string().optional(),
  topic: z.string().optional().describe('A topic, or the filter of a subscription.'),
});
export type BrokerEvent = z.infer<typeof BrokerEvent>;

export const EventList = listOf(BrokerEvent).extend({ historyCompleteSince, recentlyStartedNodes, unreachableNodes });
export type EventList = z.infer<typeof EventList>;
