// GET /live: server-sent events, as read by `new EventSource('/api/v1/live?of=overview')`. A browser tab uses one
// stream, and reopens it to request other parts. Each event has a name and JSON data.

import * as z from 'zod';
import { ApiError, topicFilter } from './common-fields.js';
import { ApiEvent } from './events.js';
import { OverviewNow } from './overview.js';
import { Flow, Seen, Topic, TopicMessage, TopicRow } from './topics.js';
import { TraceEntry } from './traces.js';

export const LivePart = z.enum(['overview', 'events', 'topics', 'topic', 'messages', 'flow', 'trace']);

const several = z.union([z.string(), z.array(z.string())]).transform((given) => [given].flat());

export const LiveQuery = z.strictObject({
  of: z
    .string()
    .min(1, 'specify at least one part')
    .transform((words) => words.split(','))
    .describe(
      `A comma-separated list of the parts to stream, such as \`overview,topics\`. Available parts: ${LivePart.options.join(', ')}. A part that is unknown or requires another role causes one \`trouble\` event, and the other parts continue.`,
    ),
  open: several
    .pipe(z.array(z.string()).max(200))
    .default([])
    .describe(
      'For `topics`: the expanded branches, such as `open=garden&open=garden/north`. The first level is always expanded.',
    ),
  matching: z.string().max(1024).optional().describe('For `topics`: same as in `GET /topics`. Replaces `open`.'),
  sort: z
    .enum(['name', 'rate'])
    .default('name')
    .describe('For `topics`: the sort order, which selects the rows of a branch that exceeds the limit.'),
  name: topicFilter
    .optional()
    .describe('For `topic` and `messages`: the topic name. `messages` also accepts a filter with + or #.'),
  filter: topicFilter.default('#').describe('For `flow`: same as in `GET /flow`.'),
  group: z.stringbool().default(false).describe('For `flow`: same as in `GET /flow`.'),
  id: z.string().optional().describe('For `trace`: the id of the trace.'),
});

/** `POST /live/pong`: confirms that the reader of a stream is alive. */
export const LivePong = z.strictObject({ id: z.string().max(64).describe('The value from the `ping` event.') });

/** The data of each event, by event name. */
export const LiveEvents = {
  /** Sent once a second. */
  overview: OverviewNow,
  /** New and updated events; an updated event keeps its id. The first batch has the 50 newest events. */
  events: z.object({ items: z.array(ApiEvent) }),
  /**
   * New or changed rows, sent at most four times a second in batches of up to 250. At first, the rows of the open
   * branches are sent: up to 1,000 per branch and 2,000 in total.
   */
  topics: z.object({
    items: z.array(TopicRow).describe('Each row replaces the row with the same `path`.'),
    gone: z.array(z.string()).describe('The paths of removed rows.'),
    more: z.record(z.string(), z.number()).describe('The number of omitted rows per branch. `""` is the first level.'),
    seen: Seen,
  }),
  /** Sent when the topic changes, at most four times a second. */
  topic: Topic,
  /**
   * The topic's messages, up to 100 per second from each node. The first event confirms that the nodes are listening.
   */
  messages: z.object({
    items: z.array(TopicMessage).describe('Oldest first.'),
    more: z.number().describe('The number of skipped messages.'),
  }),
  /** Sent once a second. */
  flow: Flow,
  /** New entries, at most four times a second. The first event has the existing entries. */
  trace: z.object({ items: z.array(TraceEntry).describe('Oldest first.') }),
  /** A requested part of the stream failed and will be retried, or the request for it was rejected (see `of`). */
  trouble: ApiError,
  /**
   * Sent while the number of open streams is at a limit. Reply with `POST /live/pong`, or the stream is closed after 15
   * s.
   */
  ping: LivePong,
  /** The server has ended the stream, for example after a logout. Do not reopen it before the next login. */
  end: z.object({ say: z.string() }),
};
export type LiveEvents = { readonly [Name in keyof typeof LiveEvents]: z.infer<(typeof LiveEvents)[Name]> };

export const LiveStream = z
  .object(LiveEvents)
  .partial()
  .describe('Each event is named after one of these fields, and its data is that field as JSON.');
