import * as z from 'zod';
import { listOf, timestamp, total, unreachableNodes } from './common-fields.js';

const publisher = z.string().optional().describe('The last publisher. Absent for the HTTP API and plug-ins.');
const maxSilenceSeconds = z.number().describe('The time without a message after which the topic is silent.');

export const SilentTopic = z.object({
  topic: z.string(),
  message: z.string().describe('How long it has been silent, and what is usual.'),
  lastPublishedAt: timestamp,
  silentSeconds: z.number().describe('The time since the last message, excluding broker downtime.'),
  maxSilenceSeconds,
});
export type SilentTopic = z.infer<typeof SilentTopic>;

export const SilenceAlarm = z.object({
  publisherClientId: publisher,
  topicCount: z.number(),
  topics: z.array(SilentTopic).describe('At most 1,000 on all pages together.'),
});

export const SilentTopicList = listOf(SilenceAlarm)
  .extend({
    message: z.string().describe('A summary.'),
    notes: z.array(z.string()).describe('Sentences about what is not watched or not listed.'),
    state: z.enum(['watching', 'paused', 'loading', 'standby', 'off']).describe('Only `watching` raises new alarms.'),
    silentWatchedTopicCount: z.number(),
    forgottenTopics: z.array(z.string()).optional().describe('The last 1,000 topics that were forgotten.'),
    unreachableNodes,
  })
  .describe('Newest first. Topics of one client that stopped together are one item.');
export type SilentTopicList = z.infer<typeof SilentTopicList>;

export const WatchedTopic = z.object({
  topic: z.string(),
  state: z
    .enum(['watched', 'silent', 'learning', 'forgotten'])
    .describe('`learning` (too new or too irregular) and `forgotten` topics have no limit, and raise no alarm.'),
  maxSilenceSeconds: maxSilenceSeconds.optional(),
  limitSource: z.enum(['learned', 'configured']).optional(),
  usualIntervalSeconds: z.number().optional(),
  lastPublishedAt: timestamp.optional(),
  publisherClientId: publisher,
});
export type WatchedTopic = z.infer<typeof WatchedTopic>;

export const WatchRule = z.object({
  topicFilter: z.string(),
  excluded: z.boolean(),
  maxSilenceSeconds: z.number().optional().describe('Absent if the limits are learned.'),
});
export type WatchRule = z.infer<typeof WatchRule>;

export const WatchedTopicList = listOf(WatchedTopic)
  .extend({ total, rules: z.array(WatchRule).describe('The setting mqtt.topics.watch of the watching node.') })
  .describe('Sorted by topic. A topic is listed from its first message on, if a rule matches it.');
export type WatchedTopicList = z.infer<typeof WatchedTopicList>;
