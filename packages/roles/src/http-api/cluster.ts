// The nodes of the cluster, as the dashboard asks them.
//
// A page wants new numbers several times a second, also while a node is silent: a node that has not answered is waited
// for again only after a while, and named until then. A node that does not say how it is, is passed over for all
// questions. So is a node that misses any other question, so that a request of several questions waits for it once. But
// a list of many clients may take long on a busy node that is well: it is asked at once how it is, and if it answers,
// it is passed over for the slow question only.

import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import type { SilentNode } from '../claim/silent-nodes.js';
import type { AllNodes, MissingNode, OfAllNodes } from '../node/all-nodes.js';
import { type Answer, type Input, QUESTIONS, type QuestionName } from './questions.js';

/** A node that did not answer is not waited for during this time. */
const SILENT_MS = 5_000;
/** A node that says within this time that it cannot answer, as one of an earlier version does, holds up nobody. */
const SOON_MS = 500;

type SilentNodes = Map<number, { readonly missing: MissingNode; readonly untilMs: number }>;

export class Cluster {
  readonly #clock: Clock;
  readonly #nodes: () => AllNodes;
  /** `any`: nodes that have missed a question, and have not said since how they are. */
  readonly #silent = new Map<QuestionName | 'any', SilentNodes>();
  readonly #offline: () => Promise<readonly SilentNode[]>;

  constructor(clock: Clock, nodes: () => AllNodes, offline: () => Promise<readonly SilentNode[]> = async () => []) {
    this.#clock = clock;
    this.#offline = offline;
    this.#nodes = nodes;
  }

  /** `input` may differ from node to node. */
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
    await nextTurn(this.#clock); // this node may have answered in the present turn, which then was long enough
    if (name === 'node') for (const { node } of answers) this.#silentFor('any', nowMs).delete(node);
    if (!isSoon && missing.length > 0) this.#passOver(name, missing);
    const { answer } = QUESTIONS[name];
    return {
      answers: answers.map(({ node, ...fields }) => {
        // of the same question; the answer of this node was made in this process
        const checked = (node === here ? fields : answer.parse(fields)) as Answer<Name>;
        return { ...checked, node };
      }),
      missing: [...missing, ...Array.from(silent.values(), (one) => one.missing)].sort(
        (one, other) => one.node - other.node,
      ),
    };
  }

  /** The brokers that have died or are cut off. Once their registration has expired, ask() does not name them. */
  async offlineBrokers(): Promise<readonly SilentNode[]> {
    return (await this.#offline()).filter(({ roles }) => roles.includes('broker'));
  }

  #passOver(name: QuestionName, missing: readonly MissingNode[]): void {
    const nowMs = this.#clock.now();
    for (const one of missing)
      for (const question of [name, 'any'] as const)
        this.#silentFor(question, nowMs).set(one.node, { missing: one, untilMs: nowMs + SILENT_MS });
    if (name !== 'node') this.ask('node', {}, 'everybody').catch(() => {}); // without an answer they stay passed over
  }

  #silentFor(name: QuestionName | 'any', nowMs: number): SilentNodes {
    const silent: SilentNodes = this.#silent.get(name) ?? new Map();
    this.#silent.set(name, silent);
    for (const [node, { untilMs }] of silent) if (untilMs <= nowMs) silent.delete(node);
    return silent;
  }
}
