// A simulated client with multi-key writes. It runs nested transactions on key pairs that must always read as equal,
// and compacts the history while watchers are active.

import type { Prng } from '@robustmq/stdx/prng';
import type { StateAccess } from '../../client/state-access-interface.js';
import { MetaError } from '../../errors.js';
import type { CommandResult, PutOperation, StateTransaction } from '../../state/command.js';
import { keyFromText, SINGLE } from '../../state/key-range.js';
import type { SimWorld } from './sim-event-loop.js';
import type { SimNode } from './sim-node.js';

export interface SimTransactionsDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly nodes: readonly SimNode[];
  readonly violated: (error: unknown) => void;
}

const PAIRS = 3;
const PAUSE_MS = 700;

export class SimTransactions {
  readonly #deps: SimTransactionsDeps;
  readonly #takesPart: boolean;
  readonly #compacts: boolean;
  #isStopped = false;
  #values = 0;
  #done = 0;

  constructor(deps: SimTransactionsDeps) {
    this.#deps = deps;
    this.#takesPart = deps.prng.chance(0.5);
    this.#compacts = deps.prng.chance(0.3);
  }

  /** The number of transactions with a known outcome. */
  get done(): number {
    return this.#done;
  }

  start(): void {
    if (this.#takesPart) this.#later();
  }

  stop(): void {
    this.#isStopped = true;
  }

  #later(): void {
    const { world, prng } = this.#deps;
    world.schedule(-Math.log(1 - prng.next()) * PAUSE_MS, { source: 'script', fire: () => this.#act() });
  }

  #act(): void {
    if (this.#isStopped) return;
    const { prng, nodes, violated } = this.#deps;
    const access = prng.pick(nodes).running?.access;
    const action = prng.next();
    if (access)
      this.#attempt(access, action).catch((error: unknown) => {
        if (!(error instanceof MetaError)) violated(error);
      });
    this.#later();
  }

  #attempt(access: StateAccess, action: number): Promise<void> {
    if (this.#compacts && action < 0.1) return this.#compact(access);
    return action < 0.6 ? this.#write(access) : this.#read(access);
  }

  async #compact(access: StateAccess): Promise<void> {
    const { revision } = access.state.versions;
    await access.propose({
      body: { kind: 'compact', revision: Math.max(1, revision - this.#deps.prng.between(0, 50)) },
    });
  }

  /** Inner conditions are evaluated before any write, so they must not see the outer put. */
  async #write(access: StateAccess): Promise<void> {
    const { prng } = this.#deps;
    const [a, b] = pair(prng.between(1, PAIRS));
    const value = `t${this.#values++}`;
    const seesOuter: StateTransaction = {
      when: [{ range: { key: a, end: SINGLE }, is: 'equal', target: 'value', than: Buffer.from(value) }],
      then: [put(b, 'seen too early')],
      otherwise: [put(b, value)],
    };
    const body = {
      kind: 'transact',
      when: [],
      then: [put(a, value), { op: 'transact', ...seesOuter }],
      otherwise: [],
    } as const;
    this.#told(await access.propose({ body }));
  }

  async #read(access: StateAccess): Promise<void> {
    const [a, b] = pair(this.#deps.prng.between(1, PAIRS));
    await access.readBarrier();
    const one = access.state.versions.current(a);
    const other = access.state.versions.current(b);
    if (one?.modRevision === other?.modRevision && one?.value.toString() === other?.value.toString()) return;
    this.#deps.violated(
      new Error(`a pair is ${one?.value}@${one?.modRevision} and ${other?.value}@${other?.modRevision}`),
    ); // reports a violation
  }

  #told(result: CommandResult): void {
    this.#done++;
    if (result.kind === 'transacted') return;
    // Reports a violation.
    this.#deps.violated(new Error(`a transaction over a pair was answered: ${JSON.stringify(result)}`));
  }
}

function pair(number: number) {
  return [keyFromText(`pair/${number}/a`), keyFromText(`pair/${number}/b`)] as const;
}

function put(key: PutOperation['key'], value: string): PutOperation {
  return { op: 'put', key, value: Buffer.from(value), lease: undefined, returns: 'nothing' };
}
