// Startup checks for identity conflicts: a copied data directory, a duplicate node id, or the wrong cluster.

import {
  advertisedGrpcAddress,
  formatAddress,
  type NodeRecord,
  PeerLiveness,
  parseAddress,
  RuntimeError,
} from '@robustmq/node-runtime';
import { type MetaStatus, type Node, runsRole } from '../../node/node.js';

/**
 * Fails startup if another process runs on a copy of this data directory. The two processes would keep replacing each
 * other. The check probes `grpc`, this node's registered address, for a process with the same data directory id.
 * Errors: NODE_ID_TAKEN.
 */
export async function assertNotCopiedDirectory(node: Node, grpc: string | undefined): Promise<void> {
  if (grpc !== undefined && (await findDirectory(node, grpc)) === 'in use') throw copiedDirectory(node, grpc);
}

/** Asks the process at the address `grpc` whether it uses a data directory with the same id as this node's. */
async function findDirectory(
  { directory, clock, tls, processId }: Node,
  grpc: string,
): ReturnType<PeerLiveness['findDirectory']> {
  const peers = new PeerLiveness({ credentials: tls?.client, clock });
  return await peers
    .findDirectory(grpc, { directoryId: directory.id, askedBy: processId })
    .finally(() => peers.close());
}

function copiedDirectory({ config, directory }: Node, grpc: string): RuntimeError {
  return new RuntimeError(
    'NODE_ID_TAKEN',
    `node ${config.node_id} runs at ${grpc}, and ${directory.path} is a copy of its data directory. Nodes cannot share a data directory: start this node with ${config.join ? '' : 'another node_id and '}an empty directory`,
  );
}

/**
 * Whether the process that registered this node's data directory has exited. At another address, it may instead run on
 * the original of a copy, and be slow or cut off. Errors: NODE_ID_TAKEN.
 */
export async function hasExited(node: Node, { addresses: { grpc } }: NodeRecord, meta: MetaStatus): Promise<boolean> {
  const { config, addresses } = node;
  const isVoter = runsRole(node, 'meta');
  // If this node is the only voter, no other process can be using its metadata, so the earlier one has exited.
  if (grpc === undefined || (isVoter && meta.members()?.voters.join() === `${config.node_id}`)) return true;
  const found = await findDirectory(node, grpc);
  // A voter does not fail here, because the whole cluster may have been copied. The copied registration then expires.
  if (found === 'in use' && !isVoter) throw copiedDirectory(node, grpc);
  const own = advertisedGrpcAddress(config, parseAddress(addresses.get('grpc') ?? '')?.port ?? 0);
  return found === 'absent' || (found === 'unknown' && grpc === formatAddress(own));
}

/**
 * Checks a node without the meta role against the registered nodes. Fails if `meta.peers` belong to another cluster. If
 * a running node has the same id, that node is notified; it may be about to stop. Errors: CONFIG_INVALID.
 */
export async function checkAgainstRegisteredNodes(node: Node, registered: readonly NodeRecord[]): Promise<void> {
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
  const setting = config.join ? 'join' : 'meta.peers';
  const text = `the nodes of ${setting} belong to the cluster "${foreign.cluster}", and this one to "${clusterName}": correct cluster_name or ${setting}`;
  throw new RuntimeError('CONFIG_INVALID', text);
}
