// The audit log, detected data losses, and the reload and shutdown of a node.

import * as z from 'zod';
import { listOf, nodeId, Result, timestamp } from './common-fields.js';

export const AuditEntry = z.object({
  id: z.string(),
  createdAt: timestamp,
  user: z.string().describe('A user, an API token, or the system user who ran a command.'),
  sourceHost: z.string().describe('The address of the HTTP client, or the host on which the command ran.'),
  message: z.string().describe('The change, without a subject: "removed the user ann".'),
});
export type AuditEntry = z.infer<typeof AuditEntry>;

export const AuditEntryList = listOf(AuditEntry).describe('Newest first.');
export type AuditEntryList = z.infer<typeof AuditEntryList>;

export const DataLoss = z.object({
  type: z
    .enum(['damagedMessages', 'damagedSession', 'damagedMetadata', 'lostReplicas', 'deletedMessages'])
    .describe(
      '`lostReplicas`: the messages were stored only on nodes that were declared lost or that lost data. `deletedMessages`: they were discarded from a queue.',
    ),
  detectedAt: timestamp,
  message: z.string(),
  details: z.string().optional().describe('The cause.'),
  cause: z.string().optional().describe('The code of a discard, such as `sessionExpired` or `retention`.'),
  routine: z.boolean().optional().describe('True if the discard needs no confirmation.'),
  lastOccurredAt: timestamp.optional().describe('Set if the entry sums up several discards.'),
  clientId: z.string().optional(),
  shard: z.string().optional(),
  startOffset: z.number().optional(),
  endOffset: z.number().optional().describe('The first offset after the loss.'),
  endOffsetExact: z.boolean().optional().describe('False if the loss may end before `endOffset`.'),
  messageCount: z.number().optional().describe('The number of deleted messages.'),
  messageCountIsExact: z.boolean().optional(),
  queues: z
    .array(z.object({ name: z.string(), messageCount: z.number() }))
    .optional()
    .describe(
      'The ten queues that lost the most: a client id, `$share/GROUP/FILTER`, `$bridge/NAME`, `$delayed`, `$sparkplug/certificates`, a stream or a shard.',
    ),
});
export type DataLoss = z.infer<typeof DataLoss>;

export const DataLossList = listOf(DataLoss).describe('Oldest first, unless `order` is `desc`.');
export type DataLossList = z.infer<typeof DataLossList>;
export const ConfirmedLosses = Result.extend({ confirmed: z.array(DataLoss) });

export const ReloadResult = Result.extend({
  applied: z.array(z.string()).describe('The changed settings that are in effect.'),
  restartRequired: z.array(z.string()).describe('The changed settings that take effect after a restart.'),
  pending: z.array(z.string()).describe('Accepted, but not in effect yet, such as streams that other nodes lack.'),
  file: z.string().optional().describe('The file that the node has read. Absent if it has none.'),
});

export const ClusterReloadResult = Result.extend({
  items: z.array(
    ReloadResult.partial().extend({
      nodeId,
      status: z
        .enum(['reloaded', 'failed', 'unreachable'])
        .describe('`failed`: a setting or a file is invalid. `unreachable`: the outcome is unknown.'),
      message: z.string(),
    }),
  ),
});

export const ShutdownResult = Result.extend({
  nodeId,
  deadlineSeconds: z.number().describe('The longest time that the shutdown takes.'),
});
