// Decides whether `start.deadline` can end this process.
//
// A wrong address looks like an absent peer, so a first start has a deadline. Once a node has been part of a cluster of
// several, a new process would only wait for the same thing, and an exit would take its vote and its replicas from the
// others. An application waits for its first start, which therefore always has the deadline.

import { readKnownMembers } from '../../data-directory/member-address-cache.js';
import { readRaftIdentity } from '../../join/standing.js';
import { type Node, runsRole } from '../../node/node.js';

/** Call it before the metadata starts. */
export async function liftDeadlineIfReturning(node: Node): Promise<void> {
  if (!node.isEmbedded) node.steps.hasDeadline = !(await wasInCluster(node));
}

/** Call it when the metadata of this node has started. Its membership is more current than any file. */
export function liftDeadlineIfVoting({ isEmbedded, steps }: Node, members: number): void {
  if (!isEmbedded) steps.hasDeadline = members <= 1;
}

async function wasInCluster(node: Node): Promise<boolean> {
  const { data_path: dataPath, meta } = node.config;
  if (!runsRole(node, 'meta')) return (await readKnownMembers(dataPath)) !== undefined; // written at the admission
  const raft = await readRaftIdentity(dataPath);
  return raft?.clusterId !== undefined && (meta.peers.size > 1 || raft.hasGrown === true);
}
