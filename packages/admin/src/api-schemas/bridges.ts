import * as z from 'zod';
import { listOf, nodeId, unreachableNodes } from './common-fields.js';

const oldestQueuedMessageAgeMs = z.number().describe('The age of the oldest queued message.');

/** Each is optional, because it applies only to some bridges. */
export const BRIDGE_SHORTFALL = {
  deadLetters: z
    .object({
      count: z.number().describe('The outbound dead letters that have not been resent, counted up to 10,000.'),
      hasMore: z.boolean().describe('Whether counting stopped at that limit.'),
      stream: z.string().describe('The stream that stores them, under `$refused/NAME/`.'),
      firstOffset: z.number().optional(),
      lastCode: z
        .string()
        .optional()
        .describe("The target's status or error code for the last one counted, such as `status 400`."),
      lastReason: z
        .string()
        .optional()
        .describe("The target's answer to the last one counted. Only for a caller that may read its payload."),
    })
    .optional()
    .describe('Absent if no stream stores dead letters, or if they could not be counted in time.'),
  waitingQos0Messages: z
    .number()
    .optional()
    .describe('The QoS 0 messages that wait in an MQTT bridge. They are not part of its queue.'),
  droppedQos0MessagesSinceStart: z
    .number()
    .optional()
    .describe(
      'The QoS 0 messages that were dropped because the target was too slow or the connection ended, since the node started.',
    ),
  heldMessages: z
    .number()
    .optional()
    .describe('The messages that are held because the target rejects them all. `reject` makes them dead letters.'),
  busyTopic: z
    .string()
    .optional()
    .describe('The topic whose backlog fills the memory of a webhook bridge, so that other topics wait.'),
  originHint: z
    .string()
    .optional()
    .describe('If messages of other sites have arrived on untrusted topics, the `trust_origin` that would cover them.'),
  duplicateMessagesSinceStart: z
    .number()
    .optional()
    .describe('The messages that PostgreSQL already had under their id, since the node started.'),
  loopedMessagesSinceStart: z
    .number()
    .optional()
    .describe('The messages that were dropped as loops, since the node started.'),
  expiredMessagesSinceStart: z
    .number()
    .optional()
    .describe('The messages that expired in the bridge, or passed its `max_age`, since the node started.'),
  skippedRetainedTopicCount: z
    .number()
    .optional()
    .describe('The retained topics that are not synchronized, because the connection closes when they are sent.'),
  skippedRetainedTopics: z.array(z.string()).optional().describe('Up to 10 of the skipped topics.'),
};

/** A node of 0.15.0 reports neither. */
export const BRIDGE_COUNTS = {
  sentMessagesSinceStart: z
    .number()
    .optional()
    .describe('The messages that the target has acknowledged since the node started.'),
  skippedMessagesSinceStart: z
    .number()
    .optional()
    .describe('The messages that `when`, `changed` or `decode` has left out since the node started. They are no loss.'),
};

export const Bridge = z.object({
  name: z.string().describe('The name in the configuration: `[bridges.NAME]`.'),
  nodeId: nodeId.describe('The node that runs the bridge.'),
  status: z
    .enum(['connecting', 'connected', 'retrying', 'rejectedByTarget'])
    .describe(
      '`retrying`: backing off after a failure. `rejectedByTarget`: the target rejects the bridge or all of its messages.',
    ),
  retryInMs: z.number().optional(),
  lastError: z.string().optional(),
  oldestQueuedMessageAgeMs,
  ...BRIDGE_COUNTS,
  rejectedMessagesSinceStart: z
    .number()
    .describe('The messages that the target, or the bridge for their payload, has refused since the node started.'),
  ...BRIDGE_SHORTFALL,
});
export type Bridge = z.infer<typeof Bridge>;

export const OrphanedBridgeQueue = z.object({
  name: z.string().describe('The former name of the bridge.'),
  nodeId: nodeId.describe('The node that owns the queue.'),
  topicFilters: z.array(z.string()),
  queuedMessages: z.number().describe('An upper bound.'),
  oldestQueuedMessageAgeMs,
  deadLetters: z.number().optional().describe('Dead letters that were not resent, counted up to 10,000.'),
  stillReceivingMessages: z.boolean().describe('Whether new messages are still added.'),
  deliveredByBridge: z.string().optional().describe('The bridge that delivers the queue.'),
  message: z.string().describe('A summary, with the commands that deliver or discard the queue.'),
});
export type OrphanedBridgeQueue = z.infer<typeof OrphanedBridgeQueue>;

export const BridgeList = listOf(Bridge)
  .extend({
    orphanedQueues: z.array(OrphanedBridgeQueue).describe('The queues of renamed or removed bridges.'),
    problems: z
      .array(z.object({ name: z.string(), message: z.string().describe('The cause and the remedy.') }))
      .optional()
      .describe('The bridges that no node runs, or that a node cannot run, if any.'),
    unreachableNodes,
  })
  .describe('Sorted by name.');
export type BridgeList = z.infer<typeof BridgeList>;
