// Sends a query to all nodes, collects the responses, and reports the nodes that did not respond.
//
// The dashboard polls several times a second, even while a node is down. So a node that times out is reported as
// missing and is skipped for a while. After a timeout on one query, the node is skipped for all queries. A request with
// several queries therefore waits only once.
//
// However, a healthy but busy node may time out on a large query such as a client list. So the node is sent a status
// query immediately. If it responds, only the slow query is skipped.

import { NodeCallError } from '@robustmq/node-runtime/internal';
import type { BrokerOrder } from '@robustmq/node-runtime/rpc-nodes';
import {
  type ClusterNodes,
  type ClusterResponses,
  isNotServing,
  type MissingNode,
  type UnreachableNode,
} from '@robustmq/roles';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { nextTurn, waitAtMost } from '@robustmq/stdx/pause';
import { type Input, QUERIES, type QueryName, type QueryResult } from './peer-query-schemas.js';

/** How long an unresponsive node is skipped. */
const SKIP_MS = 5_000;
/**
 * If a query completes within this time, the nodes that failed it are not skipped, because they caused no delay. For
 * example, a node that is starting may reject the query immediately.
 */
const SHORT_TIMEOUT_MS = 500;

type SkippedNode = Map<number, { readonly missing: MissingNode; readonly untilMs: number }>;

interface QueryOptions {
  readonly targets: 'brokers' | 'everybody' | number;
  readonly timeoutMs?: number | undefined;
  readonly waitMs?: number;
}

const byNode = (one: { readonly node: number }, other: { readonly node: number }): number => one.node - other.node;

/** A standby refuses queries about clients. */
export const withoutStandbys = (missing: readonly MissingNode[]): readonly MissingNode[] =>
  missing.filter(({ reason }) => !isNotServing(reason));

/** Returns the nodes that may have what no response had. If no broker serves, a standby is about to take over. */
export const unsearchedNodes = ({ answers, missing }: ClusterResponses<object>): readonly MissingNode[] =>
  answers.length === 0 ? missing : withoutStandbys(missing);

export class PeerQueryFanOut {
  readonly #clock: Clock;
  readonly #nodes: () => ClusterNodes;
  /**
   * Skipped nodes by query name. Under `any` are the nodes that timed out on a query and have not responded to a status
   * query since.
   */
  readonly #skipped = new Map<QueryName | 'any', SkippedNode>();
  readonly #offline: () => Promise<readonly UnreachableNode[]>;

  constructor(
    clock: Clock,
    nodes: () => ClusterNodes,
    offline: () => Promise<readonly UnreachableNode[]> = async () => [],
  ) {
    this.#clock = clock;
    this.#offline = offline;
    this.#nodes = nodes;
  }

  /** `input` may differ per node. `targets` may be the id of one node. A query with its own `timeoutMs` skips no node. */
  query<Name extends QueryName>(
    name: Name,
    input: Input<Name> | ((node: number) => Input<Name>),
    targets: QueryOptions['targets'] = 'brokers',
    timeoutMs?: number,
  ): Promise<ClusterResponses<QueryResult<Name>>> {
    return this.#query(name, input, { targets, timeoutMs });
  }

  /**
   * Queries the brokers, and reports a peer as missing if it has not responded after `waitMs`. It is skipped only once
   * its query has timed out, because a healthy node is sometimes that late.
   */
  queryBriefly<Name extends QueryName>(
    name: Name,
    input: Input<Name>,
    waitMs: number,
  ): Promise<ClusterResponses<QueryResult<Name>>> {
    return this.#query(name, input, { targets: 'brokers', waitMs });
  }

