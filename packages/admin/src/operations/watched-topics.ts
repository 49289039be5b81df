// One broker watches the topics of all nodes. Each operation asks all brokers, because that role moves on a failover.

import { shortText } from '@robustmq/stdx/rate-limited-log';
import * as z from 'zod';
import { PAGE, topicFilter, topicName, toTimestamp, toUnreachableNodes } from '../api-schemas/common-fields.js';
import { SilentTopicList, WatchedTopic, WatchedTopicList } from '../api-schemas/index.js';
import { type PeerQueryFanOut, withoutStandbys } from '../peer-queries/peer-query-fan-out.js';
import type { Input } from '../peer-queries/peer-query-schemas.js';
import { LISTED_TOPICS_MAX, leadingReport } from '../peer-queries/silent-topics.js';
import { describeMissing, plural } from '../peer-queries/status-descriptions.js';
import { checkCount, expectedCount } from './expected-count.js';
import { defineOperation } from './operation.js';
import { noBrokerAnswered, notFound, OperationError, requireItem, unavailable } from './operation-error.js';
import { decodeCursor, firstPage, pageOf } from './paging.js';

const AFTERWARDS =
  'A topic with a configured limit is watched again from its next message, and any other once it is resumed.';

export const listSilentTopics = defineOperation({
  summary: 'Lists silent topics, grouped by client',
  method: 'GET',
  path: '/silent-topics',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject(PAGE),
  output: SilentTopicList,
  run: async (input, { cluster }) => {
    const { answers, missing } = await cluster.query('silent topics', { limit: LISTED_TOPICS_MAX });
    const report = leadingReport(answers);
    if (report === undefined) throw noBrokerAnswered(missing);
    const off = answers.filter(({ state }) => state === 'off' && report.state !== 'off');
    const offline = (await cluster.offlineBrokers())
      .filter(({ node }) => ![...answers, ...missing].some((one) => one.node === node))
      .map(({ node, since }) => ({ node, reason: `it has been offline since ${since}` }));
    const { items, nextCursor } = pageOf([...report.items.entries()], input, ([index]) => index);
    const unanswered = report.silent === 0 && report.state !== 'off' ? withoutStandbys(missing) : [];
    const nodes = unanswered.map(({ node }) => `node ${node}`).join(' and ');
    return {
      message: nodes === '' ? report.say : `It is unknown whether a topic is silent: ${nodes} did not respond`,
      state: report.state,
      silentWatchedTopicCount: report.silent,
      items: items.map(([, { clientId, topicCount, topics }]) => ({
        publisherClientId: clientId || undefined,
        topicCount,
        topics: topics.map(({ topic, say, lastPublishedAtMs, silentMs, limitMs }) => ({
          topic,
          message: say,
          lastPublishedAt: toTimestamp(lastPublishedAtMs),
          silentSeconds: silentMs / 1000,
          maxSilenceSeconds: limitMs / 1000,
        })),
      })),
      nextCursor,
      forgottenTopics: report.dismissed,
      notes: [...report.notes, ...off.map(({ node }) => `Node ${node} has mqtt.topics.watch = [].`)],
      unreachableNodes: toUnreachableNodes([...missing, ...offline]),
    };
  },
});

/** Returns no page if the watching broker is unreachable. */
async function findWatched(cluster: PeerQueryFanOut, query: Input<'watched topics'>) {
  const { answers, missing } = await cluster.query('watched topics', query);
  return { page: answers.find(({ page }) => page !== undefined)?.page, missing };
}

const listWatchedTopics = defineOperation({
  summary: 'Lists the topics that are watched for silence, with their limits',
  method: 'GET',
  path: '/watched-topics',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({
    search: z.string().max(1024).optional().describe('A part of the topic name, in any case.'),
    topicFilter: topicFilter.optional(),
    state: WatchedTopic.shape.state.optional(),
    ...PAGE,
  }),
  output: WatchedTopicList,
  run: async ({ cursor, limit, ...query }, { cluster }) => {
    const { page, missing } = await findWatched(cluster, { ...query, after: decodeCursor(cursor), limit: limit + 1 });
    if (page === undefined) throw unavailable(`No watching broker was found.${describeMissing(missing)}`);
    return { ...firstPage(page.items, limit, ({ topic }) => topic), total: page.total, rules: page.rules };
  },
});

