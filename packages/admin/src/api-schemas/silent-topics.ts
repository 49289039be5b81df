// GET /silent, POST /silent/forget, POST /silent/resume.

import * as z from 'zod';
import { atMs, missing, topicFilter } from './common-fields.js';

const SilentTopic = z.object({
  topic: z.string(),
  say: z.string().describe('How long it has been silent, and what is usual.'),
  lastPublishedAtMs: atMs,
  silentMs: z.number().describe('The time since the last message, excluding broker downtime.'),
  limitMs: z.number().describe('The time without a message after which the topic is silent.'),
});

const SilentAlarm = z.object({
  clientId: z.string().describe('The client that last published the topics. Empty for the HTTP API and plug-ins.'),
  topicCount: z.number().describe('The number of its silent topics.'),
  topics: z.array(SilentTopic).describe('At most 1,000 in the whole response.'),
});

export const SilentTopics = z.object({
  say: z.string().describe('A summary.'),
  notes: z.array(z.string()).describe('Sentences about what is not watched or not listed.'),
  state: z.enum(['watching', 'paused', 'loading', 'standby', 'off']).describe('Only `watching` raises new alarms.'),
  silent: z.number().describe('The number of silent topics, including those that are not listed.'),
  items: z.array(SilentAlarm).describe('Newest first. Topics of one client that stopped together are one alarm.'),
  dismissed: z.array(z.string()).optional().describe('The last 1,000 forgotten topics that are not watched.'),
  missing,
});
export type SilentTopics = z.infer<typeof SilentTopics>;

export const ForgetTopics = z.strictObject({ filter: topicFilter.describe('A topic, or a filter with + or #.') });
