// Decides whether a node with an empty directory founds a cluster, joins one, or waits. Pure.
//
// It founds only if every listed node answers, has the same list, and belongs to no cluster. So a partition, a stopped
// node or a mistyped list can delay a cluster, but never create a second one.

import { describeShared, hasSeveralResponders, leadsTo, type Probe, silentTargetsOf } from './probes.js';
import type { Standing } from './standing.js';

export type Decision =
  | { readonly kind: 'found'; readonly nodeId: number }
  | { readonly kind: 'join' }
  | { readonly kind: 'wait'; readonly reason: string };

/** `probes` has an element for each entry of `own.list`, in that order. */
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
  // If the name also resolves to other machines, do not advise --bootstrap: each of them would follow that advice and
  // found its own cluster.
  const [only] = probes.length === 1 && !bootstrap ? probes : [];
  if (only && silentTargetsOf(only).length > 0) return { kind: 'wait', reason: `waiting for ${describeShared(only)}` };
  if (only)
    return {
      kind: 'wait',
      reason: `waiting, because join lists only this node (${own.list}), and its data directory is empty. List the other nodes too; or, for a new cluster of one node, start it once with --bootstrap`,
    };
  return { kind: 'found', nodeId: position + 1 };
}

function obstacleAt(
  probe: Probe,
  own: Pick<Standing, 'processId' | 'list'>,
  probes: readonly Probe[],
): string | undefined {
  const { address, standing, error } = probe;
  if (standing === undefined) return `${address}: ${error}`;
  if (hasSeveralResponders(probe) && probes.some((one) => leadsTo(one, own.processId))) return describeShared(probe);
  const first = probes.find((other) => other.standing?.processId === standing.processId)?.address;
  if (first !== address) return `${address}, which is the same node as ${first}: list each node once`;
  if (standing.list.join() !== own.list.join())
    return `${address}, whose list is ${standing.list}, but here it is ${own.list}: they must be equal`;
  if (!standing.hasMetaRole) return `${address}, which lacks the meta role: list only nodes that have it`;
  // That node has agreed on a set of founders that includes an earlier data directory at this node's position. The
  // cluster may already exist with that directory.
  if (standing.state === 'agreed')
    return `${address}, which is forming a cluster. If this lasts, a founder was wiped before the cluster existed: move the data directories of all listed nodes aside, and start them again`;
  return undefined;
}
