// GET /events/stream: server-sent events, as read by `new EventSource('/api/v2/events/stream?include=overview')`. A
// browser tab uses one stream, and reopens it to request other parts. Each event has a name and JSON data.

import * as z from 'zod';
import { ProblemDetails, topicFilter } from './common-fields.js';
import { BrokerEvent } from './events.js';
import { Overview } from './overview.js';
import { LiveMessages, MessageFlow, Topic, TopicSampling, TopicSummary } from './topics.js';
import { TraceEntry } from './traces.js';

export const StreamPart = z.enum(['overview', 'events', 'topics', 'topic', 'messages', 'flow', 'trace']);
export type StreamPart = z.infer<typeof StreamPart>;

export const StreamQuery = z.strictObject({
  include: z
    .array(z.string())
    .min(1)
    .describe(
      `The parts to stream: ${StreamPart.options.join(', ')}. A part that is unknown or requires another role causes one \`failure\` event, and the others continue.`,
    ),
  expand: z.array(z.string()).max(200).default([]).describe('For `topics`: the topics whose subtopics are sent.'),
  search: z.string().max(1024).optional().describe('For `topics`: as in `GET /topics`. Replaces `expand`.'),
  after: z
    .string()
    .max(65_535)
    .optional()
    .describe('For `search`, sorted by topic: the `continuesAfter` of the previous page.'),
  sortBy: z.enum(['topic', 'messagesPerSecond']).default('topic').describe('For `topics`: selects the first 1,000.'),
  topic: topicFilter.optional().describe('For `topic` and `messages`. `messages` also accepts a filter.'),
  topicFilter: topicFilter.default('#').describe('For `flow`.'),
  groupPublishers: z.boolean().default(false).describe('For `flow`.'),
  groupSubscribers: z.boolean().optional().describe('For `flow`.'),
  traceId: z.string().optional().describe('For `trace`.'),
});
export type StreamQuery = z.input<typeof StreamQuery>;

export const StreamPing = z.strictObject({ streamId: z.string().max(64).describe('The value from the `ping` event.') });

export const StreamEvents = z
  .object({
    overview: Overview.describe('Sent once a second.'),
    events: z
      .object({ items: z.array(BrokerEvent) })
      .describe('New and updated events; an updated event keeps its id. The first batch has the 50 newest.'),
    topics: z
      .object({
        items: z.array(TopicSummary).describe('Each replaces the item with the same `topic`.'),
        removedTopics: z.array(z.string()),
        omittedSubtopicCounts: z.record(z.string(), z.number()).describe('By parent topic. `""` is the first level.'),
        continuesAfter: z.string().optional().describe('The last topic of this page of a search, if there are more.'),
        sampling: TopicSampling,
      })
      .describe('Changes to the topic tree, in batches of up to 250. The tree has at most 2,000 items.'),
    topic: Topic.describe('Sent when the topic changes, at most four times a second.'),
    messages: LiveMessages.pick({ items: true, skippedMessageCount: true }).describe(
      'The first event confirms that the nodes are listening.',
    ),
    flow: MessageFlow.describe('Sent once a second.'),
    trace: z.object({ items: z.array(TraceEntry) }).describe('The first event has the existing entries.'),
    failure: ProblemDetails.describe('A part failed and will be retried, or it was refused.'),
    ping: StreamPing.describe(
      'Sent while the number of streams is at its limit. Reply with `POST /events/stream/pong` within 15 seconds.',
    ),
    end: z.object({ message: z.string() }).describe('The login has ended. Do not reopen the stream before the next.'),
  })
  .partial()
  .describe('Each event is named after one of these fields, and its data is that field as JSON.');
export type StreamEvents = {
  [Name in keyof typeof StreamEvents.shape]: NonNullable<z.infer<typeof StreamEvents>[Name]>;
};
