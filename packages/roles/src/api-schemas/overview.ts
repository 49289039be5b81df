// GET /overview, and the event `overview` of the live stream.

import * as z from 'zod';
import { atMs, missing, ToDo } from './fields.js';

export const Problem = z.object({
  id: z.string().describe('Stays equal while the problem lasts, such as `node-3-silent`.'),
  grave: z.boolean().describe('The cluster is in trouble, and not only one client.'),
  say: z.string().describe('What is wrong, without a full stop: "Node 3 is silent". Pages add since when.'),
  more: z.string().optional().describe('What follows from it.'),
  sinceMs: atMs.optional().describe('Since when, where that is known.'),
  atMs: atMs.optional().describe('When it happened, for a problem that is an event and not a state.'),
  todo: z.array(ToDo).describe('What to do, in this order.'),
  client: z.string().optional().describe('The client that it is about.'),
  topic: z.string().optional().describe('The topic that it is about.'),
});
export type Problem = z.infer<typeof Problem>;

/** Totals over all responding nodes. `null` means unknown. */
export const Figures = z.object({
  clients: z.number().nullable().describe('Clients that are connected.'),
  in: z.number().nullable().describe('Messages that clients publish, a second.'),
  out: z.number().nullable().describe('Messages that clients get, a second.'),
  ackMs: z
    .number()
    .nullable()
    .describe('From a message of QoS 1 or 2 to its acknowledgement, in milliseconds, as a mean.'),
});
export type Figures = z.infer<typeof Figures>;

export const NodeRow = z.object({
  node: z.number().describe('The id of the node.'),
  isReady: z.boolean().describe('It does all that its roles ask for.'),
  state: z.string().describe('`ready`, or in words why it is not.'),
  sinceMs: atMs.optional().describe('Silent since then, where that is known.'),
  roles: z.array(z.string()),
  version: z.string().optional(),
  clients: z.number().optional().describe('Connected to this node. Not there where the node does not answer.'),
  diskUsed: z.number().optional().describe('The part of its disk that is full, from 0 to 1.'),
  isDrained: z.boolean().optional().describe('An operator had it send its clients to the others, and it takes none.'),
});
export type NodeRow = z.infer<typeof NodeRow>;

/** The current values. The live stream sends them once a second. */
export const OverviewNow = z.object({
  atMs: atMs.describe('When these numbers were true.'),
  problems: z.array(Problem).describe('The gravest first. Empty when all is well.'),
  now: Figures,
  away: z.number().describe('Clients that are not connected and have a session.'),
  nodes: z.array(NodeRow).describe('All nodes, also those that do not answer, by their id.'),
  missing,
});
export type OverviewNow = z.infer<typeof OverviewNow>;

export const OverviewQuery = z.strictObject({
  history: z
    .enum(['15min', 'day'])
    .default('15min')
    .describe('How far the numbers reach back: 15 minutes in steps of 5 seconds, or a day in steps of 5 minutes.'),
});
export type OverviewQuery = z.input<typeof OverviewQuery>;

export const Overview = OverviewNow.extend({
  answeredBy: z.number().describe('The id of the node that answered.'),
  cluster: z.string().describe('The name of the cluster.'),
  mqtt: z.array(z.string()).describe('Where clients connect: `mqtt://127.0.0.1:1883`.'),
  anonymous: z.string().describe('Who may connect, in words.'),
  history: z.object({
    everyMs: z.number().describe('The time between two points, in milliseconds.'),
    endMs: atMs.describe('The time of the last point.'),
    points: z.array(Figures).describe('The oldest first.'),
    begins: z
      .array(z.object({ node: z.number(), atMs }))
      .describe('Nodes that have started since, and have numbers only from this time on.'),
  }),
});
export type Overview = z.infer<typeof Overview>;
