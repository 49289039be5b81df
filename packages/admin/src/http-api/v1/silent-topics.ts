import * as z from 'zod';
import { Done, ForgetTopics, SilentTopics } from '../../api-schemas/index.js';
import type { SilentTopicList } from '../../api-schemas/v2/index.js';
import { forgetWatchedTopics, listSilentTopics, resumeWatchedTopics } from '../../operations/watched-topics.js';
import { LISTED_TOPICS_MAX } from '../../peer-queries/silent-topics.js';
import { toMissing, v1Route } from './adapter.js';

export const toV1SilentTopics = (list: SilentTopicList): SilentTopics => ({
  say: list.message,
  notes: list.notes,
  state: list.state,
  silent: list.silentTopicCount,
  items: list.items.map(({ publisherClientId: clientId = '', topicCount, topics }) => ({
    clientId,
    topicCount,
    topics: topics.map(({ topic, message, lastPublishedAt, silentSeconds, maxSilenceSeconds }) => ({
      topic,
      say: message,
      lastPublishedAtMs: Date.parse(lastPublishedAt),
      silentMs: silentSeconds * 1000,
      limitMs: maxSilenceSeconds * 1000,
    })),
  })),
  dismissed: list.forgottenTopics,
  missing: toMissing(list.unreachableNodes),
});

const changeRoute = (path: string, summary: string, operation: typeof forgetWatchedTopics) =>
  v1Route({
    method: 'POST',
    path,
    role: 'operate',
    summary,
    input: ForgetTopics,
    output: Done,
    handle: async ({ filter }, { run }) => ({ say: (await run(operation, { topicFilter: filter })).message }),
  });

export const silentTopicRoutes = [
  v1Route({
    method: 'GET',
    path: '/silent',
    role: 'view',
    summary: 'Lists silent topics, grouped by client',
    input: z.strictObject({}),
    output: SilentTopics,
    handle: async (_, { run }) => toV1SilentTopics(await run(listSilentTopics, { limit: LISTED_TOPICS_MAX })),
  }),
  changeRoute('/silent/forget', 'Forgets topics, and clears their alarms', forgetWatchedTopics),
  changeRoute('/silent/resume', 'Watches forgotten topics again', resumeWatchedTopics),
];
