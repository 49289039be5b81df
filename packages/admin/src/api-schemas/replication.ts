import * as z from 'zod';
import { nodeId, Preview, Result } from './common-fields.js';

export const Reassignment = z.object({
  message: z.string().describe('A summary of the remaining work.'),
  done: z.boolean().describe('All replicas are in place.'),
  replicationFactor: z.number().describe('The factor that was set for the cluster, or else the highest of any shard.'),
  rebalancing: z.boolean(),
  bytesPerSecond: z.number().optional().describe('The copy rate that was requested for this change.'),
  shardsToUpdate: z
    .number()
    .describe('The shards that must still start a segment with another factor or on other nodes.'),
  replicasToCopy: z.number().describe('Counts closed segments only, so it can grow until `shardsToUpdate` is 0.'),
  bytesToCopy: z.number().describe('The size of `replicasToCopy`.'),
  replicasToDelete: z.number().describe('The surplus replicas of closed segments.'),
  blockedSegments: z.number().describe('The segments that lack a replica until a node returns or has free space.'),
  unavailableNodeIds: z.array(nodeId).describe('The offline or full nodes for which the work may be waiting.'),
  nodes: z.array(
    z.object({
      nodeId,
      zone: z.string().optional(),
      sizeBytes: z.number().describe('The size of the closed segments on the node.'),
      plannedSizeBytes: z.number().describe('The same when the work is done.'),
    }),
  ),
});
export type Reassignment = z.infer<typeof Reassignment>;

export const StartedReassignment = Result.extend({ reassignment: Reassignment });
export type StartedReassignment = z.infer<typeof StartedReassignment>;

export const ReassignmentPreview = Preview.extend({ reassignment: Reassignment });
export type ReassignmentPreview = z.infer<typeof ReassignmentPreview>;
