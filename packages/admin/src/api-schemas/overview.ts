// GET /overview, and the event `overview` of the live stream.

import * as z from 'zod';
import { atMs, missing, ToDo } from './common-fields.js';

export const Problem = z.object({
  id: z.string().describe('An id that is stable while the problem lasts, such as `node-3-silent`.'),
  grave: z.boolean().describe('The problem affects the cluster, not only one client.'),
  say: z
    .string()
    .describe('A summary without a full stop: "Node 3 is unreachable". The dashboard appends the start time.'),
  more: z.string().optional().describe('The consequences of the problem.'),
  sinceMs: atMs.optional().describe('The start time, if known.'),
  atMs: atMs.optional().describe('The time of occurrence, if the problem is an event rather than a state.'),
  todo: z.array(ToDo).describe('The recommended actions, in order.'),
  client: z.string().optional().describe('The affected client.'),
  topic: z.string().optional().describe('The affected topic.'),
});
export type Problem = z.infer<typeof Problem>;

/** Totals over all responding nodes. `null` means unknown. */
export const Figures = z.object({
  clients: z.number().nullable().describe('The number of connected clients.'),
  in: z.number().nullable().describe('Messages published by clients per second.'),
  out: z.number().nullable().describe('Messages delivered to clients per second.'),
  ackMs: z.number().nullable().describe('The mean acknowledgement latency of QoS 1 and 2 messages, in milliseconds.'),
});
export type Figures = z.infer<typeof Figures>;

export const NodeRow = z.object({
  node: z.number().describe('The id of the node.'),
  isReady: z.boolean().describe('The node is ready in all of its roles.'),
  state: z.string().describe('`ready`, or the reason why the node is not ready.'),
  sinceMs: atMs.optional().describe('The time at which the node became unreachable, if known.'),
  roles: z.array(z.string()),
  version: z.string().optional(),
  clients: z
    .number()
    .optional()
    .describe('The number of clients connected to this node. Absent if the node does not respond.'),
  diskUsed: z.number().optional().describe('The disk usage, from 0 to 1.'),
  isDrained: z.boolean().optional().describe('An operator has drained the node, and it refuses new connections.'),
  metaRole: z
    .enum(['leader', 'voter', 'learner'])
    .optional()
    .describe('The role in the metadata, if the node is one of several members.'),
});
export type NodeRow = z.infer<typeof NodeRow>;

export const BackupReport = z.object({
  last: z
    .object({
      name: z.string().describe('The name of the backup.'),
      location: z.string().describe('The directory or `s3://` URL that contains it.'),
      createdMs: atMs.describe('The time at which it started.'),
      bytes: z.number().describe('Its size, including the files that it shares with other backups.'),
      restoredMs: atMs.optional().describe('The time at which this cluster was restored from it, if it was.'),
    })
    .optional()
    .describe('The last successful backup. Absent if there is none.'),
  failure: z
    .object({ atMs: atMs.describe('The time of the failure.'), error: z.string().describe('The error message.') })
    .optional()
    .describe('The last attempt, if it failed.'),
  problem: z
    .enum(['failed', 'overdue'])
    .optional()
    .describe('The last attempt failed, or the last successful backup is older than `backup.max_age`.'),
});
export type BackupReport = z.infer<typeof BackupReport>;

/** The current values. The live stream sends them once a second. */
export const OverviewNow = z.object({
  atMs: atMs.describe('The time of the measurement.'),
  problems: z.array(Problem).describe('Most severe first. Empty if the cluster is healthy.'),
  now: Figures,
  away: z.number().describe('The number of offline sessions.'),
  silentTopics: z.number().optional().describe('The number of silent topics, if known.'),
  nodes: z.array(NodeRow).describe('All nodes, including unreachable ones, sorted by id.'),
  missing,
  backup: BackupReport.optional().describe('The state of backups. Absent until the node has read the metadata.'),
});
export type OverviewNow = z.infer<typeof OverviewNow>;

export const OverviewQuery = z.strictObject({
  history: z
    .enum(['15min', 'day'])
    .default('15min')
    .describe('The time range: 15 minutes in steps of 5 seconds, or one day in steps of 5 minutes.'),
});

export const Overview = OverviewNow.extend({
  answeredBy: z.number().describe('The id of the responding node.'),
  cluster: z.string().describe('The name of the cluster.'),
  mqtt: z.array(z.string()).describe('The listener URLs, such as `mqtt://127.0.0.1:1883`.'),
  anonymous: z.string().describe('A description of the authentication policy.'),
  history: z.object({
    everyMs: z.number().describe('The time between two points, in milliseconds.'),
    endMs: atMs.describe('The time of the last point.'),
    points: z.array(Figures).describe('Oldest first.'),
    begins: z
      .array(z.object({ node: z.number(), atMs }))
      .describe('Nodes that started within the range, with the time of their first data.'),
  }),
});
