// Derives and describes the network links that fail, or are too slow, between running nodes. Pure.

import type { NodeState } from './node-state.js';

/** One node cannot open connections to a port of another. `broker` is the link between their brokers. */
export interface BrokenLink {
  readonly fromNodeId: number;
  readonly toNodeId: number;
  readonly port: 'grpc' | 'broker';
}

export const LINK_ADVICE = 'Check the network and the firewall between these nodes';
export const SLOW_LINK_ADVICE =
  'Give the link more bandwidth, or publish less. If the network is idle, check the CPU load of both nodes';
export const CREDENTIAL_ADVICE =
  'Give every node the current grpc.secret, the same cluster_name and, with grpc.tls files, a valid certificate of the same CA';

/** Bounds a description. A partition between two zones breaks a link for every pair of their nodes. */
const LISTED_LINKS_MAX = 6;

/** Returns every failed connection that the nodes report, sorted. Its target may simply be down. */
export function reportedLinks(states: ReadonlyMap<number, NodeState>): BrokenLink[] {
  // The broker port of a node that does not serve clients is expected to be silent.
  const mayListen = (node: number) => ['running', 'drained', undefined].includes(states.get(node)?.phase);
  return [...states]
    .flatMap(([fromNodeId, { unreachablePeers }]) =>
      unreachablePeers.map(({ nodeId: toNodeId, port }) => ({ fromNodeId, toNodeId, port })),
    )
    .filter(({ toNodeId, port }) => port === 'grpc' || mayListen(toNodeId))
    .sort((one, other) => one.fromNodeId - other.fromNodeId || one.toNodeId - other.toNodeId);
}

/** Returns one description per pair of nodes, with the direction and the ports. */
export function describePairs(links: readonly BrokenLink[]): { readonly id: string; readonly text: string }[] {
  const idOf = ({ fromNodeId: from, toNodeId: to }: BrokenLink) => `${Math.min(from, to)}-${Math.max(from, to)}`;
  return Array.from(new Map(links.map((link) => [idOf(link), link])), ([id, { fromNodeId: from, toNodeId: to }]) => {
    const own = links.filter((link) => idOf(link) === id);
    const ports = [...new Set(own.map(({ port }) => (port === 'grpc' ? 'gRPC' : port)))].sort().reverse();
    const who = own.some(({ fromNodeId }) => fromNodeId === to)
      ? `nodes ${Math.min(from, to)} and ${Math.max(from, to)} cannot reach each other`
      : `node ${from} cannot reach node ${to}`;
    return { id, text: `${who} (${ports.join(' and ')} ${ports.length === 1 ? 'port' : 'ports'})` };
  });
}

export function describeLinks(links: readonly BrokenLink[]): string {
  return listSome(describePairs(links).map(({ text }) => text));
}

/** Returns an empty string if no node reports a slow link. */
export function describeSlowLinks(states: ReadonlyMap<number, NodeState>): string {
  const sorted = [...states].sort(([one], [other]) => one - other);
  return listSome(
    sorted.flatMap(([from, { slowPeers = [] }]) =>
      slowPeers.map((to) => `the link from node ${from} to node ${to} is too slow`),
    ),
  );
}

function listSome(texts: readonly string[]): string {
  const more = texts.length - LISTED_LINKS_MAX;
  return [...texts.slice(0, LISTED_LINKS_MAX), ...(more > 0 ? [`and ${more} more`] : [])].join('; ');
}
