import * as z from 'zod';
import { unreachableNodes } from './common-fields.js';

export const Backlog = z.object({
  kind: z.enum(['session', 'bridge', 'queue', 'group']).describe('A `group` is a share group that is not declared.'),
  name: z.string().describe('The client id, or the name of the bridge, queue or group.'),
  messages: z.number(),
  bytes: z.number().describe('The size of the payloads. A message that is in several backlogs is stored once.'),
  isEstimated: z.boolean().describe('Whether `messages` and `bytes` are extrapolated from a sample.'),
  oldestMessageAgeMs: z.number(),
  advice: z.string().describe('How to free the space.'),
  command: z.string().describe('The command for that advice.'),
});
export type Backlog = z.infer<typeof Backlog>;

export const BacklogSummary = z.object({
  backlogs: z
    .array(Backlog)
    .describe('The three largest and the three oldest, by size. Each is a minute old or has 1 MiB.'),
  unreachableNodes,
});
export type BacklogSummary = z.infer<typeof BacklogSummary>;
