// Decides whether a change of the metadata membership is safe. The leader checks again that enough voters are running,
// but it does not consider lag or addresses, and its error cannot name the nodes.

import type { MemberStatus, MembershipStatus } from '@robustmq/meta-raft/client';
import { isLoopback, parseAddress } from '@robustmq/node-runtime';
import { memberStateOf, metadataOf, outagesWithout, quorumOf } from '@robustmq/roles';
import { nodeSubject } from './node-sentence.js';

export interface Refusal {
  readonly reason: string;
  readonly advice: string;
  /** Set if the request is valid, but endangers the quorum. */
  readonly unsafe?: 'temporary' | 'permanent';
}

/** What responds at an address: a member of this cluster, a node of another cluster, or nothing. */
export type Occupant = number | 'another cluster' | undefined;

export const votersOf = ({ members }: MembershipStatus): MemberStatus[] =>
  members.filter(({ role }) => role === 'voter');

/** The number of further voters that may fail. Negative if too few are healthy now. */
export function failureTolerance(status: MembershipStatus, voters = votersOf(status)): number {
  return voters.filter((voter) => memberStateOf(voter, status) === 'healthy').length - quorumOf(voters.length);
}

/** Whether there is no leader, although enough voters are running to elect one. */
export function isElecting(status: MembershipStatus): boolean {
  const voters = votersOf(status);
  return status.leader === undefined && voters.filter(({ progress }) => progress).length >= quorumOf(voters.length);
}

/** Every change needs a leader. */
export function checkLeader(status: MembershipStatus): Refusal | undefined {
  if (status.leader !== undefined) return undefined;
  const voters = votersOf(status);
  const down = voters.filter(({ progress }) => progress === undefined);
  const responding = voters.length - down.length;
  const quorum = quorumOf(voters.length);
  if (isElecting(status))
    return {
      reason: 'The metadata has no leader, although enough voters are running.',
      advice: 'An election takes a few seconds. If this persists, check the network between the nodes.',
    };
  return {
    reason: `The metadata has no quorum: it needs ${quorum} of its ${voters.length} voters, but ${responding} can be reached.`,
    advice: `Start ${names(down)}. If a majority is permanently lost, run \`recover\` (docs/recovery.md).`,
  };
}

export function checkRemoval(status: MembershipStatus, member: MemberStatus): Refusal | undefined {
  if (member.role === 'learner') return undefined;
  const remaining = votersOf(status).filter(({ id }) => id !== member.id);
  if (remaining.length === 0)
    return {
      reason: `${nodeSubject(member.id)} is the only voter, and the metadata would be lost with it.`,
      advice: 'Add another member first, and wait until `members list` shows it as a voter.',
      unsafe: 'permanent',
    };
  if (outagesWithout({ metadata: metadataOf(status) }, { nodes: [member.id], kind: 'removal' }).length === 0)
    return undefined;
  const impaired = remaining.filter((voter) => memberStateOf(voter, status) !== 'healthy');
  const needed = `${quorumOf(remaining.length)} of the remaining ${remaining.length}`;
  return {
    reason: `Removing node ${member.id} would lose the quorum of ${needed} voters: ${describeImpaired(impaired, status)}.`,
    advice: adviceFor(impaired),
    unsafe: 'temporary',
  };
}

export function checkTransfer(status: MembershipStatus, target: MemberStatus): Refusal | undefined {
  if (target.role === 'learner')
    return {
      reason: `${nodeSubject(target.id)} is a learner, and only a voter can be the leader.`,
      advice: 'It becomes a voter once it is running and has caught up.',
    };
  if (memberStateOf(target, status) === 'healthy') return undefined;
  return {
    reason: `Leadership cannot be transferred: ${describeImpaired([target], status)}.`,
    advice: 'Choose a voter that `members list` shows as healthy.',
    unsafe: 'temporary',
  };
}

/** Returns the healthy voter with the least lag, other than the leader. */
export function successorIn(status: MembershipStatus): MemberStatus | undefined {
  return votersOf(status)
    .filter((voter) => voter.id !== status.leader && memberStateOf(voter, status) === 'healthy')
    .sort((one, other) => (one.progress?.lag ?? 0) - (other.progress?.lag ?? 0))[0];
}

interface AddressChange {
  readonly id: number;
  readonly address: string;
  readonly occupant: Occupant;
}

/** An unreachable address is safe for a new member, because a learner does not count toward the quorum. */
export function checkAddressIsFree(
  { members }: MembershipStatus,
  { id, address, occupant }: AddressChange,
): Refusal | undefined {
  const holder = occupant ?? members.find((member) => member.address === address)?.id ?? id;
  if (holder === id) return undefined;
  if (holder === 'another cluster')
    return { reason: `A node of another cluster responds at ${address}.`, advice: 'Check the address.' };
  return {
    reason: `${address} is the address of node ${holder}.`,
    advice: `Check the address. If node ${holder} is permanently lost, remove it first.`,
  };
}

/** A stopped member may get any free address, because the quorum already does without it. */
export function checkAddressChange(status: MembershipStatus, change: AddressChange): Refusal | undefined {
  const { id, address, occupant } = change;
  const isLocal = (text: string) => isLoopback(parseAddress(text)?.host ?? '');
  const peers = status.members.filter((member) => member.id !== id);
  if (isLocal(address) && peers.length > 0 && !peers.some((peer) => isLocal(peer.address)))
    return {
      reason: `${address} is a loopback address, which ${names(peers)} cannot reach.`,
      advice: `Use the address of node ${id} on the network.`,
    };
  const endpoint = status.members.find((member) => member.id === id)?.progress?.endpoint;
  if (occupant !== undefined || endpoint === undefined) return checkAddressIsFree(status, change);
  return {
    reason: `${nodeSubject(id)} is running at ${endpoint} and does not respond at ${address}, so its peers would lose contact with it.`,
    advice:
      peers.length === 0
        ? 'Check the address. Restart the node at its new address first.'
        : 'Check the address. To move the node, stop it first.',
  };
}

function describeImpaired(members: readonly MemberStatus[], status: MembershipStatus): string {
  const describe = (member: MemberStatus) => {
    const state = memberStateOf(member, status);
    if (state === 'lagging') return `node ${member.id} is ${member.progress?.lag} entries behind`;
    return `node ${member.id} ${state === 'unreachable' ? 'is unreachable' : 'has no contact with the leader'}`;
  };
  return members.map(describe).join(', and ');
}

function adviceFor(impaired: readonly MemberStatus[]): string {
  const down = impaired.filter(({ progress }) => progress === undefined);
  return down.length > 0
    ? `Start ${names(down)} first, or remove ${down.length === 1 ? 'it' : 'them'} if permanently lost.`
    : `Wait until \`members list\` shows ${names(impaired)} as healthy.`;
}

const names = (members: readonly MemberStatus[]): string => members.map(({ id }) => `node ${id}`).join(' and ');
