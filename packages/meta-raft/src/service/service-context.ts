import type { Clock } from '@robustmq/stdx/clock';
import type { Prng } from '@robustmq/stdx/prng';
import type { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { RequestLimits } from '../client/call-to-command-mapping.js';
import type { StateAccess } from '../client/state-access-interface.js';
import type { ResponseHeader } from '../gen/etcdserverpb/rpc.js';
import type { EtcdClientQuota } from './etcd-client-quota.js';
import type { StorageAccess } from './maintenance-storage-interface.js';
import type { ClusterAccess } from './membership-operations-interface.js';

/** The etcd API version reported to clients. */
export const API_VERSION = '3.5.0';

export interface ServiceMember {
  readonly id: number;
  /** The host:port of the member's gRPC server, which serves both peers and clients. */
  readonly address: string;
  readonly role: 'voter' | 'learner';
}

/** The cluster and this member, as reported by the etcd API. */
export interface MemberView {
  /** A 64-bit decimal number, identical on all members. */
  readonly clusterId: string;
  readonly memberId: number;
  readonly term: number;
  readonly leader: number | undefined;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly members: readonly ServiceMember[];
  /** The members that are low on disk space. Only the leader knows about its peers. */
  readonly shortMembers: readonly number[];
}

/** The shared dependencies of the etcd API handlers. */
export interface ServiceContext {
  /** The configured cluster name. */
  readonly clusterName?: string;
  readonly access: StateAccess;
  /** Membership operations; absent if the membership cannot change. */
  readonly cluster?: ClusterAccess;
  /** Absent for an in-memory state. */
  readonly storage?: StorageAccess;
  /** Returns the current view. */
  readonly view: () => MemberView;
  /** Returns only the fields for response headers, which is cheaper than view(). */
  readonly stamp: () => Pick<MemberView, 'clusterId' | 'memberId' | 'term'>;
  /** Resolves when this node is no longer the leader. */
  readonly transferLeadership: (to: number) => Promise<void>;
  /** The shared secret that the node's gRPC server requires, if any. */
  readonly secret?: string | undefined;
  /** Logs rejected joins, because this node's operator may not see the rejected node's log. */
  readonly refusals?: RateLimitedLog;
  /** Shared by all groups of a node. Absent for an in-memory state. */
  readonly quota?: EtcdClientQuota;
  readonly limits: RequestLimits;
  readonly clock: Clock;
  /** Generates lease ids. */
  readonly prng: Prng;
}

/** `revision` is the revision at which the request was served; by default the latest. */
export function responseHeader(context: ServiceContext, revision?: number): ResponseHeader {
  const { clusterId, memberId, term } = context.stamp();
  return {
    clusterId,
    memberId: String(memberId),
    revision: revision ?? context.access.state.versions.revision,
    raftTerm: term,
  };
}