  async #query<Name extends QueryName>(
    name: Name,
    input: Input<Name> | ((node: number) => Input<Name>),
    { targets, timeoutMs, waitMs }: QueryOptions,
  ): Promise<ClusterResponses<QueryResult<Name>>> {
    const nowMs = this.#clock.now();
    const suspected = name === 'node' ? [] : this.#skippedFor('any', nowMs);
    const silent = new Map([...suspected, ...this.#skippedFor(name, nowMs), ...this.#skippedFor('node', nowMs)]);
    if (timeoutMs !== undefined) silent.clear();
    const nodes = this.#nodes();
    // A node that is not registered yet has unknown roles, so it may be a broker.
    const targeted = (await nodes.list()).filter(({ nodeId, roles }) =>
      targets === 'brokers' ? (roles?.includes('broker') ?? true) : targets === 'everybody' || targets === nodeId,
    );
    const answers: (QueryResult<Name> & { readonly node: number })[] = [];
    const failed: MissingNode[] = [];
    const pending = new Set<number>();
    const sentMs = this.#clock.now();
    const requests = targeted.map(async (target) => {
      const { nodeId: node } = target;
      if (silent.has(node)) return;
      pending.add(node);
      try {
        const response = await nodes.ask(target, name, typeof input === 'function' ? input(node) : input, timeoutMs);
        // The response belongs to the same query. A local response needs no validation.
        const checked = (node === nodes.local ? response : QUERIES[name].answer.parse(response)) as QueryResult<Name>;
        answers.push({ ...checked, node });
      } catch (error) {
        const reason = errorMessage(error);
        const failure = error instanceof NodeCallError ? error.failure : undefined;
        // gRPC has the system's error code only in its text. A host that is cut off is also `unreachable`.
        const hasStopped = !nodes.isRegistered(node) && failure === 'unreachable' && reason.includes('ECONNREFUSED');
        if (!hasStopped) failed.push({ node, reason, ...(failure === 'unsupported' && { failure }) });
      }
      pending.delete(node);
    });
    const ended = Promise.all(requests).then(() => {
      if (name === 'node') for (const { node } of answers) this.#skippedFor('any', nowMs).delete(node);
      if (failed.length > 0 && this.#clock.now() - sentMs >= SHORT_TIMEOUT_MS) this.#skip(name, failed);
    });
    const local = requests[targeted.findIndex(({ nodeId }) => nodeId === nodes.local)];
    await (waitMs === undefined ? ended : Promise.all([local, waitAtMost(this.#clock, waitMs, ended)]));
    await nextTurn(this.#clock); // yield, because the local query may have run in this event-loop iteration
    const late = Array.from(pending, (node) => ({ node, reason: `no response within ${waitMs} ms` }));
    const skipped = targeted.flatMap(({ nodeId }) => silent.get(nodeId)?.missing ?? []);
    return { answers: [...answers].sort(byNode), missing: [...failed, ...late, ...skipped].sort(byNode) };
  }

  /** Sends a command to one broker. Errors: RuntimeError USAGE if the node is unknown or rejects the command. */
  change(node: number, order: BrokerOrder): Promise<void> {
    return this.#nodes().change(node, order);
  }

  /** Returns dead or partitioned nodes. query() stops reporting them once their registration has expired. */
  offlineNodes(): Promise<readonly UnreachableNode[]> {
    return this.#offline();
  }

  async offlineBrokers(): Promise<readonly UnreachableNode[]> {
    return (await this.#offline()).filter(({ roles }) => roles.includes('broker'));
  }

  #skip(name: QueryName, missing: readonly MissingNode[]): void {
    const nowMs = this.#clock.now();
    for (const one of missing)
      for (const query of [name, 'any'] as const)
        this.#skippedFor(query, nowMs).set(one.node, { missing: one, untilMs: nowMs + SKIP_MS });
    if (name !== 'node') this.query('node', {}, 'everybody').catch(() => {}); // on failure they stay skipped
  }

  #skippedFor(name: QueryName | 'any', nowMs: number): SkippedNode {
    const silent: SkippedNode = this.#skipped.get(name) ?? new Map();
    this.#skipped.set(name, silent);
    for (const [node, { untilMs }] of silent) if (untilMs <= nowMs) silent.delete(node);
    return silent;
  }
}
