// Publishers, topics and subscribers, for the whole cluster, a branch or a topic.

import * as z from 'zod';
import { topicFilter, toUnreachableNodes } from '../api-schemas/common-fields.js';
import { type ClientState, MessageFlow } from '../api-schemas/index.js';
import { firstLevel } from '../peer-queries/message-to-json.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import type { DeliveryOutcome, QueryResult } from '../peer-queries/peer-query-schemas.js';
import { defineOperation } from './operation.js';

const SIDE_MAX = 8;
const GROUPS_MAX = 8;

export const getMessageFlow = defineOperation({
  summary: 'Returns the busiest publishers, topics and subscribers, and the rates between them',
  method: 'GET',
  path: '/message-flow',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({
    topicFilter: topicFilter.default('#'),
    groupPublishers: z.boolean().default(false).describe('Merges many small publishers by the prefix of their ids.'),
    groupSubscribers: z
      .boolean()
      .optional()
      .describe('Reports each queue or share group instead of one of its members.'),
  }),
  output: MessageFlow,
  run: (input, { cluster }) =>
    currentFlow(cluster, {
      filter: input.topicFilter,
      isGrouped: input.groupPublishers,
      groupSubscribers: input.groupSubscribers,
    }),
});

interface FlowQuery {
  readonly filter: string;
  readonly isGrouped: boolean;
  readonly groupSubscribers: boolean | undefined;
}

async function currentFlow(
  cluster: PeerQueryFanOut,
  { filter, isGrouped, groupSubscribers }: FlowQuery,
): Promise<MessageFlow> {
  const by = filter === '#' ? 'first level' : 'filter';
  const publishing = await cluster.query('publishers', { filter, by, isGrouped });
  const groupOf = (path: string) => (by === 'filter' ? filter : firstLevel(path));
  const published = publishing.answers.flatMap((response) => response.published);
  const topics = busiest(published, ({ group }) => group, GROUPS_MAX);
  const request = mergeTopics(publishing.answers)
    .map((topic) => ({ ...topic, group: groupOf(topic.path) }))
    .filter(({ group }) => topics.shown.has(group));
  const receiving = await cluster.query('flow', { topics: request, groupSubscribers });
  const received = receiving.answers.flatMap(({ receivers }) => receivers);
  // Each node was asked for the topics of all, so one answer has the whole rate.
  const stored = receiving.answers.find(({ streams }) => streams !== undefined)?.streams ?? [];

  const publishers = publishing.answers.flatMap((response) => response.publishers);
  const left = busiest(publishers, ({ client }) => client, SIDE_MAX);
  const right = busiest(received, ({ client }) => client, SIDE_MAX);
  const others = publishing.answers.map(({ more }) => more);
  const hidden = [...publishers.filter(({ client }) => !left.shown.has(client)), ...others];
  const shownPublished = published.filter(({ group }) => topics.shown.has(group));
  return {
    topicFilter: filter,
    publishers: Array.from(left.shown, ([clientId, rate]) => ({
      clientId,
      messagesPerSecond: roundedRate(rate),
      clientCount: groupSize(clientId, publishers),
      username: publishers.find(({ client, user }) => client === clientId && user !== undefined)?.user,
    })),
    otherPublishers: {
      clientCount: hidden.reduce((sum, { count = 1 }) => sum + count, 0),
      messagesPerSecond: roundedRate(others.reduce((sum, { rate }) => sum + rate, left.more.rate)),
    },
    topics: Array.from(topics.shown, ([topic, rate]) => ({ topic, messagesPerSecond: roundedRate(rate) })),
    subscribers: Array.from(right.shown, ([client, rate]) => ({
      clientId: client,
      messagesPerSecond: roundedRate(rate),
      ...deliveryStateOf(received.filter((one) => one.client === client)),
    })),
    otherSubscribers: {
      clientCount: receiving.answers.reduce((sum, { more }) => sum + more, right.more.count),
      messagesPerSecond: roundedRate(right.more.rate),
    },
    publishEdges: edges(shownPublished, left.shown),
    deliveryEdges: edges(received, right.shown),
    ...(stored.length > 0 && {
      streamEdges: stored.map(({ group, stream, rate }) => ({
        topic: group,
        stream,
        messagesPerSecond: roundedRate(rate),
      })),
    }),
    unreachableNodes: toUnreachableNodes([...publishing.missing, ...receiving.missing]),
  };
}

