// The nodes start counting messages at the first request for topics, and stop a minute after the last. So the first
// response lists only topics with retained messages. Other topics appear with their next message.

import * as z from 'zod';
import { ClientState } from './clients.js';
import { listOf, nodeId, Payload, qos, Result, timestamp, unreachableNodes } from './common-fields.js';

const messagesPerSecond = z.number();

export const TopicSummary = z.object({
  topic: z.string().describe('The full name, such as `garden/north/temperature`.'),
  subtreeMessagesPerSecond: messagesPerSecond.describe('The rate of this topic and its subtopics.'),
  estimatedSubtreeTopicCount: z
    .number()
    .describe('Includes this topic if it has messages. With several nodes, it is an estimate above 64.'),
  hasSubtopics: z.boolean(),
  hasRetainedMessage: z.boolean(),
  lastMessageIsNoLongerRetained: z
    .boolean()
    .optional()
    .describe(
      'True if the last message was published to be retained, but has been deleted, has expired or was refused.',
    ),
  lastPayload: Payload.optional().describe('Truncated to 1 KiB. Requires the role read.'),
  lastPublishedAt: timestamp.optional().describe('Absent if the message was retained before counting started.'),
});
export type TopicSummary = z.infer<typeof TopicSummary>;

export const TopicSampling = z.object({
  publishedPerSecond: z.number().describe('All messages that clients publish.'),
  sampleRatio: z.number().describe('The share of messages that are counted: 1 is all, 0.125 is one in eight.'),
  untrackedTopicCount: z
    .number()
    .describe('Topics beyond the tracking limit. Their messages are counted in their parent.'),
});
export type TopicSampling = z.infer<typeof TopicSampling>;

export const TopicList = listOf(TopicSummary).extend({ sampling: TopicSampling, unreachableNodes });
export type TopicList = z.infer<typeof TopicList>;

export const Message = z.object({
  topic: z.string(),
  payload: Payload,
  qos,
  retain: z.boolean(),
  publisherClientId: z.string().optional().describe('Absent if it is not known.'),
  publishedAt: timestamp,
  properties: z.record(z.string(), z.string()).optional().describe('MQTT 5 properties and user properties, by name.'),
});
export type Message = z.infer<typeof Message>;

export const Topic = z.object({
  topic: z.string(),
  messagesPerSecond,
  lastMessage: Message.optional().describe(
    'The latest message since counting started. Payloads are truncated to 1 MiB.',
  ),
  retainedMessage: Message.optional(),
  unreachableNodes,
});
export type Topic = z.infer<typeof Topic>;

export const LiveMessages = z.object({
  items: z
    .array(Message)
    .describe('Oldest first; up to 100 per second from each node. Payloads are truncated to 1 MiB.'),
  nextCursor: z.string().describe('Pass it as `cursor` to get the messages that follow.'),
  skippedMessageCount: z.number(),
  unreachableNodes,
});

export const TopicHistory = z.object({
  points: z
    .array(z.object({ time: timestamp, mean: z.number(), min: z.number(), max: z.number() }))
    .describe('Up to 500 intervals of equal length, oldest first. `time` is that of the first message in each.'),
  messageCount: z.number(),
  recordedSince: timestamp
    .optional()
    .describe('Present if no stream stores the topic. The nodes have recorded the value in memory since this time.'),
  sampled: z.boolean().describe('The rate was too high to record every message, so peaks may be missing.'),
  truncatedAt: timestamp.optional().describe('The response reached its message limit and ends at this time.'),
  unreachableNodes: unreachableNodes.optional(),
});
export type TopicHistory = z.infer<typeof TopicHistory>;

const others = z
  .object({ clientCount: z.number(), messagesPerSecond })
  .describe('The clients beyond the eight busiest.');
const edges = z
  .array(z.object({ clientId: z.string().nullable(), topic: z.string(), messagesPerSecond }))
  .describe('`clientId` is null for the clients beyond the eight busiest.');

export const MessageFlow = z.object({
  topicFilter: z.string(),
  publishers: z.array(
    z.object({
      clientId: z.string(),
      messagesPerSecond,
      username: z.string().optional(),
      clientCount: z.number().optional().describe('For a group: the clients with the prefix in `clientId`.'),
    }),
  ),
  otherPublishers: others,
  topics: z
    .array(z.object({ topic: z.string(), messagesPerSecond }))
    .describe('The busiest first levels for `#`, and otherwise the filter.'),
  subscribers: z.array(
    z.object({
      clientId: z.string(),
      shareGroup: z
        .object({ queue: z.string().optional(), memberCount: z.number() })
        .optional()
        .describe('Only with `groupSubscribers`: set for a queue or share group, whose subscription is in `clientId`.'),
      messagesPerSecond,
      deliveryState: ClientState,
      queuedMessages: z.number().describe('An upper bound, unless `queuedMessagesIsExact` is true.'),
      queuedMessagesIsExact: z.boolean().optional(),
      droppedWhileOffline: z.boolean().describe('The client is offline, and these messages are not queued for it.'),
    }),
  ),
  otherSubscribers: others,
  publishEdges: edges,
  deliveryEdges: edges,
  streamEdges: z
    .array(z.object({ topic: z.string(), stream: z.string(), messagesPerSecond }))
    .optional()
    .describe('The streams that store these topics, if any do.'),
  unreachableNodes,
});
export type MessageFlow = z.infer<typeof MessageFlow>;

export const PublishResult = Result.extend({
  dueAt: timestamp.optional().describe('When a `$delayed/` message is published. It has no subscribers until then.'),
  isRetained: z
    .boolean()
    .optional()
    .describe('For a payload with `retain` and no delay. False if a limit kept a QoS 0 message from being retained.'),
  delivered: z.number().describe('The number of subscribers to which the message was sent.'),
  queued: z.number(),
  dropped: z.number(),
  notInspected: z
    .number()
    .optional()
    .describe(
      'The subscriptions that are in no other count, because a node has over 10,000. They are served as usual.',
    ),
  subscribers: z
    .array(
      z.object({
        clientId: z.string().optional(),
        sharedSubscription: z.string().optional().describe('Replaces `clientId` if one of a group gets the message.'),
        nodeId,
        outcome: z.enum(['delivered', 'queued', 'dropped']),
        details: z.string().optional().describe('Why the message is not delivered immediately.'),
      }),
    )
    .describe('Up to 100, starting with those that do not receive the message.'),
  unreachableNodes,
});
export type PublishResult = z.infer<typeof PublishResult>;
