import * as z from 'zod';
import { listOf, nodeId, Result } from './common-fields.js';

export const Member = z.object({
  nodeId,
  address: z.string().describe('The host:port at which the other members reach it.'),
  role: z
    .enum(['leader', 'voter', 'learner'])
    .describe('The leader is a voter too. A learner does not count toward the quorum.'),
  status: z
    .enum(['healthy', 'lagging', 'disconnected', 'unreachable'])
    .describe('`disconnected`: the member is running, but has no contact with a leader.'),
  raftLogLagEntries: z.number().optional().describe('The committed Raft log entries that it has not applied yet.'),
  error: z.string().optional().describe('Why the member is unreachable.'),
});
export type Member = z.infer<typeof Member>;

export const Quorum = z.object({
  available: z.boolean().describe('Whether the metadata has a leader and accepts changes.'),
  voterCount: z.number(),
  requiredVoterCount: z.number(),
  healthyVoterCount: z.number(),
  toleratedVoterFailures: z.number().describe('How many more voters may fail.'),
});
export type Quorum = z.infer<typeof Quorum>;

export const MemberList = listOf(Member)
  .extend({
    metadataBackend: z.enum(['embedded', 'etcd']).describe('With an external etcd, there are no members.'),
    leaderNodeId: nodeId.optional().describe('Absent while there is no leader.'),
    raftTerm: z.number().optional().describe('The Raft term, which increases with every election.'),
    quorum: Quorum.optional().describe('Absent with an external etcd.'),
    message: z.string().describe('A summary, with advice if the quorum is lost.'),
  })
  .describe('Sorted by id. It is also available without a quorum.');
export type MemberList = z.infer<typeof MemberList>;

export const LeadershipTransfer = Result.extend({
  leaderNodeId: nodeId,
  changed: z.boolean().describe('False if the node was already the leader.'),
});
