// Startup checks for identity conflicts: a copied data directory, a duplicate node id, or the wrong cluster.

import {
  advertisedGrpcAddress,
  formatAddress,
  type NodeRecord,
  PeerLiveness,
  parseAddress,
  RuntimeError,
} from '@robustmq/node-runtime';
import type { Node } from '../node/node.js';

/**
 * Fails startup if another process runs on a copy of this data directory. The two processes would keep replacing each
 * other. The check probes `grpc`, this node's registered address, for a process with the same data directory id.
 * Errors: NODE_ID_TAKEN.
 */
export async function assertNotCopiedDirectory(node: Node, grpc: string | undefined): Promise<'absent' | 'unknown'> {
  const { config, directory, clock, tls, processId } = node;
  if (grpc === undefined) return 'absent';
  const peers = new PeerLiveness({ credentials: tls?.client, clock });
  const found = await peers.findDirectory(grpc, { directoryId: directory.id, askedBy: processId });
  peers.close();
  if (found !== 'in use') return found;
  throw new RuntimeError(
    'NODE_ID_TAKEN',
    `node ${config.node_id} runs at ${grpc}, and ${directory.path} is a copy of its data directory. Nodes cannot share a data directory: start this node with ${config.join ? '' : 'another node_id and '}an empty directory`,
  );
}

/**
 * Whether the process that registered this node's data directory has exited. At another address, it may instead run on
 * the original of a copy, and be slow or cut off. Errors: NODE_ID_TAKEN.
 */
export async function hasExited(node: Node, { addresses: { grpc } }: NodeRecord): Promise<boolean> {
  const boundPort = parseAddress(node.addresses.get('grpc') ?? '')?.port ?? 0;
  const own = formatAddress(advertisedGrpcAddress(node.config, boundPort));
  return (await assertNotCopiedDirectory(node, grpc)) === 'absent' || grpc === own;
}

/**
 * Checks a node without the meta role against the registered nodes. Fails if `meta.peers` belong to another cluster. If
 * a running node has the same id, that node is notified; it may be about to stop. Errors: CONFIG_INVALID.
 */
export async function describeNode(node: Node, registered: readonly NodeRecord[]): Promise<void> {
  const { config, clock, tls, directory, processId } = node;
  const { cluster_name: clusterName, node_id: nodeId } = config;
  // Only metadata nodes are compared, because any other node may itself have the wrong cluster name.
  const metaNodes = registered.filter(({ roles }) => roles.includes('meta'));
  const foreign = metaNodes.find(({ cluster }) => cluster !== undefined && cluster !== clusterName);
  const duplicate = registered.find((one) => one.nodeId === nodeId && one.dataDirectoryId !== directory.id);
  const grpc = (foreign ?? duplicate)?.addresses['grpc'];
  if (grpc !== undefined) {
    const peers = new PeerLiveness({ credentials: tls?.client, clock });
    await peers.introduce(grpc, { clusterName, nodeId, processId });
    peers.close();
  }
  if (foreign === undefined) return;
  const text = `the nodes of meta.peers belong to the cluster "${foreign.cluster}", and this one to "${clusterName}": correct cluster_name or meta.peers`;
  throw new RuntimeError('CONFIG_INVALID', text);
}
