// Sends a request to all nodes of the cluster, collects the responses, and reports the nodes that did not respond.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { type Config, limitedSignal, listNodes, type NodeRecord, RuntimeError } from '@robustmq/node-runtime';
import {
  type BrokerOrder,
  type BrokerSummary,
  type ConnectedClients,
  NodeCalls,
} from '@robustmq/node-runtime/rpc-nodes';
import type { RpcTls } from '@robustmq/node-runtime/tls';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';

export interface MissingNode {
  readonly node: number;
  readonly reason: string;
}

export interface ClusterResponses<Answer> {
  readonly answers: readonly (Answer & { readonly node: number })[];
  readonly missing: readonly MissingNode[];
}

export interface ClusterClients {
  /** The total number of matching clients. */
  readonly total: number;
  /** The first clients of each node. `node` is set if the cluster has several nodes. */
  readonly clients: readonly (ConnectedClients['clients'][number] & { readonly node?: number })[];
  readonly missing: readonly MissingNode[];
}

/** The handlers for requests to the local node. */
export interface LocalHandlers {
  readonly broker: () => Promise<BrokerSummary>;
  readonly clients: (matching: string) => ConnectedClients;
  /** Runs the named dashboard query. */
  readonly ask: (query: string, input: unknown) => Promise<object>;
}

/** The target nodes of a dashboard query. */
export interface QueryTargets {
  /** A number is the id of the only target. */
  readonly targets: 'brokers' | 'everybody' | number;
  /** Nodes to exclude. */
  readonly without: readonly number[];
}

interface QueryingNode {
  readonly config: Config;
  readonly tls: RpcTls | undefined;
  readonly clock: Clock;
}

type KnownNode = Pick<NodeRecord, 'nodeId' | 'addresses'> & { readonly roles?: NodeRecord['roles'] };

/** Whether the node may be a broker. The roles of an unregistered node are unknown. */
const isBroker = ({ roles }: KnownNode): boolean => roles === undefined || roles.includes('broker');

/** The timeout for listing the registered nodes. */
const LIST_MS_MAX = 1_000;
/** The poll interval for the registered nodes. */
const POLL_INTERVAL_MS = 5_000;
/**
 * How long a node is still queried after it was last seen. A partitioned node may serve its clients for 15 s after its
 * registration has expired.
 */
const MAY_SERVE_MS = POLL_INTERVAL_MS + 15_000;
const UNKNOWN_ADDRESS =
  'it was not queried, because this node has not yet read the addresses of its peers from the metadata';

export class ClusterFanOut {
  /** The id of this node. */
  readonly local: number;
  readonly #local: LocalHandlers;
  readonly #deps: { readonly meta: MetaClient | undefined; readonly clock: Clock; readonly calls: NodeCalls };
  /**
   * The last node list read from the metadata. Initially it has the nodes of meta.peers. It is cached because operators
   * need it most while the metadata is unavailable.
   */
  #registered: readonly KnownNode[];
  /** Recently registered nodes, by node id. */
  readonly #seen = new Map<number, { readonly node: KnownNode; readonly atMs: number }>();

  /** When listing the nodes last failed. Reset by the next success. */
  #unavailableMs = Number.NEGATIVE_INFINITY;

  constructor({ config, tls, clock }: QueryingNode, own: LocalHandlers, meta?: MetaClient) {
    this.local = config.node_id;
    this.#local = own;
    this.#deps = { meta, clock, calls: new NodeCalls({ secret: config.grpc.secret, credentials: tls?.client }) };
    const known = new Set([config.node_id, ...config.meta.peers.keys()]);
    this.#registered = Array.from(known, (nodeId) => ({ nodeId, addresses: {} }));
  }

