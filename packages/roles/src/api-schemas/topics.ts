// GET /topics, GET /topic, GET /flow, and the events `topics`, `topic`, `messages` and `flow` of the live stream.
//
// The nodes start counting at the first such request, and stop a minute after the last. So the first response has only
// retained messages, and other topics appear with their next message.

import * as z from 'zod';
import { ClientState } from './clients.js';
import { atMs, missing, next, PAGE, Payload, qos, topicFilter } from './fields.js';

export const TopicsQuery = z.strictObject({
  under: z
    .string()
    .optional()
    .describe('The branch whose next level is asked for, such as `garden/north`. Without it: the first level.'),
  matching: z
    .string()
    .max(1024)
    .optional()
    .describe('Words, or a filter with + or #: whole topics that match, in one list, and not the levels of a branch.'),
  sort: z.enum(['name', 'rate']).default('name'),
  ...PAGE,
});
export type TopicsQuery = z.input<typeof TopicsQuery>;

/** A node of the topic tree: a topic, a branch, or both. */
export const TopicRow = z.object({
  path: z.string().describe('The whole name, such as `garden/north/temperature`.'),
  rate: z.number().describe('Messages a second, of all topics at and below this name.'),
  topics: z
    .number()
    .describe(
      'How many topics there are at and below this name. A topic that several nodes know counts once; above 64 topics the number is an estimate then.',
    ),
  isBranch: z.boolean().describe('There are topics below this name.'),
  value: Payload.optional().describe(
    'The last message of this very topic, 1 KiB at most. Not there for the role view, nor for a mere branch.',
  ),
  atMs: atMs.optional().describe('When that message was published. Not there when it was retained from before.'),
  isRetained: z.boolean().describe('The broker keeps a message of this very topic for who subscribes later.'),
});
export type TopicRow = z.infer<typeof TopicRow>;

/** How much of the published traffic the nodes sample. */
export const Seen = z.object({
  rate: z.number().describe('Messages a second that clients publish.'),
  oneOf: z.number().describe('1: each message is looked at. 8: one of eight.'),
  uncounted: z
    .number()
    .describe('Topics beyond the bound of the nodes: they are not listed, and their messages count for their branch.'),
});
export type Seen = z.infer<typeof Seen>;

export const Topics = z.object({ items: z.array(TopicRow), next, seen: Seen, missing });
export type Topics = z.infer<typeof Topics>;

export const TopicQuery = z.strictObject({ name: z.string().describe('The whole name of a topic, without + and #.') });
export type TopicQuery = z.input<typeof TopicQuery>;

export const TopicMessage = z.object({
  atMs: atMs.describe('When it was published.'),
  topic: z.string().optional().describe('In the live stream, for `name` with + or #.'),
  publisher: z.string().optional().describe('The client id of who published it. Not there when nobody knows it.'),
  qos,
  isRetained: z.boolean().describe('It was published with the wish to be retained.'),
  payload: Payload.describe('1 MiB at most.'),
  properties: z.record(z.string(), z.string()).optional().describe('Properties of MQTT 5, as text.'),
});
export type TopicMessage = z.infer<typeof TopicMessage>;

/** Requires the read role. A topic without messages since counting started has neither `last` nor `retained`. */
export const Topic = z.object({
  name: z.string(),
  rate: z.number().describe('Messages a second.'),
  last: TopicMessage.optional().describe('The newest message since the nodes count.'),
  retained: TopicMessage.optional().describe('What the broker keeps for who subscribes later.'),
  missing,
});
export type Topic = z.infer<typeof Topic>;

export const FlowQuery = z.strictObject({
  filter: topicFilter.default('#').describe('`#`: the whole cluster. `garden/#`: a branch. `garden/valve`: a topic.'),
  group: z.stringbool().default(false).describe('Merges many small publishers by the prefix of their client ids.'),
});
export type FlowQuery = z.input<typeof FlowQuery>;

/**
 * The flow diagram: publishers on the left, topics in the middle, receivers on the right. For `#` the topics are the
 * busiest first levels. Otherwise the only topic is the requested branch or topic.
 */
export const Flow = z.object({
  filter: z.string(),
  publishers: z.array(
    z.object({
      client: z.string(),
      rate: z.number().describe('Messages a second that it publishes here.'),
      count: z
        .number()
        .optional()
        .describe('With `group`: the number of clients with the prefix in `client`, such as `site07…`.'),
    }),
  ),
  morePublishers: z.object({ count: z.number(), rate: z.number() }).describe('Those beyond the eight busiest.'),
  topics: z.array(z.object({ path: z.string(), rate: z.number() })),
  receivers: z.array(
    z.object({
      client: z.string(),
      rate: z.number().describe('Messages a second that are for it.'),
      state: ClientState,
      say: z.string().optional().describe('The state in words where it is not `now`: "away, 812 wait", "loses 3/s".'),
      waiting: z.number().optional(),
      isDiscarded: z.boolean().optional().describe('It is offline, and these messages are not queued for it.'),
    }),
  ),
  moreReceivers: z.object({ count: z.number(), rate: z.number() }),
  published: z
    .array(z.object({ client: z.string().nullable(), path: z.string(), rate: z.number() }))
    .describe('The lines on the left. `client` is null for the publishers that `morePublishers` counts.'),
  received: z
    .array(z.object({ path: z.string(), client: z.string().nullable(), rate: z.number() }))
    .describe('The lines on the right. `client` is null for the receivers that `moreReceivers` counts.'),
  missing,
});
export type Flow = z.infer<typeof Flow>;
