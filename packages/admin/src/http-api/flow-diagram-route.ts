// GET /flow: publishers, topics and receivers, for the whole cluster, a branch or a topic.

import { Flow, FlowQuery } from '../api-schemas/index.js';
import type { ClusterQueries } from '../peer-queries/peer-query-fan-out.js';
import { firstLevel } from '../peer-queries/peer-query-handlers.js';
import type { DeliveryOutcome, QueryResult } from '../peer-queries/peer-query-schemas.js';
import { int } from '../peer-queries/status-descriptions.js';
import { type ApiRoute, route } from './routes/legacy-route.js';

const SIDE_MAX = 8;
const GROUPS_MAX = 8;

export const flowRoute = (cluster: ClusterQueries): ApiRoute =>
  route({
    method: 'GET',
    path: '/flow',
    role: 'view',
    about: 'Returns the message flow between clients',
    input: FlowQuery,
    output: Flow,
    answer: (query) => currentFlow(cluster, query),
  });

export async function currentFlow(
  cluster: ClusterQueries,
  { filter, group: isGrouped }: { readonly filter: string; readonly group: boolean },
): Promise<Flow> {
  const by = filter === '#' ? 'first level' : 'filter';
  const publishing = await cluster.query('publishers', { filter, by, isGrouped });
  const groupOf = (path: string) => (by === 'filter' ? filter : firstLevel(path));
  const published = publishing.answers.flatMap((response) => response.published);
  const topics = busiest(
    sums(published, ({ group }) => group),
    GROUPS_MAX,
  ).shown;
  const shown = new Set(topics.map(([path]) => path));
  const request = mergeTopics(publishing.answers)
    .map((topic) => ({ ...topic, group: groupOf(topic.path) }))
    .filter(({ group }) => shown.has(group));
  const receiving = await cluster.query('flow', { topics: request });
  const received = receiving.answers.flatMap(({ receivers }) => receivers);

  const publishers = publishing.answers.flatMap((response) => response.publishers);
  const left = busiest(
    sums(publishers, ({ client }) => client),
    SIDE_MAX,
  );
  const right = busiest(
    sums(received, ({ client }) => client),
    SIDE_MAX,
  );
  const others = publishing.answers.map(({ more }) => more);
  const leftShown = new Set(left.shown.map(([client]) => client));
  const rightShown = new Set(right.shown.map(([client]) => client));
  return {
    filter,
    publishers: left.shown.map(([client, rate]) => ({ client, rate: round(rate), ...fleetOf(client, publishers) })),
    morePublishers: {
      count: [...publishers.filter(({ client }) => !leftShown.has(client)), ...others].reduce(
        (sum, { count = 1 }) => sum + count,
        0,
      ),
      rate: round(others.reduce((sum, { rate }) => sum + rate, left.more.rate)),
    },
    topics: topics.map(([path, rate]) => ({ path, rate: round(rate) })),
    receivers: right.shown.map(([client, rate]) => ({
      client,
      rate: round(rate),
      ...deliveryStateOf(received.filter((one) => one.client === client)),
    })),
    moreReceivers: {
      count: receiving.answers.reduce((sum, { more }) => sum + more, right.more.count),
      rate: round(right.more.rate),
    },
    published: lines(
      published.filter(({ group }) => shown.has(group)),
      ({ client }) => (client !== undefined && leftShown.has(client) ? client : null),
    ).map(({ end, ...line }) => ({ client: end, ...line })),
    received: lines(received, ({ client }) => (rightShown.has(client) ? client : null)).map(({ end, ...line }) => ({
      ...line,
      client: end,
    })),
    missing: [...publishing.missing],
  };
}

/** If the name is a client id prefix, returns how many clients in the cluster have that prefix. */
function fleetOf(name: string, publishers: QueryResult<'publishers'>['publishers']): { readonly count?: number } {
  const count = publishers.reduce((sum, one) => sum + (one.client === name ? (one.count ?? 0) : 0), 0);
  return count === 0 ? {} : { count };
}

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
function busiest(rates: ReadonlyMap<string, number>, most: number) {
  const sorted = [...rates].sort(([, one], [, other]) => other - one);
  const rest = sorted.slice(most);
  const rank = (rate: number) => Math.round(2 * Math.log2(rate + 0.01));
  return {
    shown: sorted
      .slice(0, most)
      .sort(([name, rate], [other, otherRate]) => rank(otherRate) - rank(rate) || (name < other ? -1 : 1)),
    more: { count: rest.length, rate: rest.reduce((sum, [, rate]) => sum + rate, 0) },
  };
}

function lines<Item extends { readonly group: string; readonly rate: number }>(
  items: readonly Item[],
  endOf: (item: Item) => string | null,
) {
  const byEnds = new Map<string, { readonly path: string; readonly end: string | null; rate: number }>();
  for (const item of items) {
    const end = endOf(item);
    const key = JSON.stringify([item.group, end]);
    const known = byEnds.get(key);
    if (known === undefined) byEnds.set(key, { path: item.group, end, rate: item.rate });
    else known.rate += item.rate;
  }
  return Array.from(byEnds.values(), (line) => ({ ...line, rate: round(line.rate) }));
}

const DROP_OUTCOMES: ReadonlySet<DeliveryOutcome> = new Set(['queue full', 'slow', 'too large', 'revoked']);

function deliveryStateOf(
  received: readonly { readonly fate: DeliveryOutcome; readonly waiting: number }[],
): Pick<Flow['receivers'][number], 'state' | 'say' | 'waiting' | 'isDiscarded'> {
  const waiting = Math.max(0, ...received.map((one) => one.waiting));
  const outcomes = new Set(received.map(({ fate }) => fate));
  const waits = waiting > 0 ? { waiting } : {};
  if ([...outcomes].some((fate) => DROP_OUTCOMES.has(fate)))
    return { state: 'losing', say: 'dropping messages', ...waits };
  if (outcomes.has('away') || (waiting > 0 && outcomes.has('not kept')))
    return { state: 'away', say: waiting > 0 ? `offline, ${int(waiting)} queued` : 'offline', ...waits };
  if (outcomes.has('not kept')) return { state: 'away', say: 'offline, QoS 0 is dropped', isDiscarded: true };
  if (outcomes.has('behind')) return { state: 'slow', say: `slow, ${int(waiting)} queued`, ...waits };
  return { state: 'now', ...waits };
}

/** Rounds to three significant digits, as shown by the dashboard. */
const round = (rate: number): number => Number(rate.toPrecision(3));
