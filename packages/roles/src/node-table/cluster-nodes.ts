// Keeps the addresses of the cluster's nodes, and sends a request to one of them.

import type { MetaClient } from '@robustmq/meta-raft/client';
import {
  type Config,
  limitedSignal,
  listNodes,
  NODE_KEY_PREFIX,
  type NodeRecord,
  RuntimeError,
} from '@robustmq/node-runtime';
import { type BrokerOrder, type NodeAnswers, NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import type { RpcTls } from '@robustmq/node-runtime/tls';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { WatchedRead } from './watched-read.js';

export interface MissingNode {
  readonly node: number;
  readonly reason: string;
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

export class ClusterNodes {
  /** The id of this node. Undefined in a command, which reaches all nodes over gRPC. */
  readonly local: number | undefined;
  readonly #local: LocalAnswers | undefined;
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

  constructor({ config, tls, clock }: QueryingNode, own: LocalAnswers | undefined, meta?: MetaClient) {
    this.local = own && config.node_id;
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
    const { meta, clock } = this.#deps;
    using stored = meta && new WatchedRead<NodeRecord[]>([NODE_KEY_PREFIX], { meta, clock });
    while (!signal.aborted) {
      if (meta) await this.#read(meta, stored);
      onPoll(this.#registered);
      await pause(clock, POLL_INTERVAL_MS, signal, 'aligned');
    }
  }

  /** Runs a query on a node. The response is not validated. Errors: RuntimeError. */
  async ask(
    { nodeId, addresses: { grpc } }: KnownNode,
    query: string,
    input: object,
    timeoutMs?: number,
  ): Promise<object> {
    const own = nodeId === this.local ? this.#local : undefined;
    const { calls } = this.#deps;
    const address = (): string => {
      if (grpc === undefined) throw new RuntimeError('NO_ANSWER', UNKNOWN_ADDRESS);
      return grpc;
    };
    // Two queries have their own RPC, because nodes of earlier versions do not know them by name.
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
    await this.#deps.calls.change(address, order, node);
  }

  isRegistered(node: number): boolean {
    return this.#registered.some(({ nodeId }) => nodeId === node);
  }

  /** Returns the nodes that are registered, or were until recently. Never rejects. */
  async list(): Promise<readonly KnownNode[]> {
    const { meta, clock } = this.#deps;
    if (meta === undefined) return this.#registered;
    const listed = this.#read(meta);
    // While the metadata is unavailable, use the cached list. Otherwise every query of a request would wait for the
    // timeout.
    return clock.now() - this.#unavailableMs < POLL_INTERVAL_MS ? this.#registered : await listed;
  }

  /** Never rejects. */
  async #read(meta: MetaClient, stored?: WatchedRead<NodeRecord[]>): Promise<readonly KnownNode[]> {
    const { clock } = this.#deps;
    const limit = limitedSignal({ afterMs: LIST_MS_MAX, clock });
    const read = () => listNodes(meta, { signal: limit.signal });
    const nodes = await (stored?.get(read, limit.signal) ?? read()).catch(() => undefined);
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
