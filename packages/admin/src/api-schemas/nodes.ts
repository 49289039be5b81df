import * as z from 'zod';
import { listOf, nodeId, Result, respondingNodeId, unreachableNodes } from './common-fields.js';
import { NodeSummary } from './overview.js';

export const NodeList = listOf(NodeSummary)
  .extend({ unreachableNodes })
  .describe('Sorted by id. Includes the nodes that do not respond.');

export const NodeRemoval = Result.extend({
  done: z.boolean().describe('If false, repeat the request until the replicas have been re-created.'),
  removedFromMetadata: z.boolean().describe('Whether this request removed the node from the metadata members.'),
  replicasLeftToMove: z.number().optional().describe('Absent unless the node is a journal node.'),
});

export const Decommission = Result.extend({
  done: z.boolean().describe('If false, repeat the request, on any node that stays.'),
  phase: z.enum(['movingReplicas', 'movingClients', 'stopping', 'done']),
  segmentsLeftToMove: z.number(),
});
export type Decommission = z.infer<typeof Decommission>;

export const Rebalancing = Result.extend({
  nodes: z.array(z.object({ nodeId, disconnectedClients: z.number() })).describe('Empty if the clients are balanced.'),
});
export type Rebalancing = z.infer<typeof Rebalancing>;

export const Setting = z.object({
  key: z.string().describe('The dotted name, such as `mqtt.acl.default`.'),
  value: z.string().describe('The value as TOML. Secrets are redacted.'),
  source: z.string().describe('A file and line, an environment variable, or a flag.'),
});

export const SettingList = z
  .object({
    respondingNodeId,
    items: z.array(Setting).describe('The values in effect.'),
    pendingRestart: z
      .array(Setting.omit({ source: true }).partial({ value: true }))
      .optional()
      .describe('The new values that await a restart. A setting that will be unset has no value.'),
  })
  .describe('The settings of the responding node that are set explicitly. All others have their defaults.');
export type SettingList = z.infer<typeof SettingList>;
