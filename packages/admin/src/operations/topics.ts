import * as z from 'zod';
import { PAGE, topicFilter, toTimestamp, toUnreachableNodes } from '../api-schemas/common-fields.js';
import {
  LiveMessages,
  type Message,
  type Role,
  Topic,
  TopicList,
  type TopicSampling,
  type TopicSummary,
} from '../api-schemas/index.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import type { Input, QueryResult } from '../peer-queries/peer-query-schemas.js';
import { type Context, defineOperation } from './operation.js';
import { decodeCursor, decodePositions, encodeCursor, encodePositions } from './paging.js';
import { fromPeerPayload } from './payloads.js';
import { TOPIC_ORDERS } from './peer-names.js';

const TopicPage = z.strictObject({
  sortBy: z
    .enum(['topic', 'messagesPerSecond'])
    .default('topic')
    .describe('`messagesPerSecond` returns one page with the busiest topics.'),
  ...PAGE,
});

export const listTopics = defineOperation({
  summary:
    'Lists topics. Counting lasts from the first request, which lists only retained topics, until a minute after the last',
  method: 'GET',
  path: '/topics',
  role: 'view',
  needs: 'cluster',
  input: TopicPage.extend({ search: z.string().max(1024).default('').describe('Words, or a filter with + or #.') }),
  output: TopicList,
  run: ({ search, ...page }, context) => queryTopics({ open: [], matching: search }, page, context),
});

export const listSubtopics = defineOperation({
  summary: 'Lists one level of the topic tree',
  method: 'GET',
  path: '/topic-tree',
  role: 'view',
  needs: 'cluster',
  input: TopicPage.extend({ parent: z.string().optional().describe('By default, the first level is listed.') }),
  output: TopicList,
  run: ({ parent, ...page }, context) => queryTopics({ open: [parent ?? null] }, page, context),
});

export const getTopic = defineOperation({
  summary: 'Returns the last message and the retained message of a topic',
  method: 'GET',
  path: '/topics/{topic}',
  role: 'read',
  needs: 'cluster',
  input: z.strictObject({ topic: z.string().describe('A topic name, without + and #.') }),
  output: Topic,
  run: ({ topic }, { cluster }) => getTopicDetails(cluster, topic),
});

export const listLiveMessages = defineOperation({
  summary: 'Returns the messages published since the previous request. The first request starts listening',
  method: 'GET',
  path: '/live-messages',
  role: 'read',
  needs: 'cluster',
  input: z.strictObject({ topicFilter, cursor: PAGE.cursor }),
  output: LiveMessages,
  run: async ({ topicFilter: name, cursor }, { cluster }) => {
    const positions = decodePositions(cursor);
    const { answers, missing } = await cluster.query('messages', (node) => ({ name, behind: positions.get(node) }));
    for (const { node, number } of answers) positions.set(node, number);
    const messages = answers.flatMap((answer) => answer.messages).sort((one, other) => one.atMs - other.atMs);
    return {
      items: messages.map((message) => toMessage(message, name)),
      nextCursor: encodePositions(positions),
      skippedMessageCount: answers.reduce((sum, { more }) => sum + more, 0),
      unreachableNodes: toUnreachableNodes(missing),
    };
  },
});

export const topicOperations = { listTopics, listSubtopics, getTopic, listLiveMessages };

async function queryTopics(
  selection: Pick<Input<'topics'>, 'open' | 'matching'>,
  { sortBy, limit, cursor }: z.output<typeof TopicPage>,
  { cluster, caller }: Context<'cluster'>,
): Promise<TopicList> {
  const query = {
    ...selection,
    sort: TOPIC_ORDERS.toPeer[sortBy],
    limit,
    after: decodeCursor(cursor),
    isSampled: true,
  };
  const { answers, missing } = await cluster.query('topics', query);
  const byName = (a: Row, b: Row) => (a.path < b.path ? -1 : 1);
  const rows = mergeRows(answers.flatMap((answer) => answer.rows));
  rows.sort(sortBy === 'topic' ? byName : (a, b) => b.rate - a.rate || byName(a, b));
  const hasMore = rows.length > limit || answers.some(({ more }) => more.length > 0);
  const last = sortBy === 'topic' && hasMore ? rows[limit - 1] : undefined;
  return {
    items: rows.slice(0, limit).map((row) => toTopicSummary(row, caller.role)),
    nextCursor: last && encodeCursor(last.path),
    sampling: samplingOf(answers),
    unreachableNodes: toUnreachableNodes(missing),
  };
}

