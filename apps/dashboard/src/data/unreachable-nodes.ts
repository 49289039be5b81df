// The nodes whose data is missing from the current page.
import { computed, signal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import type { UnreachableNode } from './api-types.js';
import { overview } from './overview.js';

const ofResponses = signal<readonly (readonly UnreachableNode[])[]>([]);

/** Lists each node once. A standby refuses queries about clients, but it has none while another broker serves. */
export function mayHoldData(nodes: readonly UnreachableNode[]): UnreachableNode[] {
  const known = overview.value?.nodes ?? [];
  const isServed = known.some(({ status, roles }) => status === 'ready' && roles.includes('broker'));
  const isStandby = (id: number) =>
    isServed && known.some(({ nodeId, status }) => nodeId === id && status === 'standby');
  return [...new Map(nodes.map((node) => [node.nodeId, node])).values()].filter(({ nodeId }) => !isStandby(nodeId));
}

/** The overview covers the live parts of a page. It also asks the nodes that have no clients. */
function brokersOfOverview(): UnreachableNode[] {
  const { nodes = [], unreachableNodes: all = [] } = overview.value ?? {};
  const others = nodes.filter(({ roles }) => roles.length > 0 && !roles.includes('broker'));
  return all.filter(({ nodeId }) => !others.some((other) => other.nodeId === nodeId));
}

/** The other brokers take over the sessions of a node whose registration has expired. Only its events are missing. */
const isOffline = ({ nodeId }: UnreachableNode): boolean =>
  overview.value?.nodes.some((node) => node.nodeId === nodeId && node.unreachableSince !== undefined) === true;

export const unreachableNodes = computed(() =>
  mayHoldData([...brokersOfOverview(), ...ofResponses.value.flat().filter((node) => !isOffline(node))]),
);

/** Counts the unreachable nodes of a response for as long as it is shown. */
export function useUnreachableNodesOf(response: unknown): void {
  const nodes: readonly UnreachableNode[] | undefined = Object(response).unreachableNodes;
  useLayoutEffect(() => {
    if (!nodes?.length) return;
    ofResponses.value = [...ofResponses.peek(), nodes];
    return () => {
      ofResponses.value = ofResponses.peek().filter((one) => one !== nodes);
    };
  }, [nodes]);
}
