// Tells an application whether it is safe to stop its embedded node. Unlike the health checks, these functions report
// the current state without a grace period.

import { fetchMembership } from '@robustmq/meta-raft/client';
import { NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import { assert } from '@robustmq/stdx/assert';
import { type StopAttempt, tryLockForStop } from '../departure/departure-lock.js';
import type { FaultToleranceReport } from '../fault-tolerance/fault-tolerance-monitor.js';
import type { Node } from '../node/node.js';
import { refreshPeers } from '../node/refresh-peers.js';
import { knownMetaEndpoints } from '../rpc-clients/create-meta-client.js';

export interface ClusterStatus {
  /** Undefined until the node has read the metadata. */
  readonly faultTolerance: FaultToleranceReport | undefined;
  /** What is wrong with the cluster now. The health check `cluster` reports problems only after a grace period. */
  readonly problems: string[];
}

/** Never rejects. */
export async function currentClusterStatus({ facts }: Pick<Node, 'facts'>): Promise<ClusterStatus> {
  if (facts.cluster) await refreshPeers(facts.cluster);
  const faultTolerance = await facts.cluster?.faultTolerance.report();
  const observation = facts.cluster?.peers.observation;
  const problem = observation && facts.cluster?.clusterHealth.describeNow(observation);
  const changing = [...(observation?.states ?? [])].flatMap(([node, { phase }]) =>
    phase === 'starting' || phase === 'stopping' ? `node ${node} is ${phase}` : [],
  );
  return { faultTolerance, problems: [...(problem ? [problem] : []), ...changing] };
}

/** Takes the cluster's lock for stopping a node, if this node may stop now. Errors: MetaError, JournalError. */
export async function lockOwnStop({
  config,
  clock,
  tls,
  facts: { meta },
}: Pick<Node, 'config' | 'clock' | 'tls' | 'facts'>): Promise<StopAttempt> {
  assert(meta !== undefined, 'the node has started');
  const identity = { secret: config.grpc.secret, credentials: tls?.client };
  const query = { ...identity, endpoints: await knownMetaEndpoints(config), groups: config.meta.groups };
  const membership = () => fetchMembership(query, { clock });
  return await tryLockForStop(config.node_id, { clock, meta, calls: new NodeCalls(identity), membership });
}