async function getTopicDetails(cluster: PeerQueryFanOut, topic: string): Promise<Topic> {
  const { answers, missing } = await cluster.query('topic', { name: topic });
  const newest = (field: 'last' | 'retained') => {
    const [message] = answers.flatMap((answer) => answer[field] ?? []).sort((a, b) => b.atMs - a.atMs);
    return message && toMessage(message, topic);
  };
  return {
    topic,
    messagesPerSecond: answers.reduce((sum, { rate }) => sum + rate, 0),
    lastMessage: newest('last'),
    retainedMessage: newest('retained'),
    unreachableNodes: toUnreachableNodes(missing),
  };
}

/** A node omits the topic of a message if it equals the one that was requested. */
export const toMessage = (message: QueryResult<'messages'>['messages'][number], requested: string): Message => ({
  topic: message.topic ?? requested,
  payload: fromPeerPayload(message.payload),
  qos: message.qos,
  retain: message.isRetained,
  publisherClientId: message.publisher,
  publishedAt: toTimestamp(message.atMs),
  properties: message.properties,
});

type Row = QueryResult<'topics'>['rows'][number];

/** Merges the rows of several nodes by path, summing the rates and keeping the newest value. */
export function mergeRows(rows: readonly Row[]): Row[] {
  const byPath = new Map<string, Row[]>();
  for (const row of rows) {
    const known = byPath.get(row.path);
    if (known === undefined) byPath.set(row.path, [row]);
    else known.push(row);
  }
  return Array.from(byPath.values(), (same) => {
    const newest = same.reduce((one, other) => ((other.atMs ?? 0) > (one.atMs ?? 0) ? other : one));
    if (same.length === 1) return newest;
    return {
      ...newest,
      rate: same.reduce((sum, { rate }) => sum + rate, 0),
      topics: mergeTopicCounts(same.map(({ topics, sample }) => ({ count: topics, sample }))),
      isBranch: same.some(({ isBranch }) => isBranch),
      isRetained: same.some(({ isRetained }) => isRetained),
    };
  });
}

/**
 * Estimates the number of distinct topics across nodes. Each node sends a sample of topic hashes, which shows on how
 * many nodes the average topic occurs. If the query asks for no samples, the largest count is used.
 */
function mergeTopicCounts(
  nodes: readonly { readonly count: number; readonly sample?: readonly number[] | undefined }[],
) {
  const all = nodes.reduce((sum, { count }) => sum + count, 0);
  const most = Math.max(0, ...nodes.map(({ count }) => count));
  if (nodes.some(({ count, sample }) => count > 0 && !sample?.length)) return most;
  // Find the hash at which each incomplete sample ends. Up to the smallest such hash, every sample has all topics of
  // its node.
  const ends = nodes.map(({ count, sample = [] }) => (sample.length < count ? sample.at(-1) : undefined));
  const end = Math.min(...ends.map((hash) => hash ?? Number.POSITIVE_INFINITY));
  const seen = nodes.flatMap(({ sample = [] }) => sample.filter((hash) => hash <= end));
  return Math.max(most, Math.round((all * new Set(seen).size) / Math.max(1, seen.length)));
}

export function samplingOf(responses: readonly QueryResult<'topics'>[]): TopicSampling {
  return {
    publishedPerSecond: responses.reduce((sum, { rate }) => sum + rate, 0),
    sampleRatio: 1 / Math.max(1, ...responses.map(({ oneOf }) => oneOf)),
    untrackedTopicCount: mergeTopicCounts(
      responses.map((one) => ({ count: one.uncounted, sample: one.uncountedSample })),
    ),
  };
}

export const toTopicSummary = (row: Row, role: Role): TopicSummary => ({
  topic: row.path,
  subtreeMessagesPerSecond: row.rate,
  estimatedSubtreeTopicCount: row.topics,
  hasSubtopics: row.isBranch,
  hasRetainedMessage: row.isRetained,
  ...(row.wasRetained && !row.isRetained && { lastMessageIsNoLongerRetained: true }),
  lastPayload: role === 'view' ? undefined : row.value && fromPeerPayload(row.value),
  lastPublishedAt: toTimestamp(row.atMs),
});
