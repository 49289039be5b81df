// A linearizability checker: Wing and Gong's search with Lowe's cache ("Testing for linearizability", 2017). Each
// partition is checked separately (Herlihy and Wing's locality).
//
// A partition's history is a doubly linked list of calls and returns in time order. The search picks a call that
// precedes the first return, applies it to the model, removes the operation from the list, and restarts at the front.
// If it reaches the return of an operation that it has not applied, it backtracks.
//
// Picking only calls that precede all remaining returns preserves the real-time order.

import { assert } from '@robustmq/stdx/assert';

/** An operation as its client observed it. `output` is undefined if the outcome is unknown. */
export interface ObservedOperation<Input, Output> {
  readonly client: string;
  /** Partitions share no state, so they are checked independently. */
  readonly partition: string;
  readonly input: Input;
  readonly output: Output | undefined;
  readonly invokedAt: number;
  /** Infinity if the outcome is unknown. */
  readonly returnedAt: number;
}

/** The sequential specification of one partition. */
export interface SequentialModel<State, Input, Output> {
  readonly initial: State;
  /**
   * Returns the next state, or undefined if this output is impossible in the given state. An undefined output always
   * matches.
   */
  step(state: State, input: Input, output: Output | undefined): State | undefined;
  equal(a: State, b: State): boolean;
  /** Returns a hash of the state; equal states have equal hashes. */
  hash(state: State): number;
}

export interface LinearizabilityOptions {
  /** The maximum number of model steps per partition. Default 5,000,000, which takes a few seconds. */
  readonly stepsMax?: number;
}

export type LinearizabilityVerdict<Input, Output> =
  | { readonly verdict: 'linearizable'; readonly steps: number }
  | {
      readonly verdict: 'violated';
      readonly partition: string;
      /** The longest valid order found, and the operation that does not fit after it. */
      readonly order: readonly ObservedOperation<Input, Output>[];
      readonly stuckAt: ObservedOperation<Input, Output>;
    }
  | { readonly verdict: 'unknown'; readonly partition: string; readonly steps: number };

const STEPS_MAX = 5_000_000;

/**
 * Checks a history. The verdict is `violated` if any partition is, otherwise `unknown` if a search hit its step limit.
 */
export function checkLinearizability<State, Input, Output>(
  model: SequentialModel<State, Input, Output>,
  history: readonly ObservedOperation<Input, Output>[],
  options: LinearizabilityOptions = {},
): LinearizabilityVerdict<Input, Output> {
  let unknown: LinearizabilityVerdict<Input, Output> | undefined;
  let steps = 0;
  for (const operations of partitionsOf(history).values()) {
    const verdict = new Search(model, operations, options.stepsMax ?? STEPS_MAX).run();
    if (verdict.verdict === 'violated') return verdict;
    if (verdict.verdict === 'unknown') unknown ??= verdict;
    steps += verdict.steps;
  }
  return unknown ?? { verdict: 'linearizable', steps };
}

function partitionsOf<Input, Output>(history: readonly ObservedOperation<Input, Output>[]) {
  const partitions = new Map<string, ObservedOperation<Input, Output>[]>();
  for (const operation of history) {
    const known = partitions.get(operation.partition);
    if (known) known.push(operation);
    else partitions.set(operation.partition, [operation]);
  }
  return partitions;
}

/** A call or a return in the list. The head is neither. */
interface ListEntry {
  readonly kind: 'head' | 'call' | 'return';
  /** The operation's index in the partition. */
  readonly id: number;
  /** A call's return, unless its outcome is unknown. */
  match: ListEntry | undefined;
  before: ListEntry | undefined;
  next: ListEntry | undefined;
}

/** An applied step, with the state before it. */
interface Taken<State> {
  readonly entry: ListEntry;
  readonly state: State;
}

interface Reached<State> {
  readonly taken: Uint32Array;
  readonly state: State;
}

class Search<State, Input, Output> {
  readonly #model: SequentialModel<State, Input, Output>;
  readonly #operations: readonly ObservedOperation<Input, Output>[];
  readonly #stepsMax: number;
  readonly #head: ListEntry;
  readonly #bits: TakenBits;
  readonly #cache = new Map<number, Reached<State>[]>();
  readonly #stack: Taken<State>[] = [];
  #state: State;
  /** The number of returned operations not yet applied. At 0, the history is linearizable. */
  #remaining: number;
  #longest: readonly number[] = [];
  #stuckAt = 0;

  constructor(
    model: SequentialModel<State, Input, Output>,
    operations: readonly ObservedOperation<Input, Output>[],
    stepsMax: number,
  ) {
    this.#model = model;
    this.#operations = operations;
    this.#stepsMax = stepsMax;
    this.#state = model.initial;
    this.#head = linkedList(operations);
    this.#bits = new TakenBits(operations.length);
    this.#remaining = operations.filter(isReturned).length;
  }

