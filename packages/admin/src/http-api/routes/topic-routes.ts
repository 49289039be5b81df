// GET /topics, GET /topic, POST /publish.

import type { RunningBroker } from '@robustmq/mqtt-broker';
import { MqttError } from '@robustmq/mqtt-broker';
import {
  Published,
  PublishRequest,
  type Role,
  Topic,
  TopicQuery,
  type TopicRow,
  Topics,
  TopicsQuery,
} from '../../api-schemas/index.js';
import { OperationError } from '../../operations/operation-error.js';
import type { ClusterQueries } from '../../peer-queries/peer-query-fan-out.js';
import type { QueryResult } from '../../peer-queries/peer-query-schemas.js';
import { describePublish, OUTCOMES, plural } from '../../peer-queries/status-descriptions.js';
import { type ApiRoute, route } from './legacy-route.js';

/** The number of receivers listed in a publish response. All receivers are counted. */
const RECEIVERS_MAX = 100;

export interface TopicDeps {
  readonly cluster: ClusterQueries;
  /** Errors: UNAVAILABLE. */
  readonly broker: () => RunningBroker;
}

export function topicRoutes({ cluster, broker }: TopicDeps): ApiRoute[] {
  return [
    route({
      method: 'GET',
      path: '/topics',
      role: 'view',
      about: 'Lists topics with their rates and values',
      input: TopicsQuery,
      output: Topics,
      answer: async ({ under, ...query }, { role }) => {
        const { answers, missing } = await cluster.query('topics', {
          ...query,
          open: [under ?? null],
          isSampled: true,
        });
        const merged = mergeRows(answers.flatMap(({ rows }) => rows));
        const rows = sortRows(merged, query.sort).slice(0, query.limit);
        const isMore = merged.length > rows.length || answers.some(({ more }) => more.length > 0);
        const next = query.sort === 'name' && isMore ? rows.at(-1)?.path : undefined;
        return {
          items: rows.map((row) => rowFor(role, row)),
          ...(next === undefined ? {} : { next }),
          seen: seenOf(answers),
          missing: [...missing],
        };
      },
    }),
    route({
      method: 'GET',
      path: '/topic',
      role: 'read',
      about: 'Returns the last message and the retained message of a topic',
      input: TopicQuery,
      output: Topic,
      answer: async ({ name }) => await topicDetail(cluster, name),
    }),
    publishRoute({ cluster, broker }),
  ];
}

function publishRoute({ cluster, broker }: TopicDeps): ApiRoute {
  return route({
    method: 'POST',
    path: '/publish',
    role: 'operate',
    about: 'Publishes a message and reports its deliveries',
    input: PublishRequest,
    output: Published,
    answer: async ({ topic, text, base64, qos, retain }) => {
      const payload = base64 === undefined ? Buffer.from(text) : Buffer.from(base64, 'base64');
      const here = broker();
      const { answers, missing } = await cluster.query('receivers', {
        topic,
        qos,
        bytes: payload.length,
        publisher: '',
      });
      const deletion = retain && payload.length === 0 ? await deletionOf(cluster, topic) : undefined;
      await here.publish({ topicName: topic, payload, qos, retain }).catch((error: unknown) => {
        if (!(error instanceof MqttError) || error.next !== 'never') throw error;
        throw new OperationError('INVALID_REQUEST', error.message, {
          fields: [{ field: 'topic', message: error.message }],
        });
      });
      const receivers = answers.flatMap(({ node, receivers: found }) =>
        found.map(({ client, group, fate }) => ({
          client: group?.name ?? client,
          node,
          ...(group === undefined ? {} : { reason: `delivered to one of ${plural(group.members, 'client')}` }),
          ...OUTCOMES[fate],
        })),
      );
      const count = (outcome: string) => receivers.filter((one) => one.outcome === outcome).length;
      const more = answers.reduce((sum, response) => sum + response.more, 0);
      const counts = { got: count('got') + more, will: count('will'), not: count('not') };
      const order = { not: 0, will: 1, got: 2 } as const;
      return {
        say: describePublish(counts, { topic, isRetained: retain && payload.length > 0, deletion }),
        ...counts,
        receivers: receivers.sort((a, b) => order[a.outcome] - order[b.outcome]).slice(0, RECEIVERS_MAX),
        missing: [...missing],
      };
    },
  });
}

/** Returns what an empty retained message will do. */
async function deletionOf(cluster: ClusterQueries, topic: string): Promise<'deleted' | 'none'> {
  return (await topicDetail(cluster, topic)).retained === undefined ? 'none' : 'deleted';
}

export async function topicDetail(cluster: ClusterQueries, name: string): Promise<Topic> {
  const { answers, missing } = await cluster.query('topic', { name });
  const last = answers.flatMap((response) => response.last ?? []).sort((a, b) => b.atMs - a.atMs)[0];
  const retained = answers.flatMap((response) => response.retained ?? []).sort((a, b) => b.atMs - a.atMs)[0];
  return {
    name,
    rate: answers.reduce((sum, { rate }) => sum + rate, 0),
    ...(last === undefined ? {} : { last }),
    ...(retained === undefined ? {} : { retained }),
    missing: [...missing],
  };
}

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
 * many nodes the average topic occurs. Earlier versions send no sample, and then the largest count is used.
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

export function sortRows(rows: readonly Row[], by: 'name' | 'rate'): Row[] {
  const byName = (a: Row, b: Row) => (a.path < b.path ? -1 : 1);
  return [...rows].sort(by === 'name' ? byName : (a, b) => b.rate - a.rate || byName(a, b));
}

export function seenOf(responses: readonly QueryResult<'topics'>[]): Topics['seen'] {
  return {
    rate: responses.reduce((sum, { rate }) => sum + rate, 0),
    oneOf: Math.max(1, ...responses.map(({ oneOf }) => oneOf)),
    uncounted: mergeTopicCounts(responses.map((one) => ({ count: one.uncounted, sample: one.uncountedSample }))),
  };
}

/** Omits payloads for the view role. */
export function rowFor(role: Role, { retained: _, sample: _sample, value, ...row }: Row): TopicRow {
  return role === 'view' || value === undefined ? row : { ...row, value };
}
