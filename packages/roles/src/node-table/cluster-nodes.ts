// Sends queries and commands to the nodes of the cluster: over gRPC to the others, and by a direct call to this one.

import { type Config, type NodeRecord, RuntimeError } from '@robustmq/node-runtime';
import { type BrokerOrder, type NodeAnswers, NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import type { RpcTls } from '@robustmq/node-runtime/tls';
import { peerAccess } from '@robustmq/node-runtime/tls';
import type { Clock } from '@robustmq/stdx/clock';
import type { NodeTable } from './node-table.js';

/** A node that did not answer a query. */
export interface MissingNode {
  readonly node: number;
  readonly reason: string;
  /** Set if the node's version does not know the query. It is a field of the JSON of /clients. */
  readonly failure?: 'unsupported';
}

export interface ClusterResponses<Answer> {
  readonly answers: readonly (Answer & { readonly node: number })[];
  readonly missing: readonly MissingNode[];
}

type LocalAnswers = Required<Omit<NodeAnswers, 'coordinateGroup'>>;

interface QueryingNode {
  readonly config: Config;
  readonly tls: RpcTls | undefined;
  readonly clock: Clock;
}

type KnownNode = Pick<NodeRecord, 'nodeId' | 'addresses'> & { readonly roles?: NodeRecord['roles'] };

interface KnownEntry {
  readonly node: KnownNode;
  /** When the node's registration ended. Undefined while it is registered. */
  readonly leftMs?: number;
}

/**
 * How long a node is still queried after its registration has ended. A partitioned node may serve its clients for 15 s
 * after that.
 */
const MAY_SERVE_MS = 20_000;
const UNKNOWN_ADDRESS =
  'it was not queried, because this node has not yet read the addresses of its peers from the metadata';

export class ClusterNodes {
  /** The id of this node. Undefined in a command, which reaches all nodes over gRPC. */
  readonly local: number | undefined;
  readonly #localAnswers: LocalAnswers | undefined;
  readonly #clock: Clock;
  readonly #calls: NodeCalls;
  readonly #table: NodeTable | undefined;
  /** The nodes that are registered, or were until `leftMs`. Until the table is loaded, those of meta.peers. */
  #known: ReadonlyMap<number, KnownEntry>;

  constructor({ config, tls, clock }: QueryingNode, own: LocalAnswers | undefined, table?: NodeTable) {
    this.local = own && config.node_id;
    this.#localAnswers = own;
    this.#clock = clock;
    this.#calls = new NodeCalls(peerAccess(config, tls));
    this.#table = table;
    const configured = [config.node_id, ...config.meta.peers.keys()];
    this.#known = new Map(configured.map((nodeId) => [nodeId, { node: { nodeId, addresses: {} } }]));
    table?.onChange(() => {
      const previous = this.#recentEntries().filter(({ node }) => node.roles !== undefined);
      this.#known = new Map<number, KnownEntry>([
        ...previous.map(({ node, leftMs = clock.now() }) => [node.nodeId, { node, leftMs }] as const),
        ...table.rows.flatMap(({ id, registration: node }) => (node ? [[id, { node }] as const] : [])),
      ]);
    });
  }

  /** Runs a query on a node. The response is not validated. Errors: RuntimeError. */
  async ask(
    { nodeId, addresses: { grpc } }: KnownNode,
    query: string,
    input: object,
    timeoutMs?: number,
  ): Promise<object> {
    const own = nodeId === this.local ? this.#localAnswers : undefined;
    const calls = this.#calls;
    const address = (): string => {
      if (grpc === undefined) throw new RuntimeError('NO_ANSWER', UNKNOWN_ADDRESS);
      return grpc;
    };
    // Two queries have their own RPC.
    if (query === 'broker') return own ? own.broker() : calls.broker(address(), nodeId);
    if (query === 'connections') {
      const { matching } = input as { readonly matching: string }; // the input of this query
      return own ? own.clients(matching) : calls.clients(address(), matching, nodeId);
    }
    return own
      ? own.ask(query, input)
      : calls.ask(address(), { question: query, input, ...(timeoutMs && { timeoutMs }) }, nodeId);
  }

  /** Sends a command to a node. Errors: RuntimeError USAGE if the node is unknown or rejects the command. */
  async change(node: number, order: BrokerOrder): Promise<void> {
    const address = (await this.list()).find(({ nodeId }) => nodeId === node)?.addresses['grpc'];
    if (address === undefined) throw new RuntimeError('USAGE', `node ${node} not found`);
    await this.#calls.change(address, order, node);
  }

  isRegistered(node: number): boolean {
    return this.#recentEntries().some((known) => known.node.nodeId === node && known.leftMs === undefined);
  }

  /** Returns the nodes that are registered, or were until recently. Errors: MetaError, only in a command. */
  async list(): Promise<readonly KnownNode[]> {
    // A command has no earlier rows to fall back on, and an empty table would pass for a cluster without nodes.
    if (this.local === undefined && this.#table?.isLoaded === false) await this.#table.read('registration');
    else await this.#table?.refresh({ only: 'registration' });
    return this.#recentEntries().map(({ node }) => node);
  }

  #recentEntries(): KnownEntry[] {
    const nowMs = this.#clock.now();
    return [...this.#known.values()].filter(({ leftMs = nowMs }) => nowMs - leftMs <= MAY_SERVE_MS);
  }
}
