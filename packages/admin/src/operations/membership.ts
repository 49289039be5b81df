// Gives operations access to the members of the built-in metadata service. It does not use the metadata client, because
// that needs a quorum.

import {
  fetchMembership,
  type MemberEndpoint,
  type MemberStatus,
  type MembershipStatus,
  MetaError,
  removeMember,
} from '@robustmq/meta-raft/client';
import { loadPeerAccess } from '@robustmq/node-runtime/tls';
import { knownMetaEndpoints } from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import type { Services } from './operation.js';
import { conflict, notFound, unavailable, unsafe } from './operation-error.js';
import { checkLeader, isElecting, type Refusal, successorIn } from './quorum-checks.js';

const ELECTION_MS_MAX = 10_000;
const POLL_INTERVAL_MS = 250;

export const IN_ETCD =
  'The metadata is in an external etcd (meta.backend), so no node is a metadata member. Manage and back up etcd with its own tools.';

export interface Membership {
  readonly status: MembershipStatus;
  /** Returns an address with the credentials of this cluster. */
  readonly at: (address: string) => MemberEndpoint;
}

/** Errors: CONFLICT with an external etcd; UNAVAILABLE if no member responds. */
export async function readMembership({ config, clock }: Services<'metadata'>): Promise<Membership> {
  const { meta } = config();
  if (meta.backend === 'etcd') throw conflict(IN_ETCD);
  const { secret, credentials } = await loadPeerAccess(config());
  const endpoints = await knownMetaEndpoints(config());
  const query = { endpoints, groups: meta.groups, secret, credentials };
  const status = await fetchMembership(query, { clock }).catch((error: unknown) => {
    throw unavailable(errorMessage(error), 'Start a majority of the nodes. A starting node waits for the quorum.');
  });
  return { status, at: (address) => ({ address, secret, credentials }) };
}

/** Waits for an election. Errors: UNAVAILABLE without a leader, and those of readMembership(). */
export async function membershipWithLeader(
  services: Services<'metadata'>,
): Promise<Membership & { readonly leader: MemberEndpoint }> {
  const deadlineMs = services.clock.now() + ELECTION_MS_MAX;
  let { status, at } = await readMembership(services);
  while (isElecting(status) && services.clock.now() < deadlineMs) {
    await pause(services.clock, POLL_INTERVAL_MS);
    ({ status, at } = await readMembership(services));
  }
  const refusal = checkLeader(status);
  if (refusal) throw unavailable(refusal.reason, refusal.advice);
  const endpoint = status.members.find(({ id }) => id === status.leader)?.progress?.endpoint;
  if (endpoint === undefined) throw unavailable('The leader of the metadata is being removed.', 'Try again.');
  return { status, at, leader: at(endpoint) };
}

/** Errors: NOT_FOUND. */
export function memberIn({ members }: MembershipStatus, nodeId: number): MemberStatus {
  const found = members.find(({ id }) => id === nodeId);
  if (found) return found;
  throw notFound(
    `Node ${nodeId} is not a metadata member.`,
    `The members are ${members.map(({ id }) => id).join(', ')}.`,
  );
}

/** Errors: CONFLICT. */
export function assertAllowed(refusal: Refusal | undefined): void {
  if (refusal?.unsafe) throw unsafe(refusal.reason, refusal.advice, refusal.unsafe);
  if (refusal) throw conflict(refusal.reason, refusal.advice);
}

/** Returns false if the node was not a member. Errors: CONFLICT, and those of membershipWithLeader(). */
export async function removeFromMembers(node: number, services: Services<'metadata'>): Promise<boolean> {
  const { status, at, leader } = await membershipWithLeader(services);
  // A leader that removes itself may stop before it responds.
  const successor = node === status.leader ? successorIn(status)?.progress?.endpoint : undefined;
  return (
    (await removeMember(node, successor === undefined ? leader : at(successor), { clock: services.clock }).catch(
      asRefusal,
    )) === 'removed'
  );
}

/** The leader checks every change again. */
export function asRefusal(error: unknown): never {
  if (error instanceof MetaError && error.code === 'UNHEALTHY') throw unsafe(error.message, undefined, 'temporary');
  throw error instanceof MetaError && error.next === 'never' ? conflict(error.message) : error;
}
