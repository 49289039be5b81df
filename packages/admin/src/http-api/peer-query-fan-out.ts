// Sends dashboard queries to all nodes, temporarily skipping unresponsive nodes.
//
// The dashboard polls several times a second, even while a node is down. So a node that times out is reported as
// missing and is skipped for a while. After a timeout on one query, the node is skipped for all queries. A request with
// several queries therefore waits only once.
//
// However, a healthy but busy node may time out on a large query such as a client list. So the node is sent a status
// query immediately. If it responds, only the slow query is skipped.

import type { ClusterFanOut, ClusterResponses, MissingNode, QueryTargets, UnreachableNode } from '@robustmq/roles';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { type Input, QUERIES, type QueryName, type QueryResult } from './peer-query-schemas.js';

/** How long an unresponsive node is skipped. */
const SKIP_MS = 5_000;
/**
 * If a query completes within this time, the nodes that failed it are not skipped, because they caused no delay. For
 * example, a node of an earlier version may reject the query immediately.
 */
const SHORT_TIMEOUT_MS = 500;

type SkippedNode = Map<number, { readonly missing: MissingNode; readonly untilMs: number }>;

export class ClusterQueries {
  readonly #clock: Clock;
  readonly #nodes: () => ClusterFanOut;
  /**
   * Skipped nodes by query name. Under `any` are the nodes that timed out on a query and have not responded to a status
   * query since.
   */
  readonly #skipped = new Map<QueryName | 'any', SkippedNode>();
  readonly #offline: () => Promise<readonly UnreachableNode[]>;

  constructor(
    clock: Clock,
    nodes: () => ClusterFanOut,
    offline: () => Promise<readonly UnreachableNode[]> = async () => [],
  ) {
    this.#clock = clock;
    this.#offline = offline;
    this.#nodes = nodes;
  }

  /** `input` may differ per node. */
  async query<Name extends QueryName>(
    name: Name,
    input: Input<Name> | ((node: number) => Input<Name>),
    targets: QueryTargets['targets'] = 'brokers',
  ): Promise<ClusterResponses<QueryResult<Name>>> {
    const nowMs = this.#clock.now();
    const suspected = name === 'node' ? [] : this.#skippedFor('any', nowMs);
    const silent = new Map([...suspected, ...this.#skippedFor(name, nowMs), ...this.#skippedFor('node', nowMs)]);
    const passed = [...silent.keys()];
    const given = typeof input === 'function' ? input : () => input;
    const nodes = this.#nodes();
    const { local: localNode } = nodes;
    const { answers, missing } = await nodes.query(name, given, { targets, without: passed });
    const isSoon = this.#clock.now() - nowMs < SHORT_TIMEOUT_MS;
    await nextTurn(this.#clock); // yield, because the local query may have run in this event-loop iteration
    if (name === 'node') for (const { node } of answers) this.#skippedFor('any', nowMs).delete(node);
    if (!isSoon && missing.length > 0) this.#skip(name, missing);
    const { answer } = QUERIES[name];
    return {
      answers: answers.map(({ node, ...fields }) => {
        // The response belongs to the same query. A local response needs no validation.
        const checked = (node === localNode ? fields : answer.parse(fields)) as QueryResult<Name>;
        return { ...checked, node };
      }),
      missing: [...missing, ...Array.from(silent.values(), (one) => one.missing)].sort(
        (one, other) => one.node - other.node,
      ),
    };
  }

  /** Returns dead or partitioned brokers. query() stops reporting them once their registration has expired. */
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
