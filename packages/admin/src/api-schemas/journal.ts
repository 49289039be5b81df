import * as z from 'zod';
import { listOf, nodeId, Result } from './common-fields.js';

export const JournalNode = z.object({
  nodeId,
  zone: z.string().optional(),
  online: z.boolean(),
  draining: z.boolean(),
  segmentReplicaCount: z.number().describe('The segments of which the node stores a replica.'),
  shardsLedCount: z.number().describe('The shards whose appends the node coordinates.'),
  singleReplicaShardCount: z.number().describe('The shards that have their only replica on this node.'),
  fullyReplicatedOnOtherNodes: z
    .boolean()
    .describe('The other nodes have enough replicas of all its segments to do without it.'),
  filesAwaitingDeletion: z.number().describe('Obsolete files that the node has not deleted yet.'),
  failedDisks: z.array(z.string()).describe('The directories of its failed disks.'),
});
export type JournalNode = z.infer<typeof JournalNode>;

export const JournalNodeList = listOf(JournalNode).describe('Sorted by id. Empty if no node runs the journal.');
export type JournalNodeList = z.infer<typeof JournalNodeList>;

export const JournalShard = z.object({
  name: z.string(),
  writerNodeId: nodeId.optional().describe('The node that coordinates the appends.'),
  replicationFactor: z.number(),
  replicaNodeIds: z.array(nodeId).describe('The nodes that store the newest segment. Older ones may be elsewhere.'),
  unavailableReplicaNodeIds: z.array(nodeId).describe('Those that are offline, or that the writer cannot reach.'),
  segmentCount: z.number(),
  underReplicatedSegments: z.number().describe('The segments with fewer online replicas than the factor.'),
});
export type JournalShard = z.infer<typeof JournalShard>;

export const JournalShardList = listOf(JournalShard).describe('Sorted by name. Empty if no node runs the journal.');

export const JournalReplication = z.object({
  highestReplicationFactor: z.number().describe('The highest replication factor of any shard.'),
  worstShardAvailableReplicas: z
    .number()
    .optional()
    .describe('The usable replicas of the message shard that lacks the most. Absent for a single node.'),
  underReplicatedSegments: z.number(),
});
export type JournalReplication = z.infer<typeof JournalReplication>;

export const JournalDrain = Result.extend({
  blockedBy: z
    .enum(['noOtherNode', 'unreplicatedShards'])
    .optional()
    .describe('Present if the node is marked for draining, but its data cannot move yet.'),
});
export type JournalDrain = z.infer<typeof JournalDrain>;
