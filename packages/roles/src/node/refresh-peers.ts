import type { ClusterView } from './node.js';

/**
 * The timeout for refreshing the node table. It leaves time for the probes and the health checks within the caller's
 * timeout.
 */
const LIST_MS_MAX = 500;

/** Probes all peers, including those that have just registered. Never rejects. */
export async function refreshPeers({ nodeTable, peers }: Pick<ClusterView, 'nodeTable' | 'peers'>): Promise<void> {
  await nodeTable.refresh({ afterMs: LIST_MS_MAX });
  await peers.refresh(0);
}
