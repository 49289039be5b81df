// Changes the metadata membership. Any member forwards a change to the leader, which refuses it if too few voters are
// running. All functions reject with a MetaError; retry if the outcome is unknown.

import type { ServiceError } from '@grpc/grpc-js';
import { check, MetaError } from '../errors.js';
import { callMember, checkEndpoint, type MemberCall, type MemberEndpoint } from './call-member.js';
import { NODE_ID_KEY } from './grpc-metadata-keys.js';
import { type ClockDeps, checkOptions, clockOf } from './option-types.js';
import { fromRpcFailure } from './rpc-status.js';

/** A change needs a leader and a quorum. */
const TIMEOUT_MS = 10_000;

export interface MemberOptions {
  readonly id: number;
  /** host:port */
  readonly address: string;
}

/**
 * Adds a learner, which does not count toward the quorum. It requests its promotion once it has caught up.
 * Errors: MEMBER_EXISTS, REMOVED, UNHEALTHY, and those of every MetaClient call.
 */
export async function addLearner(member: MemberOptions, via: MemberEndpoint, deps: ClockDeps = {}): Promise<void> {
  const { id, address } = checkOptions('member', member, { required: ['id', 'address'] });
  await change(via, deps, ({ cluster, metadata, options, done }) => {
    metadata.set(NODE_ID_KEY, String(id));
    cluster.memberAdd({ peerURLs: [`http://${address}`], isLearner: true }, metadata, options, done);
  });
}

/**
 * Changes a member's address.
 * Errors: MEMBER_NOT_FOUND, MEMBER_EXISTS, and those of every MetaClient call.
 */
export async function updateMember(member: MemberOptions, via: MemberEndpoint, deps: ClockDeps = {}): Promise<void> {
  const { id, address } = checkOptions('member', member, { required: ['id', 'address'] });
  await change(via, deps, ({ cluster, metadata, options, done }) =>
    cluster.memberUpdate({ ID: String(id), peerURLs: [`http://${address}`] }, metadata, options, done),
  );
}

/**
 * Removes a node, so that it no longer counts toward the quorum. A leader first transfers its leadership.
 * Errors: UNHEALTHY, and those of every MetaClient call.
 */
export async function removeMember(
  nodeId: number,
  via: MemberEndpoint,
  deps: ClockDeps = {},
): Promise<'removed' | 'unknown'> {
  check.integer('nodeId', nodeId);
  try {
    await change(via, deps, ({ cluster, metadata, options, done }) =>
      cluster.memberRemove({ ID: String(nodeId) }, metadata, options, done),
    );
    return 'removed';
  } catch (error) {
    if (error instanceof MetaError && error.code === 'MEMBER_NOT_FOUND') return 'unknown';
    throw error;
  }
}

/**
 * Only the leader serves this call. Resolves when it has stepped down.
 * Errors: NOT_LEADER, BAD_TRANSFEREE, and those of every MetaClient call.
 */
export async function transferLeadership(nodeId: number, leader: MemberEndpoint, deps: ClockDeps = {}): Promise<void> {
  check.integer('nodeId', nodeId);
  await change(leader, deps, ({ maintenance, metadata, options, done }) =>
    maintenance.moveLeader({ targetID: String(nodeId) }, metadata, options, done),
  );
}

async function change(via: MemberEndpoint, deps: ClockDeps, send: (call: MemberCall<unknown>) => void): Promise<void> {
  await callMember(checkEndpoint(via), { clock: clockOf(deps), timeoutMs: TIMEOUT_MS }, send).catch(
    (failure: ServiceError) => {
      throw fromRpcFailure(failure, via.address);
    },
  );
}
