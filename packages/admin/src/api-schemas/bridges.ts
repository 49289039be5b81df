// GET /bridges.

import * as z from 'zod';
import { missing } from './common-fields.js';

export const BridgeName = z.strictObject({
  name: z.string().max(256).describe('The name in the configuration: `[bridges.NAME]`.'),
});

export const BridgeRow = z.object({
  name: z.string().describe('The name in the configuration: `[bridges.NAME]`.'),
  node: z.number().describe('The node that currently runs the bridge.'),
  state: z
    .enum(['connecting', 'connected', 'waiting', 'held'])
    .describe('`waiting`: backing off before a retry. `held`: the target rejects the bridge or all of its messages.'),
  nextMs: z.number().optional().describe('The time until the next retry, in milliseconds.'),
  why: z.string().optional().describe('The reason for the last failure.'),
  behindMs: z.number().describe('The lag: the age of the oldest queued message, in milliseconds.'),
  refused: z.number().describe('The number of messages that the target has rejected since this node started.'),
});
export type BridgeRow = z.infer<typeof BridgeRow>;

export const OrphanedQueue = z.object({
  name: z.string().describe('The former name of the bridge.'),
  node: z.number().describe('The node that currently owns the queue.'),
  filters: z.array(z.string()).describe('The topic filters of the queue.'),
  queued: z.number().describe('An upper bound on the number of queued messages.'),
  behindMs: z.number().describe('The age of the oldest queued message, in milliseconds.'),
  deadLetters: z.number().optional().describe('Dead letters that were not resent, if any; counted up to 10,000.'),
  isGrowing: z.boolean().describe('Whether new messages are still added.'),
  deliveredBy: z.string().optional().describe('The bridge to which `bridges deliver` has assigned the queue.'),
  say: z.string().describe('A summary, with the commands that deliver or discard the queue.'),
});
export type OrphanedQueue = z.infer<typeof OrphanedQueue>;

/** Sorted by name. */
export const Bridges = z.object({
  items: z.array(BridgeRow),
  orphaned: z.array(OrphanedQueue).optional().describe('The queues of renamed or removed bridges, if any.'),
  missing,
});
