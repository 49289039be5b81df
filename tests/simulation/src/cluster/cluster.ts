// The nodes of a run, and their settings.

import { at } from '@robustmq/stdx/at';
import type { Route } from '../brokers/sim-network.js';
import type { Release } from '../simulator.mjs';
import { ClusterNode, type FaultTolerance, type Role, type Settings } from './cluster-node.js';
import type { Run } from './run.js';

export interface Layout {
  /** The roles of each node. */
  readonly nodes: readonly (readonly Role[])[];
  /** `explicit`: with `node_id` and `meta.peers`. */
  readonly ids: 'join' | 'explicit';
  /** Each start of a node picks one of these. */
  readonly releases: readonly Release[];
  readonly settings?: Settings;
  /** Which nodes select the direct link between brokers. Default: none. */
  readonly directLink?: 'none' | 'every second' | 'all';
}

interface Shard {
  readonly name: string;
  readonly writerNodeId: number;
  readonly replicaNodeIds: readonly number[];
}

export const ALL_ROLES: readonly Role[] = ['meta', 'journal', 'broker'];
export const times = (count: number, ...roles: Role[]): (readonly Role[])[] => Array(count).fill(roles);
export const IDENTICAL = times(3, ...ALL_ROLES);
export const SPLIT = [...times(3, 'meta'), ...times(3, 'journal'), ...times(2, 'broker')];
export const DENIED_FILTER = 'secret/#';
const ACCESS_RULES = [`deny subscribe ${DENIED_FILTER}`, 'allow all #'];
export const GRPC_PORT = 1228;
export const BROKER_PORT = 7000;

/** Whether the connection is a link between two brokers, of either kind. */
export const isBrokerLink = (route?: Route): boolean =>
  route?.port === BROKER_PORT || route?.opening?.includes('BrokerLinkService') === true;

export class Cluster {
  readonly run: Run;
  readonly layout: Layout;
  /** The machines that are in use. */
  readonly nodes: ClusterNode[] = [];
  /** The nodes that the list names. */
  readonly voters: ClusterNode[];
  /** The content of the configuration file. */
  shared: Settings;
  secrets: Settings = { 'grpc.secret': 'a-secret-of-this-simulation-0123456789' };
  activeFaults = 0;
  /** The ids of the machines that were switched off for good, perhaps without having left the cluster. */
  readonly abandoned = new Set<number>();
  readonly #explicitIds = new Map<ClusterNode, number>();
  #addresses = 0;

  constructor(run: Run, layout: Layout) {
    this.run = run;
    this.layout = layout;
    this.shared = { 'mqtt.auth.anonymous': 'everywhere', 'mqtt.acl.rules': ACCESS_RULES, ...layout.settings };
    for (const roles of layout.nodes) this.add(roles);
    this.voters = this.with('meta');
  }

  with(role: Role): ClusterNode[] {
    return this.nodes.filter((node) => node.has(role));
  }

  /** Returns the node with this position in the layout, from 1 on. */
  node(position: number): ClusterNode {
    return at(this.nodes, position - 1);
  }

  othersThan(...nodes: readonly ClusterNode[]): ClusterNode[] {
    return this.nodes.filter((node) => !nodes.includes(node));
  }

  newAddress(): number {
    return ++this.#addresses;
  }

  /** Installs a machine, and does not start it. */
  add(roles: readonly Role[]): ClusterNode {
    const number = this.#explicitIds.size + 1;
    const name = `${roles.length === 1 ? roles[0] : 'node'}${number}`;
    const prng = this.run.prng.fork(`releases of ${name}`);
    const program = () => prng.pick(this.layout.releases);
    const deps = {
      run: this.run,
      settingsOf: this.#settingsOf,
      activeFaults: () => this.activeFaults,
      hasTwoReleases: this.layout.releases.length > 1,
    };
    const node = new ClusterNode(deps, { name, address: this.newAddress(), roles, program });
    this.#explicitIds.set(node, number);
    this.nodes.push(node);
    return node;
  }

  /** Installs a machine that takes the place of a node in the list, if that has one. */
  addSuccessor(node: ClusterNode, roles: readonly Role[]): ClusterNode {
    const added = this.add(roles);
    if (this.voters.includes(node)) this.voters.splice(this.voters.indexOf(node), 1, added);
    for (const one of this.nodes) if (one.settings['join'] === node.name) one.settings = { join: added.name };
    return added;
  }

  selectsDirectLink(node: ClusterNode): boolean {
    const { directLink } = this.layout;
    return directLink === 'all' || (directLink === 'every second' && Number(this.#explicitIds.get(node)) % 2 === 0);
  }

  /** Switches a machine off for good. */
  remove(node: ClusterNode): void {
    node.hold('power cut');
    if (this.nodes.includes(node)) this.nodes.splice(this.nodes.indexOf(node), 1);
  }

  /** Returns the status of the first node that knows the fault tolerance. */
  async faultTolerance(): Promise<FaultTolerance> {
    for (const node of this.nodes) {
      const found = node.server?.isPaused ? undefined : (await node.status())?.faultTolerance;
      if (found) return found;
    }
    return { toleratedNodeFailures: 0, message: 'No node reports the fault tolerance.' };
  }

  async metadataLeader(): Promise<ClusterNode | undefined> {
    const leader = (await this.node(1).status())?.metadata?.leader;
    return this.nodes.find(({ id }) => id === leader);
  }

  /** Returns the journal nodes that store the newest messages of the first shard, beginning with its writer. */
  async replicas(): Promise<ClusterNode[]> {
    const shards = await this.node(1).list<Shard>('journal shards');
    const shard = shards.find(({ name }) => name.includes('/messages/'));
    const ids = new Set(shard ? [shard.writerNodeId, ...shard.replicaNodeIds] : []);
    return [...ids].flatMap((replica) => this.nodes.filter(({ id }) => id === replica));
  }

  readonly #settingsOf = (node: ClusterNode): { readonly own: Settings; readonly shared: Settings } => {
    const peers = this.voters.map((voter) => [
      `meta.peers.${this.#explicitIds.get(voter)}`,
      `${voter.name}:${GRPC_PORT}`,
    ]);
    const identity =
      this.layout.ids === 'join'
        ? { join: this.voters.map(({ name }) => name) }
        : {
            ...Object.fromEntries(peers),
            ...{ node_id: this.#explicitIds.get(node), advertise_host: node.name, 'grpc.bind': `0.0.0.0:${GRPC_PORT}` },
          };
    const own = {
      ...identity,
      ...this.secrets,
      'grpc.tls.from_secret': false, // the simulated network has no TLS
      ...(node.app !== 'broker-only' && { roles: node.roles }), // it decides whether it stores messages
      ...(this.selectsDirectLink(node) && { 'mqtt.cluster.bind': `0.0.0.0:${BROKER_PORT}` }),
      data_path: '/data',
      'http.open': ['health', 'metrics', 'status', 'clients', 'brokers'],
      'mqtt.listeners.ws.bind': 'off',
    };
    return { own, shared: this.shared };
  };
}
