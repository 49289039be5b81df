// Starts three nodes that run all roles, or three NATS nodes, on the server core.

import { Broker, type BrokerKind, natsNode, robustmqNode } from './brokers.js';
import type { Contender } from './paired.js';
import { findNats, type NatsPeer } from './peers.js';
import { freePort } from './processes.js';
import { EARLIER, OURS } from './samples.js';
import { attempt } from './section.js';

export type Nodes = readonly [Broker, Broker, Broker];

export interface ClusterKind {
  readonly name: string;
  readonly nats?: NatsPeer;
  /** `ports` are the ports on which the nodes reach each other. */
  node(ports: readonly number[], index: number): Promise<BrokerKind>;
}

/** Returns this build, followed by the earlier one or else by NATS. */
export function clusterKinds(earlier: string | undefined): ClusterKind[] {
  return [build(OURS), ...(earlier ? [build(EARLIER, earlier)] : findNats().toReversed().map(nats))];
}

function build(name: string, launcher?: string): ClusterKind {
  return { name, node: (ports, index) => robustmqNode(ports, index, [], launcher) };
}

function nats(peer: NatsPeer): ClusterKind {
  return { name: peer.name, nats: peer, node: async (ports, index) => natsNode(peer, ports, index) };
}

export async function startCluster({ node }: ClusterKind): Promise<Nodes> {
  const ports = [await freePort(), await freePort(), await freePort()];
  const start = async (index: number) => await Broker.start(await node(ports, index));
  return await Promise.all([start(0), start(1), start(2)]);
}

/** Starts a cluster of each kind, and removes them after `work`. A cluster that fails to start is reported, and omitted. */
export async function withClusters(
  kinds: readonly ClusterKind[],
  work: (clusters: readonly Contender[]) => Promise<void>,
): Promise<void> {
  const clusters: (Contender & { readonly nodes: Nodes })[] = [];
  for (const kind of kinds) {
    const nodes = await attempt(`${kind.name}, startup`, () => startCluster(kind));
    if (nodes === undefined) continue;
    const pids = nodes.map(({ process }) => process.pid);
    const targets = nodes.map(({ port }, i) => ({ port, subscriberPort: portOf(nodes, i + 1), pids }));
    clusters.push({ name: kind.name, isNative: kind.nats !== undefined, targets, nodes });
  }
  await work(clusters);
  for (const { nodes } of clusters) await removeCluster(nodes);
}

export const portOf = (nodes: Nodes, index: number): number => (nodes[index % nodes.length] ?? nodes[0]).port;

export const removeCluster = (nodes: Nodes): Promise<unknown> => Promise.all(nodes.map((node) => node.remove()));
