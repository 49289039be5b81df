import * as v1 from '../../api-schemas/index.js';
import { toTimestamp } from '../../api-schemas/v2/common-fields.js';
import type * as v2 from '../../api-schemas/v2/index.js';
import { getMessageFlow } from '../../operations/message-flow.js';
import { CLIENT_STATES, TOPIC_ORDERS } from '../../operations/peer-names.js';
import { publish } from '../../operations/publish.js';
import { getTopicHistory } from '../../operations/topic-history.js';
import { getTopic, listSubtopics, listTopics } from '../../operations/topics.js';
import { describeState } from '../../peer-queries/status-descriptions.js';
import { toCursor, toMissing, toMs, toV1Page, toV1Payload, v1Route } from './adapter.js';

const OUTCOMES = { delivered: 'got', queued: 'will', dropped: 'not' } as const;
/** The last time that RFC 3339 can express. */
const TIME_MS_MAX = Date.parse('9999-12-31T23:59:59Z');

export const toV1TopicRow = (topic: v2.TopicSummary): v1.TopicRow => ({
  path: topic.topic,
  rate: topic.subtreeMessagesPerSecond,
  topics: topic.estimatedSubtreeTopicCount,
  isBranch: topic.hasSubtopics,
  value: topic.lastPayload && toV1Payload(topic.lastPayload),
  atMs: toMs(topic.lastPublishedAt),
  isRetained: topic.hasRetainedMessage,
});

export const toV1Seen = ({ publishedPerSecond, sampleRatio, untrackedTopicCount }: v2.TopicSampling): v1.Seen => ({
  rate: publishedPerSecond,
  oneOf: Math.round(1 / sampleRatio),
  uncounted: untrackedTopicCount,
});

/** The topic is omitted if it is the one that was requested. */
export const toV1Message = (message: v2.Message, requested: string | undefined): v1.TopicMessage => ({
  atMs: Date.parse(message.publishedAt),
  topic: message.topic === requested ? undefined : message.topic,
  publisher: message.publisherClientId,
  qos: message.qos,
  isRetained: message.retain,
  payload: toV1Payload(message.payload),
  properties: message.properties,
});

export const toV1Topic = (topic: v2.Topic): v1.Topic => ({
  name: topic.topic,
  rate: topic.messagesPerSecond,
  last: topic.lastMessage && toV1Message(topic.lastMessage, topic.topic),
  retained: topic.retainedMessage && toV1Message(topic.retainedMessage, topic.topic),
  missing: toMissing(topic.unreachableNodes),
});

export function toV1Flow(flow: v2.MessageFlow): v1.Flow {
  const others = ({ clientCount: count, messagesPerSecond }: v2.MessageFlow['otherPublishers']) => ({
    count,
    rate: messagesPerSecond,
  });
  const edges = (list: v2.MessageFlow['publishEdges']) =>
    list.map(({ clientId, topic, messagesPerSecond }) => ({ client: clientId, path: topic, rate: messagesPerSecond }));
  return {
    filter: flow.topicFilter,
    publishers: flow.publishers.map((one) => ({
      client: one.clientId,
      rate: one.messagesPerSecond,
      count: one.clientCount,
    })),
    morePublishers: others(flow.otherPublishers),
    topics: flow.topics.map(({ topic, messagesPerSecond }) => ({ path: topic, rate: messagesPerSecond })),
    receivers: flow.subscribers.map(
      ({ clientId, messagesPerSecond, deliveryState: state, queuedMessages, droppedWhileOffline }) => ({
        client: clientId,
        rate: messagesPerSecond,
        state: CLIENT_STATES.toPeer[state],
        say: droppedWhileOffline ? 'offline, QoS 0 is dropped' : describeState(state, queuedMessages),
        waiting: queuedMessages || undefined,
        isDiscarded: droppedWhileOffline || undefined,
      }),
    ),
    moreReceivers: others(flow.otherSubscribers),
    published: edges(flow.publishEdges),
    received: edges(flow.deliveryEdges),
    missing: toMissing(flow.unreachableNodes),
  };
}

export const toV1Published = (result: v2.PublishResult): v1.Published => ({
  say: result.message,
  got: result.delivered,
  will: result.queued,
  not: result.dropped,
  receivers: result.subscribers.map(({ clientId = '', sharedSubscription, nodeId, outcome, details: reason }) => ({
    client: sharedSubscription ?? clientId,
    node: nodeId,
    outcome: OUTCOMES[outcome],
    reason,
  })),
  missing: toMissing(result.unreachableNodes),
});

export const topicRoutes = [
  v1Route('GET /topics', listTopics, {
    summary: 'Lists topics with their rates and values',
    input: v1.TopicsQuery,
    output: v1.Topics,
    handle: async ({ under, matching, sort, limit, after }, _, { run }) => {
      const page = { sortBy: TOPIC_ORDERS.toV2[sort], limit, cursor: toCursor(after) };
      const list = await (matching === undefined
        ? run(listSubtopics, { ...page, parent: under })
        : run(listTopics, { ...page, search: matching }));
      return { ...toV1Page(list, toV1TopicRow), seen: toV1Seen(list.sampling) };
    },
  }),
  v1Route('GET /topic', getTopic, {
    input: v1.TopicQuery,
    output: v1.Topic,
    handle: async ({ name }, run) => toV1Topic(await run({ topic: name })),
  }),
  v1Route('POST /publish', publish, {
    input: v1.PublishRequest,
    output: v1.Published,
    handle: async ({ topic, text, base64, qos, retain }, run) => {
      const payloadEncoding = base64 === undefined ? 'utf8' : 'base64';
      return toV1Published(await run({ topic, payload: base64 ?? text, payloadEncoding, qos, retain }));
    },
  }),
  v1Route('GET /history', getTopicHistory, {
    input: v1.HistoryQuery,
    output: v1.TopicHistory,
    handle: async ({ topic, field, since }, run) => {
      const history = await run({ topic, field, since: toTimestamp(Math.min(since, TIME_MS_MAX)) });
      return {
        points: history.points.map(({ time, mean, min, max }) => ({
          atMs: Date.parse(time),
          value: mean,
          least: min,
          most: max,
        })),
        messages: history.messageCount,
        sinceMs: toMs(history.recordedSince),
        isSampled: history.sampled || undefined,
        untilMs: toMs(history.truncatedAt),
      };
    },
  }),
  v1Route('GET /flow', getMessageFlow, {
    input: v1.FlowQuery,
    output: v1.Flow,
    handle: async ({ filter, group }, run) => toV1Flow(await run({ topicFilter: filter, groupPublishers: group })),
  }),
];
