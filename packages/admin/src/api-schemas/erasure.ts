import * as z from 'zod';
import { nodeId, Preview, Result, timestamp } from './common-fields.js';

const fields = {
  before: timestamp.describe(
    'No message that was accepted at or after this time is erased. Pass it to a repeated run.',
  ),
  nextCursor: z
    .string()
    .optional()
    .describe('If present, the work is not done: repeat the request with it as `cursor`.'),
  progress: z.number().describe('The share of the work that is done, from 0 to 1.'),
  places: z
    .array(
      z.object({
        kind: z.enum(['stream', 'log', 'retained', 'delayed', 'deadLetters', 'groupBacklogs']),
        stream: z.string().optional(),
        messageCount: z.number().describe('Delivered messages that are only in files are erased, but not counted.'),
        rewrittenBytes: z.number().describe('The most that is rewritten. The next backup copies it again.'),
      }),
    )
    .describe('The totals so far, for each stream and each other kind of place.'),
  keptBirthCount: z.number().describe('The matching Sparkplug births and certificates that stay for other data.'),
  keptBirthTopics: z.array(z.string()).describe('The topics of the births, at most 100.'),
  dueMessageCount: z
    .number()
    .describe('The matching delayed messages that were published since `before`. Only a later erasure removes them.'),
  delayedNodes: z
    .array(z.object({ nodeId, reason: z.enum(['down', 'diskFull', 'diskFailed']) }))
    .optional()
    .describe('In the last response: the nodes that keep the payloads in their files until their problem is solved.'),
  notErased: z.array(z.string()).describe('The copies that an erasure cannot reach.'),
};

export const Erasure = Result.extend(fields);
export type Erasure = z.infer<typeof Erasure>;

export const ErasurePreview = Preview.extend(fields);
export type ErasurePreview = z.infer<typeof ErasurePreview>;