const getWatchedTopic = defineOperation({
  summary: 'Returns a topic that is watched for silence',
  method: 'GET',
  path: '/watched-topics/{topic}',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({ topic: topicName }),
  output: WatchedTopic,
  run: async ({ topic }, context) => {
    const { items } = await listWatchedTopics.run({ topicFilter: topic, limit: 1 }, context);
    return requireItem(items[0], `watched topic ${topic}`);
  },
});

const TopicSelection = z.strictObject({ topicFilter: topicFilter.describe('A topic, or a filter with + or #.') });

const noMatch = (kind: string, filter: string) =>
  notFound(`No ${kind} topic matches ${JSON.stringify(shortText(filter))}.`);

/** Leaves out the forgotten topics. The count is undefined if the watching broker does not respond. */
async function countWatched(cluster: PeerQueryFanOut, filter: string) {
  const [{ page, missing }, forgotten] = await Promise.all([
    findWatched(cluster, { topicFilter: filter, limit: 1 }),
    findWatched(cluster, { topicFilter: filter, state: 'forgotten', limit: 1 }),
  ]);
  return { count: page && page.total - (forgotten.page?.total ?? 0), missing };
}

export const forgetWatchedTopics = defineOperation({
  summary: 'Forgets topics: clears their alarms, and deletes what was learned about them',
  method: 'DELETE',
  path: '/watched-topics',
  role: 'operate',
  needs: 'cluster',
  input: TopicSelection.extend({ expectedCount }),
  preview: async (input, { cluster }) => {
    const { count, missing } = await countWatched(cluster, input.topicFilter);
    const describe = (topics: string) => `The alarms and learned limits of ${topics} would be deleted. ${AFTERWARDS}`;
    if (count === undefined) {
      const warnings = [`The topics could not be counted.${describeMissing(missing)}`];
      return { message: describe('the matching topics'), wouldDelete: {}, incomplete: true, warnings };
    }
    if (count <= 0) throw noMatch('watched', input.topicFilter);
    return {
      message: describe(plural(count, 'topic')),
      wouldDelete: { topicHistories: count },
      confirmWith: { expectedCount: count },
    };
  },
  run: async ({ topicFilter: filter, expectedCount: expected }, { cluster }) => {
    if (expected !== undefined) {
      const { count, missing } = await countWatched(cluster, filter);
      if (count === undefined) throw unavailable(`The topics could not be counted.${describeMissing(missing)}`);
      checkCount(count, expected, `${plural(count, 'topic matches', 'topics match')} ${filter}`, 'topics');
    }
    const { answers, missing } = await cluster.query('forget topics', { filter });
    const count = answers.reduce((sum, { forgotten }) => sum + forgotten, 0);
    const nodes = describeMissing(missing);
    if (count > 0) return { message: `Forgot ${plural(count, 'topic')}. ${AFTERWARDS}${nodes}` };
    throw nodes === ''
      ? noMatch('watched', filter)
      : new OperationError('UNAVAILABLE', `No topic was forgotten.${nodes}`);
  },
  audit: ({ topicFilter: filter }) => `forgot the watched topics of ${filter}`,
});

export const resumeWatchedTopics = defineOperation({
  summary: 'Watches forgotten topics again',
  method: 'POST',
  path: '/watched-topics/resume',
  role: 'operate',
  needs: 'cluster',
  input: TopicSelection,
  run: async ({ topicFilter: filter }, { cluster }) => {
    const { answers, missing } = await cluster.query('resume topics', { filter });
    const count = answers.reduce((sum, { resumed }) => sum + resumed, 0);
    const nodes = describeMissing(missing);
    if (count > 0)
      return { message: `Resumed ${plural(count, 'topic')}. Learning starts with the next message.${nodes}` };
    throw nodes === ''
      ? noMatch('forgotten', filter)
      : new OperationError('UNAVAILABLE', `No topic was resumed.${nodes}`);
  },
  audit: ({ topicFilter: filter }) => `resumed watching the topics of ${filter}`,
});

export const watchedTopicOperations = {
  listSilentTopics,
  listWatchedTopics,
  getWatchedTopic,
  forgetWatchedTopics,
  resumeWatchedTopics,
};
