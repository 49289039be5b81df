import { ForgetTopics, SilentTopics } from '../../api-schemas/index.js';
import type { SilentTopicList } from '../../api-schemas/v2/index.js';
import { forgetWatchedTopics, listSilentTopics, resumeWatchedTopics } from '../../operations/watched-topics.js';
import { LISTED_TOPICS_MAX } from '../../peer-queries/silent-topics.js';
import { toMissing, v1Change, v1Route } from './adapter.js';

export const toV1SilentTopics = (list: SilentTopicList): SilentTopics => ({
  say: list.message,
  notes: list.notes,
  state: list.state,
  silent: list.silentWatchedTopicCount,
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

export const silentTopicRoutes = [
  v1Route('GET /silent', listSilentTopics, {
    output: SilentTopics,
    handle: async (_, run) => toV1SilentTopics(await run({ limit: LISTED_TOPICS_MAX })),
  }),
  v1Change('POST /silent/forget', forgetWatchedTopics, ForgetTopics, ({ filter }, run) => run({ topicFilter: filter })),
  v1Change('POST /silent/resume', resumeWatchedTopics, ForgetTopics, ({ filter }, run) => run({ topicFilter: filter })),
];
