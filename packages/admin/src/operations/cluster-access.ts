// Gives operations access to the other nodes.

import { NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import { loadPeerAccess } from '@robustmq/node-runtime/tls';
import type { ClusterAccess } from '@robustmq/roles';
import { membershipWithLeader } from './membership.js';
import type { Services } from './operation.js';

export async function nodeCalls({ config }: Services<'metadata'>): Promise<NodeCalls> {
  return new NodeCalls(await loadPeerAccess(config()));
}

export async function clusterAccess(services: Services<'metadata'>): Promise<ClusterAccess> {
  const isEmbedded = services.config().meta.backend === 'embedded';
  return {
    clock: services.clock,
    meta: await services.meta(),
    calls: await nodeCalls(services),
    membership: async () => (isEmbedded ? (await membershipWithLeader(services)).status : undefined),
  };
}
