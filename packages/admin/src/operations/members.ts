// The members of the built-in metadata service, and its snapshot.

import { listJournalNodes } from '@robustmq/journal-engine/client';
import {
  addLearner,
  fetchMemberIdentity,
  fetchSnapshot,
  type MemberStatus,
  type MembershipStatus,
  transferLeadership as moveLeader,
  updateMember as setMemberAddress,
} from '@robustmq/meta-raft/client';
import { formatAddress, isWildcard, parseAddress } from '@robustmq/node-runtime';
import { checkMemberRemoval, memberStateOf, quorumOf, readNodeRows } from '@robustmq/roles';
import * as z from 'zod';
import { nodeId, PAGE } from '../api-schemas/common-fields.js';
import { LeadershipTransfer, Member, MemberList } from '../api-schemas/index.js';
import { plural } from '../peer-queries/status-descriptions.js';
import { force, previewRemoval, type RemovalRequest, withRemovalLock } from './departure-guard.js';
import { itemOperation } from './item-operation.js';
import {
  asRefusal,
  assertAllowed,
  IN_ETCD,
  type Membership,
  memberIn,
  membershipWithLeader,
  readMembership,
  removeFromMembers,
} from './membership.js';
import { type Context, Download, defineOperation } from './operation.js';
import { conflict, invalidField } from './operation-error.js';
import { pageOf } from './paging.js';
import * as quorum from './quorum-checks.js';

const MemberAddress = z.strictObject({
  nodeId: nodeId.min(1),
  address: z.string().max(300).describe('The host:port at which the other members reach its `grpc.bind`.'),
});

function toMember(member: MemberStatus, status: MembershipStatus): Member {
  const { id, address, role, progress, error } = member;
  return {
    nodeId: id,
    address,
    role: id === status.leader ? 'leader' : role,
    status: memberStateOf(member, status),
    raftLogLagEntries: progress?.lag,
    error,
  };
}

export const listMembers = defineOperation({
  summary: 'Lists the metadata members with the leader, the quorum and their lag',
  method: 'GET',
  path: '/cluster/members',
  role: 'view',
  needs: 'metadata',
  input: z.strictObject(PAGE),
  output: MemberList,
  run: async (page, context) => {
    if (context.config().meta.backend === 'etcd')
      return { items: [], metadataBackend: 'etcd' as const, message: IN_ETCD };
    const { status } = await readMembership(context);
    const members = status.members.map((member) => toMember(member, status));
    const voters = quorum.votersOf(status).length;
    const tolerance = quorum.failureTolerance(status);
    const requiredVoterCount = quorumOf(voters);
    const spare = tolerance > 0 ? `${plural(tolerance, 'more voter')} may fail` : 'no further voter may fail';
    const refusal = quorum.checkLeader(status);
    return {
      ...pageOf(members, page, (member) => member.nodeId),
      metadataBackend: 'embedded' as const,
      leaderNodeId: status.leader,
      raftTerm: status.term,
      quorum: {
        available: refusal === undefined,
        voterCount: voters,
        requiredVoterCount,
        healthyVoterCount: tolerance + requiredVoterCount,
        toleratedVoterFailures: Math.max(0, tolerance),
      },
      message: refusal
        ? `${refusal.reason} ${refusal.advice}`
        : `The quorum is ${requiredVoterCount} of ${plural(voters, 'voter')}; ${spare}.${tolerance > 0 ? ' Messages may tolerate fewer failures: see `status`.' : ''}`,
    };
  },
});

const getMember = itemOperation(listMembers, {
  noun: 'metadata member',
  input: z.strictObject({ nodeId }),
  output: Member,
});

