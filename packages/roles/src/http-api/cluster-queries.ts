// Sends dashboard queries to all nodes, temporarily skipping unresponsive nodes.
//
// The dashboard polls several times a second, even while a node is down. So a node that times out is reported as
// missing and is skipped for a while. A timeout on any query skips the node for all queries, so that a request with
// several queries waits only once. However, a healthy but busy node may time out on a large query such as a client
// list. The node therefore gets a status query immediately, and if it responds, only the slow query is skipped.

import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import type { SilentNode } from '../claim/silent-nodes.js';
import type { AllNodes, MissingNode, OfAllNodes } from '../node/cluster-fan-out.js';
import { type Answer, type Input, QUESTIONS, type QuestionName } from './query-schemas.js';

/** How long an unresponsive node is skipped. */
const SILENT_MS = 5_000;
/** A node that fails faster than this, such as one of an earlier version, delays nothing and is not skipped. */
const SOON_MS = 500;

type SilentNodes = Map<number, { readonly missing: MissingNode; readonly untilMs: number }>;

export class Cluster {
  readonly #clock: Clock;
  readonly #nodes: () => AllNodes;
  /** Skipped nodes by query. `any` has the nodes that missed a query and have not responded to a status query since. */
  readonly #silent = new Map<QuestionName | 'any', SilentNodes>();
  readonly #offline: () => Promise<readonly SilentNode[]>;

  constructor(clock: Clock, nodes: () => AllNodes, offline: () => Promise<readonly SilentNode[]> = async () => []) {
    this.#clock = clock;
    this.#offline = offline;
    this.#nodes = nodes;
  }

  /** `input` may differ per node. */
  async ask<Name extends QuestionName>(
    name: Name,
    input: Input<Name> | ((node: number) => Input<Name>),
    whom: 'brokers' | 'everybody' = 'brokers',
  ): Promise<OfAllNodes<Answer<Name>>> {
    const nowMs = this.#clock.now();
    const suspected = name === 'node' ? [] : this.#silentFor('any', nowMs);
    const silent = new Map([...suspected, ...this.#silentFor(name, nowMs), ...this.#silentFor('node', nowMs)]);
    const passed = [...silent.keys()];
    const given = typeof input === 'function' ? input : () => input;
    const nodes = this.#nodes();
    const { here } = nodes;
    const { answers, missing } = await nodes.ask(name, given, { whom, without: passed });
    const isSoon = this.#clock.now() - nowMs < SOON_MS;
    await nextTurn(this.#clock); // yield, because the local query may have run in this event-loop iteration
    if (name === 'node') for (const { node } of answers) this.#silentFor('any', nowMs).delete(node);
    if (!isSoon && missing.length > 0) this.#passOver(name, missing);
    const { answer } = QUESTIONS[name];
    return {
      answers: answers.map(({ node, ...fields }) => {
        // The response belongs to the same query. A local response needs no validation.
        const checked = (node === here ? fields : answer.parse(fields)) as Answer<Name>;
        return { ...checked, node };
      }),
      missing: [...missing, ...Array.from(silent.values(), (one) => one.missing)].sort(
        (one, other) => one.node - other.node,
      ),
    };
  }

  /** Returns dead or partitioned brokers. ask() stops reporting them once their registration has expired. */
  async offlineBrokers(): Promise<readonly SilentNode[]> {
    return (await this.#offline()).filter(({ roles }) => roles.includes('broker'));
  }

  #passOver(name: QuestionName, missing: readonly MissingNode[]): void {
    const nowMs = this.#clock.now();
    for (const one of missing)
      for (const question of [name, 'any'] as const)
        this.#silentFor(question, nowMs).set(one.node, { missing: one, untilMs: nowMs + SILENT_MS });
    if (name !== 'node') this.ask('node', {}, 'everybody').catch(() => {}); // on failure they stay skipped
  }

  #silentFor(name: QuestionName | 'any', nowMs: number): SilentNodes {
    const silent: SilentNodes = this.#silent.get(name) ?? new Map();
    this.#silent.set(name, silent);
    for (const [node, { untilMs }] of silent) if (untilMs <= nowMs) silent.delete(node);
    return silent;
  }
}
