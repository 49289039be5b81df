// GET /topics, GET /topic, GET /flow, and the events `topics`, `topic`, `messages` and `flow` of the live stream.
//
// The nodes start counting messages at the first such request, and stop a minute after the last request. So the first
// response lists only topics with retained messages. Other topics appear with their next message.

import * as z from 'zod';
import { ClientState } from './clients.js';
import { atMs, missing, next, PAGE, Payload, qos, topicFilter } from './common-fields.js';

export const TopicsQuery = z.strictObject({
  under: z
    .string()
    .optional()
    .describe('The branch whose children are listed, such as `garden/north`. If omitted, the first level is listed.'),
  matching: z
    .string()
    .max(1024)
    .optional()
    .describe(
      'Search words, or a filter with + or #. Returns a flat list of matching topics instead of the children of a branch.',
    ),
  sort: z.enum(['name', 'rate']).default('name'),
  ...PAGE,
});

/** A node of the topic tree: a topic, a branch, or both. */
export const TopicRow = z.object({
  path: z.string().describe('The full topic name, such as `garden/north/temperature`.'),
  rate: z.number().describe('Messages per second on this topic and all its subtopics.'),
  topics: z
    .number()
    .describe(
      'The number of topics in this subtree, deduplicated across nodes. With several nodes, it is an estimate above 64 topics.',
    ),
  isBranch: z.boolean().describe('The topic has subtopics.'),
  value: Payload.optional().describe(
    'The last message on this exact topic, truncated to 1 KiB. Absent for the role view, and for a branch without messages.',
  ),
  atMs: atMs
    .optional()
    .describe('The publish time of that message. Absent if it was retained before sampling started.'),
  isRetained: z.boolean().describe('This exact topic has a retained message.'),
});
export type TopicRow = z.infer<typeof TopicRow>;

/** How much of the published traffic the nodes sample. */
export const Seen = z.object({
  rate: z.number().describe('Messages published by clients per second.'),
  oneOf: z.number().describe('The sampling interval: 1 counts every message, 8 counts one in eight.'),
  uncounted: z
    .number()
    .describe(
      'The number of topics beyond the tracking limit. They are not listed, and their messages are counted in their branch.',
    ),
});
export type Seen = z.infer<typeof Seen>;

export const Topics = z.object({ items: z.array(TopicRow), next, seen: Seen, missing });

export const TopicQuery = z.strictObject({ name: z.string().describe('A full topic name, without + and #.') });

export const TopicMessage = z.object({
  atMs: atMs.describe('The publish time.'),
  topic: z.string().optional().describe('The topic name. Present in the event stream if `name` contains + or #.'),
  publisher: z.string().optional().describe('The client id of the publisher, if known.'),
  qos,
  isRetained: z.boolean().describe('The retain flag of the message.'),
  payload: Payload.describe('Truncated to 1 MiB.'),
  properties: z.record(z.string(), z.string()).optional().describe('The MQTT 5 properties, as text.'),
});
export type TopicMessage = z.infer<typeof TopicMessage>;

/**
 * Requires the read role. If the topic has had no message since counting started, `last` and `retained` may both be
 * absent.
 */
export const Topic = z.object({
  name: z.string(),
  rate: z.number().describe('Messages per second.'),
  last: TopicMessage.optional().describe('The latest message since sampling started.'),
  retained: TopicMessage.optional().describe('The retained message.'),
  missing,
});
export type Topic = z.infer<typeof Topic>;

export const FlowQuery = z.strictObject({
  filter: topicFilter.default('#').describe('`#`: the whole cluster. `garden/#`: a branch. `garden/valve`: a topic.'),
  group: z.stringbool().default(false).describe('Merges many small publishers by the prefix of their client ids.'),
});

/**
 * The flow diagram: publishers on the left, topics in the middle, receivers on the right. For `#`, the middle column
 * has the busiest top-level branches. Otherwise it has only the requested branch or topic.
 */
export const Flow = z.object({
  filter: z.string(),
  publishers: z.array(
    z.object({
      client: z.string(),
      rate: z.number().describe('Messages per second that the client publishes to these topics.'),
      count: z
        .number()
        .optional()
        .describe('With `group`: the number of clients with the prefix in `client`, such as `site07…`.'),
    }),
  ),
  morePublishers: z
    .object({ count: z.number(), rate: z.number() })
    .describe('The number of entries beyond the eight busiest.'),
  topics: z.array(z.object({ path: z.string(), rate: z.number() })),
  receivers: z.array(
    z.object({
      client: z.string(),
      rate: z.number().describe('Messages per second that are routed to the client.'),
      state: ClientState,
      say: z
        .string()
        .optional()
        .describe('A description of the state, unless it is `now`: "offline, 812 queued", "drops 3/s".'),
      waiting: z.number().optional(),
      isDiscarded: z.boolean().optional().describe('The client is offline, and these messages are not queued for it.'),
    }),
  ),
  moreReceivers: z.object({ count: z.number(), rate: z.number() }),
  published: z
    .array(z.object({ client: z.string().nullable(), path: z.string(), rate: z.number() }))
    .describe('The edges from publishers to topics. `client` is null for the publishers that `morePublishers` counts.'),
  received: z
    .array(z.object({ path: z.string(), client: z.string().nullable(), rate: z.number() }))
    .describe('The edges from topics to receivers. `client` is null for the receivers that `moreReceivers` counts.'),
  missing,
});
export type Flow = z.infer<typeof Flow>;
