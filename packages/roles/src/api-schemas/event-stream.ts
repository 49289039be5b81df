// GET /live: server-sent events, as read by `new EventSource('/api/v1/live?of=overview')`. A browser tab uses one
// stream, and reopens it to request other parts. Each event has a name and JSON data.

import * as z from 'zod';
import { ApiEvent } from './events.js';
import { ApiError, topicFilter } from './fields.js';
import { OverviewNow } from './overview.js';
import { Flow, Seen, Topic, TopicMessage, TopicRow } from './topics.js';
import { TraceEntry } from './traces.js';

export const LivePart = z.enum(['overview', 'events', 'topics', 'topic', 'messages', 'flow', 'trace']);
export type LivePart = z.infer<typeof LivePart>;

const several = z.union([z.string(), z.array(z.string())]).transform((given) => [given].flat());

export const LiveQuery = z.strictObject({
  of: z
    .string()
    .min(1, 'name a part')
    .transform((words) => words.split(','))
    .describe(
      `What to send, with commas between: \`overview,topics\`. There are ${LivePart.options.join(', ')}. For a part that this server does not know, or that needs another role, \`trouble\` comes once, and the others go on.`,
    ),
  open: several
    .pipe(z.array(z.string()).max(200))
    .default([])
    .describe('For `topics`: each open branch, as `open=garden&open=garden/north`. The first level is always open.'),
  matching: z.string().max(1024).optional().describe('For `topics`: as for `GET /topics`, in place of `open`.'),
  sort: z.enum(['name', 'rate']).default('name').describe('For `topics`: which are sent where a branch has too many.'),
  name: topicFilter
    .optional()
    .describe('For `topic` and `messages`: the topic. `messages` also takes a filter with + or #.'),
  filter: topicFilter.default('#').describe('For `flow`: as for `GET /flow`.'),
  group: z.stringbool().default(false).describe('For `flow`: as for `GET /flow`.'),
  id: z.string().optional().describe('For `trace`: the id of the trace.'),
});
export type LiveQuery = z.input<typeof LiveQuery>;

/** `POST /live/pong`: confirms that the reader of a stream is alive. */
export const LivePong = z.strictObject({ id: z.string().max(64).describe('As in the event `ping`.') });

/** The data of each event, by event name. */
export const LiveEvents = {
  /** Sent once a second. */
  overview: OverviewNow,
  /** New and updated events; an updated event keeps its id. The first batch has the 50 newest events. */
  events: z.object({ items: z.array(ApiEvent) }),
  /**
   * New or changed rows, at most four times a second and 250 at a time. The initial rows are those of the open
   * branches, up to 1,000 per branch and 2,000 in total.
   */
  topics: z.object({
    items: z.array(TopicRow).describe('Each takes the place of the row with this `path`.'),
    gone: z.array(z.string()).describe('Paths of rows that are there no more.'),
    more: z
      .record(z.string(), z.number())
      .describe('By branch, how many rows it has beyond those sent. `""`: the first level.'),
    seen: Seen,
  }),
  /** Sent when the topic changes, at most four times a second. */
  topic: Topic,
  /** The topic's messages, up to 100 per second and node. The first event confirms that the nodes are listening. */
  messages: z.object({
    items: z.array(TopicMessage).describe('The oldest first.'),
    more: z.number().describe('Messages that came between these and were not sent.'),
  }),
  /** Sent once a second. */
  flow: Flow,
  /** New entries, at most four times a second. The first event has the existing entries. */
  trace: z.object({ items: z.array(TraceEntry).describe('The oldest first.') }),
  /** A part failed and will be retried, or was rejected (see `of`). */
  trouble: ApiError,
  /** Sent while a stream limit is reached. Reply with `POST /live/pong`, or the stream is closed after 15 s. */
  ping: LivePong,
  /** The server has ended the stream, for example after a logout. Do not reopen it before the next login. */
  end: z.object({ say: z.string() }),
};
export type LiveEvents = { readonly [Name in keyof typeof LiveEvents]: z.infer<(typeof LiveEvents)[Name]> };

export const LiveStream = z
  .object(LiveEvents)
  .partial()
  .describe('Each event has the name of one of these fields, and JSON of that field as its data.');
