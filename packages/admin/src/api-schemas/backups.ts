import * as z from 'zod';
import { listOf, nodeId, respondingNodeId, timestamp } from './common-fields.js';
import { BackupStatus } from './overview.js';

const counts = z.object({
  sessions: z.number(),
  messages: z.number(),
  retained: z.number().describe('Retained messages.'),
  users: z.number(),
  rules: z.number().describe('Access rules.'),
});

const sizeBytes = z.number().describe('Includes the files that it shares with other backups.');

export const Backup = z.object({
  name: z.string(),
  createdAt: timestamp,
  cluster: z.string().optional().describe('The name of the cluster.'),
  clusterId: z.string().describe('A restored cluster has a new id.'),
  version: z.string().optional().describe('The release that created it.'),
  counts: counts.optional(),
  sizeBytes: sizeBytes.optional(),
  problem: z.string().optional().describe('Why it cannot be restored. Other fields may then be absent.'),
});
export type Backup = z.infer<typeof Backup>;

export const BackupList = listOf(Backup)
  .extend({
    location: z.string().optional().describe('`backup.location`. If it is not set, the list is empty.'),
    respondingNodeId: respondingNodeId.describe('A directory is on the machine of this node.'),
    warnings: z.array(z.string()),
  })
  .describe('Newest first.');
export type BackupList = z.infer<typeof BackupList>;

export const CreatedBackup = z.object({
  name: z.string(),
  manifest: z.string().describe('The path or URL for `restore --from`.'),
  counts,
  sizeBytes,
  newBytes: z.number().describe('The size of the files that it does not share with earlier backups.'),
  notIncluded: z.array(z.string()).describe('A line for each range of messages that the backup lacks.'),
  deleted: z.array(z.string()).describe('The old backups that were deleted.'),
  warnings: z.array(z.string()),
});

export const BackupRun = z.object({
  status: z.enum(['running', 'succeeded', 'failed']),
  location: z.string(),
  host: z.string().describe('The machine that creates the backup.'),
  nodeId: nodeId.optional().describe('The node that creates the backup. Absent if a command creates it.'),
  startedAt: timestamp,
  finishedAt: timestamp.optional().describe('Absent while it runs, and if its process was killed.'),
  copiedBytes: z.number().describe('The size of the messages that are copied so far.'),
  backup: CreatedBackup.optional().describe('Present if it has succeeded.'),
  error: z.string().optional().describe('Present if it has failed.'),
  warnings: z.array(z.string()).optional().describe('Only in the response to its start.'),
});
export type BackupRun = z.infer<typeof BackupRun>;

export const BackupProgress = z.object({
  latestRun: BackupRun.optional().describe('The running backup, or else the last one that was started.'),
  lastSuccess: BackupStatus.shape.lastSuccess,
});
export type BackupProgress = z.infer<typeof BackupProgress>;
