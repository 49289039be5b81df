// Changes the metadata membership. Any member forwards a change to the leader, which refuses it if too few voters are
// running. All functions reject with a MetaError; retry if the outcome is unknown.

import type { ServiceError } from '@grpc/grpc-js';
import type { Clock } from '@robustmq/stdx/clock';
import { MetaError } from '../errors.js';
import { callMember, type MemberCall, type MemberEndpoint } from './call-member.js';
import { NODE_ID_KEY } from './grpc-metadata-keys.js';
import { fromRpcFailure } from './rpc-status.js';

/** A change needs a leader and a quorum. */
const TIMEOUT_MS = 10_000;

interface Deps {
  readonly clock: Clock;
}

interface MemberAddress {
  readonly id: number;
  /** host:port */
  readonly address: string;
}

/** Adds a learner, which does not count toward the quorum. It requests its promotion once it has caught up. */
export function addLearner({ id, address }: MemberAddress, via: MemberEndpoint, deps: Deps): Promise<void> {
  return change(via, deps, ({ cluster, metadata, options, done }) => {
    metadata.set(NODE_ID_KEY, String(id));
    cluster.memberAdd({ peerURLs: [`http://${address}`], isLearner: true }, metadata, options, done);
  });
}

export function updateMember({ id, address }: MemberAddress, via: MemberEndpoint, deps: Deps): Promise<void> {
  return change(via, deps, ({ cluster, metadata, options, done }) =>
    cluster.memberUpdate({ ID: String(id), peerURLs: [`http://${address}`] }, metadata, options, done),
  );
}

/** Removes a node, so that it no longer counts toward the quorum. A leader first transfers its leadership. */
export async function removeMember(node: number, via: MemberEndpoint, deps: Deps): Promise<'removed' | 'unknown'> {
  try {
    await change(via, deps, ({ cluster, metadata, options, done }) =>
      cluster.memberRemove({ ID: String(node) }, metadata, options, done),
    );
    return 'removed';
  } catch (error) {
    if (error instanceof MetaError && error.code === 'MEMBER_NOT_FOUND') return 'unknown';
    throw error;
  }
}

/** Only the leader serves this call. Resolves when it has stepped down. */
export function transferLeadership(to: number, leader: MemberEndpoint, deps: Deps): Promise<void> {
  return change(leader, deps, ({ maintenance, metadata, options, done }) =>
    maintenance.moveLeader({ targetID: String(to) }, metadata, options, done),
  );
}

async function change(via: MemberEndpoint, { clock }: Deps, send: (call: MemberCall<unknown>) => void): Promise<void> {
  await callMember(via, { clock, timeoutMs: TIMEOUT_MS }, send).catch((failure: ServiceError) => {
    throw fromRpcFailure(failure, via.address);
  });
}