/** If the name is a client id prefix, returns how many clients in the cluster have that prefix. */
const groupSize = (name: string, publishers: QueryResult<'publishers'>['publishers']): number | undefined =>
  publishers.reduce((sum, one) => sum + (one.client === name ? (one.count ?? 0) : 0), 0) || undefined;

/** Sums the rates of topics that are published on several nodes. */
function mergeTopics(responses: readonly QueryResult<'publishers'>[]): QueryResult<'publishers'>['topics'] {
  const byPath = new Map<string, QueryResult<'publishers'>['topics'][number]>();
  for (const topic of responses.flatMap(({ topics }) => topics)) {
    const known = byPath.get(topic.path);
    byPath.set(topic.path, known === undefined ? topic : { ...topic, rate: topic.rate + known.rate });
  }
  return [...byPath.values()];
}

function sums<Item extends { readonly rate: number }, Key>(items: readonly Item[], keyOf: (item: Item) => Key) {
  const rates = new Map<Key, number>();
  for (const item of items) rates.set(keyOf(item), (rates.get(keyOf(item)) ?? 0) + item.rate);
  return rates;
}

/** Sorts nearly equal rates by name, so that the diagram stays stable when it is redrawn every second. */
function busiest<Item extends { readonly rate: number }>(items: Item[], keyOf: (item: Item) => string, most: number) {
  const sorted = [...sums(items, keyOf)].sort(([, one], [, other]) => other - one);
  const rest = sorted.slice(most);
  const rank = (rate: number) => Math.round(2 * Math.log2(rate + 0.01));
  const shown = sorted.slice(0, most);
  shown.sort(([name, rate], [other, otherRate]) => rank(otherRate) - rank(rate) || (name < other ? -1 : 1));
  return { shown: new Map(shown), more: { count: rest.length, rate: rest.reduce((sum, [, rate]) => sum + rate, 0) } };
}

/** Sums the rates between each client and topic. All clients that are not shown share one edge for each topic. */
function edges(items: QueryResult<'publishers'>['published'], shown: ReadonlyMap<string | undefined, number>) {
  const rates = sums(items, ({ group, client }) => JSON.stringify([shown.has(client) ? client : null, group]));
  return Array.from(rates, ([ends, rate]) => {
    const [clientId, topic]: [string | null, string] = JSON.parse(ends);
    return { clientId, topic, messagesPerSecond: roundedRate(rate) };
  });
}

const DROP_OUTCOMES: ReadonlySet<DeliveryOutcome> = new Set(['queue full', 'slow', 'too large', 'revoked']);

function deliveryStateOf(received: QueryResult<'flow'>['receivers']) {
  const queuedMessages = Math.max(0, ...received.map(({ waiting }) => waiting));
  const outcomes = new Set(received.map(({ fate }) => fate));
  let state: ClientState = outcomes.has('behind') ? 'backlogged' : 'caughtUp';
  if (outcomes.has('away') || outcomes.has('not kept')) state = 'offline';
  if ([...outcomes].some((outcome) => DROP_OUTCOMES.has(outcome))) state = 'droppingMessages';
  return {
    shareGroup: received[0]?.shareGroup,
    deliveryState: state,
    queuedMessages,
    queuedMessagesIsExact: received.every(({ waiting, isWaitingExact = waiting === 0 }) => isWaitingExact),
    droppedWhileOffline: state === 'offline' && !outcomes.has('away') && queuedMessages === 0,
  };
}

/** Rounds to three significant digits, as shown by the dashboard, so that jitter does not count as a change. */
export const roundedRate = (rate: number): number => Number(rate.toPrecision(3));
