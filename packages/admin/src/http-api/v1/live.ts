import * as z from 'zod';
import { type LiveEvents, LivePong, LiveQuery, LiveStream } from '../../api-schemas/index.js';
import type { StreamEvents } from '../../api-schemas/v2/index.js';
import { TOPIC_ORDERS } from '../../operations/peer-names.js';
import type { EventFormat, EventStreams } from '../event-stream.js';
import { defineRoute } from '../route.js';
import { toV1Error } from './errors.js';
import { toV1Event } from './events.js';
import { toV1OverviewNow } from './overview.js';
import { toV1Flow, toV1Message, toV1Seen, toV1Topic, toV1TopicRow } from './topics.js';
import { toV1TraceEntry } from './traces.js';

function formatFor(topic: string | undefined): EventFormat {
  const mappers: { [Name in keyof StreamEvents]: (data: StreamEvents[Name]) => LiveEvents[keyof LiveEvents] } = {
    overview: toV1OverviewNow,
    events: ({ items }) => ({ items: items.map(toV1Event) }),
    topics: ({ items, removedTopics, omittedSubtopicCounts, sampling }) => ({
      items: items.map(toV1TopicRow),
      gone: removedTopics,
      more: omittedSubtopicCounts,
      seen: toV1Seen(sampling),
    }),
    topic: toV1Topic,
    messages: ({ items, skippedMessageCount }) => ({
      items: items.map((one) => toV1Message(one, topic)),
      more: skippedMessageCount,
    }),
    flow: toV1Flow,
    trace: ({ items }) => ({ items: items.map(toV1TraceEntry) }),
    failure: toV1Error,
    ping: ({ streamId }) => ({ id: streamId }),
    end: ({ message }) => ({ say: message }),
  };
  return (name, data) => [name === 'failure' ? 'trouble' : name, mappers[name](data)];
}

export const liveRoutes = (streams: EventStreams) => [
  defineRoute({
    method: 'GET',
    path: '/live',
    role: 'view',
    isEventStream: true,
    summary: 'Streams changes as server-sent events',
    input: LiveQuery,
    output: LiveStream,
    handle: ({ of, open, matching, sort, name, filter, group, id }, exchange) => {
      const input = {
        include: of,
        expand: open,
        search: matching,
        sortBy: TOPIC_ORDERS.toV2[sort],
        topic: name,
        topicFilter: filter,
        groupPublishers: group,
        traceId: id,
      };
      return streams.serve(input, exchange, formatFor(name));
    },
  }),
  defineRoute({
    method: 'POST',
    path: '/live/pong',
    role: 'view',
    summary: 'Acknowledges the ping event of an event stream',
    input: LivePong,
    output: z.object({}),
    handle: async ({ id }) => streams.pong(id),
  }),
];
