import * as z from 'zod';
import {
  listOf,
  nodeId,
  recentlyStartedNodes,
  respondingNodeId,
  timestamp,
  unreachableNodes,
} from './common-fields.js';

export const Recommendation = z.object({
  message: z.string(),
  command: z.string().optional().describe('To be run on the server host.'),
});
export type Recommendation = z.infer<typeof Recommendation>;

export const Alarm = z.object({
  id: z.string().describe('Stable while the alarm lasts, such as `node-3-unreachable`.'),
  severity: z.enum(['critical', 'warning']),
  message: z.string().describe('A summary without a full stop: "Node 3 is unreachable".'),
  details: z.string().optional().describe('The cause or the consequences.'),
  activeSince: timestamp.optional(),
  oneTimeEventAt: timestamp.optional().describe('Replaces `activeSince` for an event rather than a state.'),
  recommendations: z.array(Recommendation),
  clientId: z.string().optional(),
});
export type Alarm = z.infer<typeof Alarm>;

export const AlarmList = listOf(Alarm).extend({ unreachableNodes });

export const Metrics = z
  .object({
    connectedClients: z.number().nullable(),
    publishedPerSecond: z.number().nullable(),
    deliveredPerSecond: z.number().nullable(),
    slowestNodeMeanPubackLatencyMs: z
      .number()
      .nullable()
      .describe('The mean acknowledgement latency of QoS 1 and 2 messages, on the node where it is highest.'),
  })
  .describe('Totals over all responding nodes. `null` means unknown.');
export type Metrics = z.infer<typeof Metrics>;

export const CurrentMetrics = Metrics.extend({ unreachableNodes });

export const Stats = z.object({
  connectedClients: z.number(),
  offlineSessions: z.number(),
  retainedMessages: z.number().optional().describe('Absent if the responding node does not serve clients.'),
  readyNodes: z.number(),
  totalNodes: z.number(),
  unreachableNodes,
});

export const ListenerList = z
  .object({ respondingNodeId, items: z.array(z.object({ protocol: z.string(), url: z.string() })) })
  .describe('The MQTT listeners of the responding node.');

export const MetricsHistory = z.object({
  intervalSeconds: z.number(),
  points: z
    .array(
      Metrics.extend({
        time: timestamp,
        isIncomplete: z
          .boolean()
          .optional()
          .describe('True if the point may lack the share of a broker that has since stopped or restarted.'),
      }),
    )
    .describe('Oldest first, one for each interval.'),
  recentlyStartedNodes,
  unreachableNodes,
});
export type MetricsHistory = z.infer<typeof MetricsHistory>;

export const NodeSummary = z.object({
  nodeId,
  status: z
    .enum(['ready', 'standby', 'drained', 'notReady', 'unreachable'])
    .describe(
      '`standby`: it takes over if the active broker fails. `drained`: an operator has moved its clients away.',
    ),
  message: z.string().optional().describe('Why the node is not ready.'),
  state: z
    .object({
      phase: z.enum(['starting', 'running', 'standby', 'drained', 'stopping']),
      acceptsClients: z.boolean().describe('Whether a client of another node could move here now.'),
      memoryPressure: z.enum(['normal', 'high', 'critical']),
      disks: z.array(
        z.object({
          role: z.enum(['meta', 'journal']),
          directory: z.string(),
          status: z.enum(['writable', 'readOnly', 'failed']),
          isStalled: z.boolean().optional().describe('True while its writes do not complete.'),
        }),
      ),
      unreachablePeers: z
        .array(z.object({ nodeId, port: z.enum(['grpc', 'broker']) }))
        .describe('The nodes to which this one cannot connect, whether they are running or not.'),
    })
    .optional()
    .describe('As the node reports it, directly or through a peer. Absent if no node can reach it.'),
  unreachableSince: timestamp.optional(),
  host: z
    .string()
    .optional()
    .describe(
      'Its host name or IP address, for display; with the port if nodes share it. Absent if it is unknown, or the loopback address of a node with a configured id.',
    ),
  address: z.string().optional().describe('Its gRPC address, if the metadata has it.'),
  roles: z
    .array(z.string())
    .describe('Any of `broker` (serves MQTT), `journal` (stores messages) and `meta` (stores metadata).'),
  version: z.string().optional(),
  connectedClients: z.number().optional(),
  cpuUsageCores: z.number().optional().describe('Of the main process, over the last five to ten seconds.'),
  residentMemoryBytes: z.number().optional().describe('Of the main process.'),
  fullestDiskUsageRatio: z
    .number()
    .optional()
    .describe('Of the disks of data_path and journal.data_dirs on this node, from 0 to 1.'),
  metadataRole: z.enum(['leader', 'voter', 'learner']).optional().describe('Present if there are several members.'),
});
export type NodeSummary = z.infer<typeof NodeSummary>;

export const BackupStatus = z.object({
  status: z
    .enum(['neverBackedUp', 'upToDate', 'failed', 'overdue'])
    .describe('`overdue`: the last backup is older than `backup.max_age`.'),
  lastSuccess: z
    .object({
      name: z.string(),
      location: z.string().describe('The directory or `s3://` URL that contains the backup.'),
      createdAt: timestamp,
      sizeBytes: z.number().describe('Includes the files that it shares with other backups.'),
      restoredAt: timestamp.optional().describe('When this cluster was restored from it.'),
    })
    .optional(),
  lastFailure: z
    .object({ failedAt: timestamp, error: z.string() })
    .optional()
    .describe('The last attempt, if it failed.'),
});
export type BackupStatus = z.infer<typeof BackupStatus>;

export const Overview = z.object({
  clusterName: z.string(),
  respondingNodeId,
  measuredAt: timestamp,
  respondingNodeListeners: z
    .array(z.string())
    .describe('The URLs of the responding node, such as `mqtt://127.0.0.1:1883`.'),
  respondingNodeCommandFlags: z
    .string()
    .optional()
    .describe(
      'The flags that give a command the configuration file and the data path of the responding node, quoted for a shell.',
    ),
  clientAuthenticationSummary: z.string().describe('Who may connect over MQTT, as text.'),
  alarms: z.array(Alarm).describe('Most severe first. Empty if the cluster is healthy.'),
  metrics: Metrics,
  offlineSessions: z.number(),
  silentWatchedTopicCount: z.number().optional().describe('The number of watched topics whose messages are overdue.'),
  nodes: z.array(NodeSummary).describe('Includes unreachable nodes.'),
  backup: BackupStatus.optional(),
  unreachableNodes,
});
export type Overview = z.infer<typeof Overview>;