  run(): LinearizabilityVerdict<Input, Output> {
    let entry = this.#head.next;
    for (let steps = 0; this.#remaining > 0; ) {
      assert(entry, 'an owed return is in the list');
      if (entry.kind === 'call') {
        if (++steps > this.#stepsMax) return { verdict: 'unknown', partition: this.#partition(), steps };
        entry = this.#take(entry) ? this.#head.next : entry.next;
      } else {
        this.#remember(entry.id);
        const last = this.#stack.pop();
        if (!last) return this.#violation();
        entry = this.#takeBack(last);
      }
      if (this.#remaining === 0) return { verdict: 'linearizable', steps };
    }
    return { verdict: 'linearizable', steps: 0 };
  }

  #take(entry: ListEntry): boolean {
    const operation = this.#operation(entry.id);
    const state = this.#model.step(this.#state, operation.input, operation.output);
    if (state === undefined || !this.#isNew(entry.id, state)) return false;
    this.#stack.push({ entry, state: this.#state });
    this.#state = state;
    if (entry.match) this.#remaining--;
    lift(entry);
    return true;
  }

  #takeBack({ entry, state }: Taken<State>): ListEntry | undefined {
    this.#bits.flip(entry.id);
    this.#state = state;
    if (entry.match) this.#remaining++;
    putBack(entry);
    return entry.next;
  }

  /**
   * Returns whether the search reaches this state with this set of applied operations for the first time. If so, marks
   * the operation as applied. A repeat can be skipped, because the rest of the search depends only on the state and the
   * set.
   */
  #isNew(id: number, state: State): boolean {
    this.#bits.flip(id);
    const key = (this.#bits.hash ^ this.#model.hash(state)) | 0;
    const reached = this.#cache.get(key);
    if (reached?.some((known) => this.#bits.equal(known.taken) && this.#model.equal(known.state, state))) {
      this.#bits.flip(id);
      return false;
    }
    const here = { taken: this.#bits.copy(), state };
    if (reached) reached.push(here);
    else this.#cache.set(key, [here]);
    return true;
  }

  #remember(id: number): void {
    if (this.#stack.length < this.#longest.length) return;
    this.#longest = this.#stack.map(({ entry }) => entry.id);
    this.#stuckAt = id;
  }

  #violation(): LinearizabilityVerdict<Input, Output> {
    return {
      verdict: 'violated',
      partition: this.#partition(),
      order: this.#longest.map((id) => this.#operation(id)),
      stuckAt: this.#operation(this.#stuckAt),
    };
  }

  #partition(): string {
    return this.#operation(0).partition;
  }

  #operation(id: number): ObservedOperation<Input, Output> {
    const operation = this.#operations[id];
    assert(operation, 'every entry is of an operation');
    return operation;
  }
}

/** The set of applied operations, with an incremental XOR hash. */
class TakenBits {
  readonly #words: Uint32Array;
  #hash = 0;

  constructor(size: number) {
    this.#words = new Uint32Array(Math.ceil(size / 32));
  }

  get hash(): number {
    return this.#hash;
  }

  flip(id: number): void {
    const at = id >>> 5;
    this.#words[at] = ((this.#words[at] ?? 0) ^ (1 << (id & 31))) >>> 0;
    this.#hash ^= spread(id);
  }

  copy(): Uint32Array {
    return this.#words.slice();
  }

  equal(words: Uint32Array): boolean {
    return this.#words.every((word, at) => word === words[at]);
  }
}

/** Spreads adjacent ids with the MurmurHash3 finalizer. */
function spread(id: number): number {
  let hash = id + 1;
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}

function isReturned({ output }: ObservedOperation<unknown, unknown>): boolean {
  return output !== undefined;
}

function linkedList(operations: readonly ObservedOperation<unknown, unknown>[]): ListEntry {
  const timed: { readonly at: number; readonly entry: ListEntry }[] = [];
  for (const [id, operation] of operations.entries()) {
    const call = entryOf('call', id);
    timed.push({ at: operation.invokedAt, entry: call });
    // An operation without a return may take effect at any time after its call, or never.
    if (!isReturned(operation)) continue;
    assert(operation.returnedAt >= operation.invokedAt, 'nothing returns before it was called');
    call.match = entryOf('return', id);
    timed.push({ at: operation.returnedAt, entry: call.match });
  }
  const rank = (entry: ListEntry) => (entry.kind === 'call' ? 0 : 1); // equal times are concurrent
  timed.sort((a, b) => a.at - b.at || rank(a.entry) - rank(b.entry));
  const head = entryOf('head', -1);
  let last = head;
  for (const { entry } of timed) {
    last.next = entry;
    entry.before = last;
    last = entry;
  }
  return head;
}

function entryOf(kind: ListEntry['kind'], id: number): ListEntry {
  return { kind, id, match: undefined, before: undefined, next: undefined };
}

/** Unlinks a call and its return. Both keep their pointers, so that they can be relinked in reverse order. */
function lift(call: ListEntry): void {
  unlink(call);
  if (call.match) unlink(call.match);
}

function putBack(call: ListEntry): void {
  if (call.match) relink(call.match);
  relink(call);
}

function unlink(entry: ListEntry): void {
  if (entry.before) entry.before.next = entry.next;
  if (entry.next) entry.next.before = entry.before;
}

function relink(entry: ListEntry): void {
  if (entry.before) entry.before.next = entry;
  if (entry.next) entry.next.before = entry;
}
