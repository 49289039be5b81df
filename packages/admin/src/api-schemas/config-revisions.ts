// The configuration that is stored in the cluster.

import * as z from 'zod';
import { nodeId, timestamp, UnreachableNode } from './common-fields.js';

export const ConfigRevision = z.object({
  revision: z.number(),
  createdAt: timestamp,
  user: z.string().describe('The system user who ran the command.'),
  changedSettings: z.array(z.string()),
  rollbackTo: z.number().optional().describe('The earlier revision whose file this one has.'),
});
export type ConfigRevision = z.infer<typeof ConfigRevision>;

export const BrokerConfig = z.object({
  nodeId,
  source: z
    .enum(['stored', 'inherited', 'own'])
    .describe("Where its shared settings are from. `inherited`: from another broker's file, because it has none."),
  revision: z.number().optional().describe('The stored revision that it has adopted.'),
  restartRequired: z.array(z.string()).describe('The changed settings that take effect after a restart.'),
  pending: z.string().optional().describe('Why a change of the streams is not complete.'),
  problem: z.string().optional().describe('Why it does not have the settings that it should have.'),
  withheldBridges: z.record(z.string(), z.string()).describe('The bridges that it cannot run, with the reason.'),
});
export type BrokerConfig = z.infer<typeof BrokerConfig>;

export const ConfigHistory = z.object({
  currentRevision: z.number().optional().describe('Absent if each broker uses its own file.'),
  items: z.array(ConfigRevision).describe('The last 20 revisions, newest first.'),
  brokers: z.array(BrokerConfig),
  unreachableNodes: z.array(UnreachableNode),
});
export type ConfigHistory = z.infer<typeof ConfigHistory>;

export const ConfigRevisionFile = ConfigRevision.extend({
  text: z.string().describe('The TOML file, with its comments. It may have password hashes.'),
});
export type ConfigRevisionFile = z.infer<typeof ConfigRevisionFile>;
