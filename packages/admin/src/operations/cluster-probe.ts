// Reads the topology for a decision about a stop or a removal. It asks every node, because a node stays registered for
// some seconds after a crash, and during its shutdown.

import type { MembershipStatus } from '@robustmq/meta-raft/client';
import { listNodes, type NodeRecord } from '@robustmq/node-runtime';
import { type BrokerSummary, NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import { loadRpcTls } from '@robustmq/node-runtime/tls';
import { type ClusterTopology, readTopology } from '@robustmq/roles';
import { membershipWithLeader } from './membership.js';
import type { Services } from './operation.js';
import { metadataOf } from './quorum-checks.js';

export interface ProbedNode extends NodeRecord {
  /** Undefined if the node does not respond. */
  readonly summary: BrokerSummary | undefined;
  readonly isStopping: boolean;
}

export interface ProbedCluster {
  readonly topology: ClusterTopology;
  readonly registered: readonly ProbedNode[];
  /** Undefined with an external etcd. */
  readonly membership: MembershipStatus | undefined;
}

export async function nodeCalls({ config }: Services<'metadata'>): Promise<NodeCalls> {
  const { secret, tls } = config().grpc;
  return new NodeCalls({ secret, credentials: (await loadRpcTls(tls))?.client });
}

/**
 * `leaving` counts as running for as long as it is registered, because it may only be slow. Errors: UNAVAILABLE;
 * MetaError; JournalError.
 */
export async function probeCluster(leaving: number, services: Services<'metadata'>): Promise<ProbedCluster> {
  const isEmbedded = services.config().meta.backend === 'embedded';
  const membership = isEmbedded ? (await membershipWithLeader(services)).status : undefined;
  const metadata = membership && metadataOf(membership);
  const members = metadata && [...metadata.voters, ...metadata.learners];
  const [meta, calls] = [await services.meta(), await nodeCalls(services)];
  const probe = async (node: NodeRecord): Promise<ProbedNode> => {
    const { grpc } = node.addresses;
    const summary = grpc === undefined ? undefined : await calls.broker(grpc, node.nodeId).catch(() => undefined);
    const isRemoved = node.roles.includes('meta') && members?.includes(node.nodeId) === false;
    return {
      ...node,
      summary,
      isStopping: isRemoved || /^not ready: (closing |.*process: )/.test(summary?.state ?? ''),
    };
  };
  const registered = await Promise.all((await listNodes(meta)).map(probe));
  const others = (matches: (node: ProbedNode) => boolean | undefined) =>
    registered.filter((node) => node.nodeId !== leaving && matches(node)).map(({ nodeId }) => nodeId);
  const topology = await readTopology(
    meta,
    metadata,
    others(({ summary }) => summary === undefined),
  );
  const notReady = others(({ summary }) => summary?.state.startsWith('not ready'));
  const brokers = { ...topology.brokers, healthy: topology.brokers.healthy.filter((id) => !notReady.includes(id)) };
  return { topology: { ...topology, metadata, brokers }, registered, membership };
}