export const addMember = defineOperation({
  summary: 'Adds a metadata member as a learner; it becomes a voter once it runs and has caught up',
  method: 'POST',
  path: '/cluster/members',
  status: 201,
  role: 'admin',
  needs: 'metadata',
  input: MemberAddress,
  run: async (input, context) => {
    const id = input.nodeId;
    const address = peerAddress(input.address);
    const membership = await membershipWithLeader(context);
    const { status, leader } = membership;
    const existing = status.members.find((member) => member.id === id);
    if (existing)
      throw conflict(
        `Node ${id} is already a member, at ${existing.address}.`,
        'A new member needs an id that was never used. To correct an address, run `members update`.',
      );
    const occupant = await occupantOf(address, membership, context);
    assertAllowed(quorum.checkAddressIsFree(status, { id, address, occupant }));
    await addLearner({ id, address }, leader, { clock: context.clock }).catch(asRefusal);
    const peers = [...status.members, { id, address }].map((member) => `${member.id} = "${member.address}"`);
    return {
      message: `Node ${id} is a learner, and becomes a voter once it has caught up. Start it with an empty data_path, node_id = ${id}, meta.join = true and meta.peers = { ${peers.join(', ')} }.`,
    };
  },
  audit: (input) => `added node ${input.nodeId} at ${input.address} as a metadata member`,
});

export const updateMember = defineOperation({
  summary: 'Changes the address of a metadata member',
  method: 'PATCH',
  path: '/cluster/members/{nodeId}',
  role: 'admin',
  needs: 'metadata',
  input: MemberAddress,
  run: async (input, context) => {
    const id = input.nodeId;
    const address = peerAddress(input.address);
    const membership = await membershipWithLeader(context);
    const { status, leader } = membership;
    // The listed address may be a fallback from meta.peers, so an equal address is stored too.
    const isSame = memberIn(status, id).address === address;
    const occupant = await occupantOf(address, membership, context);
    if (!isSame) assertAllowed(quorum.checkAddressChange(status, { id, address, occupant }));
    await setMemberAddress({ id, address }, leader, { clock: context.clock }).catch(asRefusal);
    const unverified = `Node ${id} does not respond at ${address} yet. Start it there, and check \`members list\`.`;
    return {
      message: `Node ${id} has the address ${address}. List it in join or meta.peers on all nodes.`,
      warnings: occupant === undefined ? [unverified] : [],
    };
  },
  audit: (input) => `changed the address of the metadata member ${input.nodeId} to ${input.address}`,
});

export const removeMember = defineOperation({
  summary: 'Removes a metadata member for good, which also stops its process unless that runs without the meta role',
  method: 'DELETE',
  path: '/cluster/members/{nodeId}',
  role: 'admin',
  needs: 'metadata',
  input: z.strictObject({ nodeId, force }),
  preview: async (request, context) => {
    const { nodeId: id } = request;
    const { member, warnings, keepsRunning } = await planRemoval(request, context);
    if (keepsRunning)
      return {
        message: `Node ${id} would give up its vote for good, and keep its other roles.`,
        wouldDelete: { members: 1 },
        warnings,
      };
    const stops = member.progress === undefined ? '' : ', and its process would stop';
    return {
      message: `Node ${id} would be removed from the metadata members${stops}. It could rejoin only with a new id and a new data directory.`,
      wouldDelete: { members: 1 },
      warnings: [...(await previewRemoval(request, context, checkMemberRemoval)), ...warnings],
    };
  },
  run: async (request, context) => {
    const { nodeId: id } = request;
    const { warnings, keepsRunning } = await planRemoval(request, context);
    // Its replicas and clients stay, and planRemoval() has checked the quorum.
    const check = keepsRunning ? () => undefined : checkMemberRemoval;
    const forced = await withRemovalLock(request, context, () => removeFromMembers(id, context), check);
    return {
      message: `Node ${id} is no longer a metadata member. ${keepsRunning ? 'It keeps its other roles.' : 'Its id cannot be reused.'}`,
      warnings: [...forced, ...warnings],
    };
  },
  audit: (input) => `removed node ${input.nodeId} from the metadata members${input.force ? ', by force' : ''}`,
});

