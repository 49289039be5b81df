// GET /silent, POST /silent/forget.

import * as z from 'zod';
import { atMs, missing, PAGE, topicFilter } from './common-fields.js';

export const SilentQuery = z.strictObject({ limit: PAGE.limit.describe('The maximum number of alarms to return.') });
export type SilentQuery = z.input<typeof SilentQuery>;

export const SilentTopic = z.object({
  topic: z.string(),
  lastMs: atMs.describe('The time of the last message.'),
  silentMs: z.number().describe('The time since the last message, excluding broker downtime.'),
  limitMs: z.number().describe('The time without a message after which the topic is silent.'),
  limitSource: z.enum(['learned', 'configured']),
  intervalMs: z.number().optional().describe('The usual time between two messages, if there is one.'),
  longestGapMs: z.number().describe('The longest time between two messages in the last seven days, or 0.'),
});
export type SilentTopic = z.infer<typeof SilentTopic>;

export const SilentAlarm = z.object({
  client: z.string().describe('The client that last published the topics. Empty for the HTTP API and plug-ins.'),
  count: z.number().describe('The number of its silent topics.'),
  topics: z.array(SilentTopic).describe('At most 100, and 1,000 in the whole response.'),
});
export type SilentAlarm = z.infer<typeof SilentAlarm>;

export const SilentTopics = z.object({
  say: z.string().describe('A summary.'),
  notes: z.array(z.string()).describe('Sentences about what is not watched or not listed.'),
  state: z.enum(['off', 'loading', 'watching', 'paused']).describe('Only `watching` raises new alarms.'),
  items: z.array(SilentAlarm).describe('Newest first. Topics of one client that stopped together are one alarm.'),
  silent: z.number().describe('The number of silent topics, including those that are not listed.'),
  watched: z.number().describe('The number of topics that have a limit.'),
  learning: z.number().describe('The number of topics without a limit: too new, or too irregular.'),
  omitted: z.number().describe('The estimated number of topics that exceed the capacity.'),
  omittedPublishers: z.number().describe('The number of publishers that are not watched because of the message rate.'),
  missing,
});
export type SilentTopics = z.infer<typeof SilentTopics>;

export const ForgetTopics = z.strictObject({ filter: topicFilter.describe('A topic, or a filter with + or #.') });
export type ForgetTopics = z.input<typeof ForgetTopics>;
