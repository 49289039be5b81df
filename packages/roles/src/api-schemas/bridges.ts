// GET /bridges.

import * as z from 'zod';
import { missing } from './fields.js';

export const BridgeName = z.strictObject({
  name: z.string().max(256).describe('As in the configuration: `[bridges.NAME]`.'),
});

export const BridgeRow = z.object({
  name: z.string().describe('As in the configuration: `[bridges.NAME]`.'),
  node: z.number().describe('The node that has the bridge now.'),
  state: z
    .enum(['connecting', 'connected', 'waiting', 'held'])
    .describe('`waiting`: for the next try. `held`: the other side refuses the bridge, or all that it sends.'),
  nextMs: z.number().optional().describe('Until the next try, in milliseconds.'),
  why: z.string().optional().describe('Why the last try has failed.'),
  behindMs: z.number().describe('The age of the oldest message that waits for the other side, in milliseconds.'),
  refused: z.number().describe('Messages that the other side has refused since this node started.'),
});
export type BridgeRow = z.infer<typeof BridgeRow>;

export const OrphanedQueue = z.object({
  name: z.string().describe('The name that the bridge had.'),
  node: z.number().describe('The node that has the queue now.'),
  filters: z.array(z.string()).describe('The topic filters that its messages were queued for.'),
  queued: z.number().describe('An upper bound of the number of its messages.'),
  behindMs: z.number().describe('The age of the oldest one, in milliseconds.'),
  deadLetters: z.number().optional().describe('Dead letters that were not resent, if any; counted up to 10,000.'),
  isGrowing: z.boolean().describe('Whether new messages are still added.'),
  deliveredBy: z.string().optional().describe('The bridge that `bridges deliver` has assigned it to.'),
  say: z.string().describe('All of that in words, with the commands that deliver or discard it.'),
});
export type OrphanedQueue = z.infer<typeof OrphanedQueue>;

/** Sorted by name. */
export const Bridges = z.object({
  items: z.array(BridgeRow),
  orphaned: z
    .array(OrphanedQueue)
    .optional()
    .describe('Queues of bridges that were renamed or removed, if there are any.'),
  missing,
});
export type Bridges = z.infer<typeof Bridges>;
