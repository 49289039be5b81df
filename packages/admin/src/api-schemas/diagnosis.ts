import * as z from 'zod';
import { DataLoss } from './administration.js';
import { historyCompleteSince, unreachableNodes } from './common-fields.js';
import { BrokerEvent } from './events.js';
import { Recommendation } from './overview.js';

export const DiagnosisCheck = z.object({
  name: z.string(),
  result: z.enum(['passed', 'pending', 'failed']),
  message: z.string(),
});
export type DiagnosisCheck = z.infer<typeof DiagnosisCheck>;

export const Diagnosis = z.object({
  message: z.string().describe('The conclusion.'),
  checks: z.array(DiagnosisCheck).describe('The checks that would apply now, in order. The last one is decisive.'),
  recommendations: z.array(Recommendation),
  recentEvents: z.array(BrokerEvent).describe('From the last hour, newest first.'),
  discards: z
    .array(DataLoss)
    .optional()
    .describe('The latest discards of the client, and of the share groups of the topic, newest first.'),
  eventHistoryCompleteSince: historyCompleteSince,
  unreachableNodes,
});
export type Diagnosis = z.infer<typeof Diagnosis>;
