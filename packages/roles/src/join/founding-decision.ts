// Decides whether a node with an empty directory founds a cluster, joins one, or waits. Pure.
//
// "The list" is the `join` setting. A node founds a cluster only if every listed node answers, has the same list, and
// belongs to no cluster. So a partition, a stopped node or a mistyped list can delay a cluster, but never create a
// second one.

import {
  describeAmbiguousName,
  hasSeveralResponders,
  type Probe,
  reachesProcess,
  unansweredAddressesOf,
} from './probes.js';
import type { Standing } from './standing.js';

export type Decision =
  | { readonly kind: 'found'; readonly nodeId: number }
  | { readonly kind: 'join' }
  | { readonly kind: 'wait'; readonly reason: string };

/**
 * `probes` has an element for each entry of `own.list`, in that order. The `standing` of a probe is the answer of the
 * node at that entry: its process id, its list, and whether it belongs to a cluster.
 */
export function decideFounding(
  own: Pick<Standing, 'processId' | 'list'>,
  probes: readonly Probe[],
  { bootstrap }: { readonly bootstrap: boolean },
): Decision {
  if (probes.some(({ standing }) => standing?.state === 'member')) return { kind: 'join' };
  const obstacles = probes.flatMap((probe) => obstacleAt(probe, own, probes) ?? []);
  if (obstacles.length > 0) return { kind: 'wait', reason: `waiting for ${obstacles.join('; ')}` };
  const position = probes.findIndex(({ standing }) => standing?.processId === own.processId);
  if (position < 0) return { kind: 'wait', reason: `waiting for ${own.list.join(', ')} to form their cluster` };
  const needsBootstrapFlag = probes.length === 1 && !bootstrap;
  const [ownProbe] = probes;
  // If the only listed host name also resolves to other machines, do not advise --bootstrap: each of them would follow
  // that advice and found its own cluster.
  if (needsBootstrapFlag && ownProbe && unansweredAddressesOf(ownProbe).length > 0)
    return { kind: 'wait', reason: `waiting for ${describeAmbiguousName(ownProbe)}` };
  if (needsBootstrapFlag)
    return {
      kind: 'wait',
      reason: `waiting, because join lists only this node (${own.list}), and its data directory is empty. List the other nodes too; or, for a new cluster of one node, start it once with --bootstrap`,
    };
  return { kind: 'found', nodeId: position + 1 };
}

/** Returns why this entry of the list prevents founding a cluster, or undefined if it does not. */
function obstacleAt(
  probe: Probe,
  own: Pick<Standing, 'processId' | 'list'>,
  probes: readonly Probe[],
): string | undefined {
  const { address, standing, error } = probe;
  if (standing === undefined) return `${address}: ${error}`;
  if (hasSeveralResponders(probe) && probes.some((one) => reachesProcess(one, own.processId)))
    return describeAmbiguousName(probe);
  const first = probes.find((other) => other.standing?.processId === standing.processId)?.address;
  if (first !== address) return `${address}, which is the same node as ${first}: list each node once`;
  if (standing.list.join() !== own.list.join())
    return `${address}, whose list is ${standing.list}, but here it is ${own.list}: they must be equal`;
  if (!standing.hasMetaRole) return `${address}, which lacks the meta role: list only nodes that have it`;
  // A node is `agreed` once it has seen the data directories of all founders. This directory is still empty, so that
  // node must have seen an earlier one at this position, and the cluster may already exist with it.
  if (standing.state === 'agreed')
    return `${address}, which is forming a cluster. If this lasts, a founder was wiped before the cluster existed: move the data directories of all listed nodes aside, and start them again`;
  return undefined;
}