async function planRemoval({ nodeId: id }: RemovalRequest, context: Context<'metadata'>) {
  const { status } = await membershipWithLeader(context);
  const member = memberIn(status, id);
  assertAllowed(quorum.checkRemoval(status, member)); // even if forced, because only `recover` restores a quorum
  const remaining = quorum.votersOf(status).filter((voter) => voter.id !== id);
  const journal = (await listJournalNodes(await context.meta())).find(({ node }) => node === id);
  const warnings: string[] = [];
  if (member.role === 'voter' && quorum.failureTolerance(status, remaining) === 0)
    warnings.push(`With ${plural(remaining.length, 'voter')} left, one more failure loses the quorum.`);
  const row = (await readNodeRows(await context.meta())).find((one) => one.id === id);
  const keepsRunning = row?.registration?.roles.includes('meta') === false;
  if (keepsRunning) return { member, warnings, keepsRunning };
  if (journal !== undefined && journal.alone > 0)
    warnings.push(
      `Node ${id} has the only replica of ${plural(journal.alone, 'shard')}. Those messages are unavailable until it runs again without the meta role: keep its data directory.`,
    );
  else if (journal !== undefined && journal.mode === 'serves')
    warnings.push(
      `Node ${id} is still a journal node, and the others count on its disk. To finish its removal, run \`nodes delete ${id}\`.`,
    );
  return { member, warnings, keepsRunning };
}

export const transferLeadership = defineOperation({
  summary: 'Makes another voter the leader of the metadata',
  method: 'POST',
  path: '/cluster/members/transfer-leadership',
  role: 'operate',
  needs: 'metadata',
  input: z.strictObject({ nodeId: nodeId.optional().describe('By default, the healthy voter with the least lag.') }),
  output: LeadershipTransfer,
  run: async (input, context) => {
    const { status, leader } = await membershipWithLeader(context);
    const target = input.nodeId === undefined ? quorum.successorIn(status) : memberIn(status, input.nodeId);
    if (target === undefined)
      throw conflict(`No healthy voter can take over from node ${status.leader}.`, 'See `members list`.');
    if (target.id === status.leader)
      return { message: `Node ${target.id} is already the leader.`, leaderNodeId: target.id, changed: false };
    assertAllowed(quorum.checkTransfer(status, target));
    await moveLeader(target.id, leader, { clock: context.clock }).catch(asRefusal);
    const { leader: leaderNodeId = target.id } = (await membershipWithLeader(context)).status;
    const warnings = leaderNodeId === target.id ? [] : [`Node ${target.id} did not win the election.`];
    return { message: `Node ${leaderNodeId} is the leader.`, warnings, leaderNodeId, changed: true };
  },
  audit: (_, { leaderNodeId, changed }) =>
    changed ? `transferred the leadership of the metadata to node ${leaderNodeId}` : undefined,
});

export const getSnapshot = defineOperation({
  summary: 'Downloads a snapshot of the metadata for `restore`; it contains password hashes, but no messages',
  method: 'GET',
  path: '/cluster/snapshot',
  role: 'admin',
  needs: 'metadata',
  output: Download,
  run: async (_, context) => {
    const { leader } = await membershipWithLeader(context);
    return { filename: 'metadata.snapshot', content: fetchSnapshot(leader, { clock: context.clock }) };
  },
  audit: () => 'saved a snapshot of the metadata',
});

/** Errors: INVALID_REQUEST. */
function peerAddress(text: string): string {
  const address = parseAddress(text);
  if (address === undefined || address.port === 0 || !/^[\w.:%-]+$/.test(address.host))
    throw invalidField('address', 'must be host:port, such as node4.example.net:1228');
  if (isWildcard(address.host)) throw invalidField('address', `other nodes cannot connect to ${address.host}`);
  return formatAddress(address);
}

async function occupantOf(
  address: string,
  { status, at }: Membership,
  { clock }: Context<'metadata'>,
): Promise<quorum.Occupant> {
  const found = await fetchMemberIdentity(at(address), { clock });
  return found && (found.clusterId === status.clusterId ? found.id : 'another cluster');
}

export const memberOperations = {
  listMembers,
  getMember,
  addMember,
  updateMember,
  removeMember,
  transferLeadership,
  getSnapshot,
};