  /**
   * Polls the registered nodes until the signal aborts. This way, a node stays known for a while after it becomes
   * unreachable. Calls `onPoll` after each poll.
   */
  async follow(signal: AbortSignal, onPoll: (nodes: readonly KnownNode[]) => void = () => {}): Promise<void> {
    while (!signal.aborted) {
      await this.#list();
      onPoll(this.#registered);
      await pause(this.#deps.clock, POLL_INTERVAL_MS, signal);
    }
  }

  brokers(): Promise<ClusterResponses<BrokerSummary>> {
    return this.#query(this.#local.broker, (address, node) => this.#deps.calls.broker(address, node));
  }

  async clients(matching: string): Promise<ClusterClients> {
    const own = async () => this.#local.clients(matching);
    const { answers, missing } = await this.#query(own, (address, node) =>
      this.#deps.calls.clients(address, matching, node),
    );
    const isStandalone = answers.length + missing.length === 1;
    return {
      total: answers.reduce((sum, { total }) => sum + total, 0),
      clients: answers.flatMap(({ node, clients }) =>
        isStandalone ? clients : clients.map((client) => ({ ...client, node })),
      ),
      missing,
    };
  }

  /** Queries all nodes. The responses are not validated. `input` may differ per node. */
  query(query: string, input: (node: number) => object, request: QueryTargets): Promise<ClusterResponses<object>> {
    const own = () => this.#local.ask(query, input(this.local));
    return this.#query(
      own,
      (address, node) => this.#deps.calls.ask(address, { question: query, input: input(node) }, node),
      request,
    );
  }

  /** Sends a command to a node. Errors: RuntimeError USAGE if the node is unknown or rejects the command. */
  async change(node: number, order: BrokerOrder): Promise<void> {
    const address = (await this.#list()).find(({ nodeId }) => nodeId === node)?.addresses['grpc'];
    if (address === undefined) throw new RuntimeError('USAGE', `node ${node} not found`);
    await this.#deps.calls.change(address, order, node);
  }

  async #query<Answer extends object>(
    own: () => Promise<Answer>,
    query: (address: string, node: number) => Promise<Answer>,
    { targets, without }: QueryTargets = { targets: 'brokers', without: [] },
  ): Promise<ClusterResponses<Answer>> {
    const responses: (Answer & { readonly node: number })[] = [];
    const missing: MissingNode[] = [];
    const known = (await this.#list()).filter((node) =>
      targets === 'brokers' ? isBroker(node) : targets === 'everybody' || targets === node.nodeId,
    );
    const nodes = known.filter(({ nodeId }) => !without.includes(nodeId));
    const request = nodes.map(async ({ nodeId: node, addresses: { grpc } }) => {
      try {
        if (node === this.local) responses.push({ ...(await own()), node });
        else if (grpc === undefined) missing.push({ node, reason: UNKNOWN_ADDRESS });
        else responses.push({ ...(await query(grpc, node)), node });
      } catch (error) {
        const reason = errorMessage(error);
        const hasEnded = !this.#registered.some(({ nodeId }) => nodeId === node) && reason.includes('ECONNREFUSED');
        if (!hasEnded) missing.push({ node, reason });
      }
    });
    await Promise.all(request);
    const byNode = (one: { readonly node: number }, other: { readonly node: number }) => one.node - other.node;
    return { answers: responses.sort(byNode), missing: missing.sort(byNode) };
  }

  async #list(): Promise<readonly KnownNode[]> {
    const { meta, clock } = this.#deps;
    if (meta === undefined) return this.#registered;
    const listed = this.#read(meta);
    // While the metadata is unavailable, use the cached list. Otherwise every query of a request would wait for the
    // timeout.
    return clock.now() - this.#unavailableMs < POLL_INTERVAL_MS ? this.#registered : await listed;
  }

  /** Never rejects. */
  async #read(meta: MetaClient): Promise<readonly KnownNode[]> {
    const { clock } = this.#deps;
    const limit = limitedSignal({ afterMs: LIST_MS_MAX, clock });
    const nodes = await listNodes(meta, { signal: limit.signal }).catch(() => undefined);
    limit.end();
    this.#unavailableMs = nodes === undefined ? clock.now() : Number.NEGATIVE_INFINITY;
    if (nodes === undefined) return this.#registered;
    this.#registered = nodes;
    const nowMs = clock.now();
    for (const node of this.#registered) this.#seen.set(node.nodeId, { node, atMs: nowMs });
    for (const [id, { atMs }] of this.#seen) if (nowMs - atMs > MAY_SERVE_MS) this.#seen.delete(id);
    return Array.from(this.#seen.values(), ({ node }) => node);
  }
}
