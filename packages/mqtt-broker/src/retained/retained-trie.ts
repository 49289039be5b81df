// Topic names, each with what is retained there, found by the filters that match them.
//
//   - A match is paged: next() visits at most so many nodes and goes on from there at the next call,
//     so that a `#` over a million topics never holds the event loop.
//   - The trie may change between two pages. What was set or deleted meanwhile may or may not be seen;
//     what stood still is seen exactly once.
//   - A filter starting with a wildcard does not find topics starting with `$` [MQTT-4.7.2-1].
//   - `a/#` also finds `a` (§4.7.1.2).

import { assert } from '@robustmq/stdx/assert';
import { at as itemAt } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { endOfLevel } from '../protocol/topic-filter.js';

export interface RetainedPage<Value> {
  readonly values: readonly Value[];
  /** How many nodes were visited. */
  readonly visits: number;
  /** 'more' although `values` may be empty: the bound on visited nodes was reached first. */
  readonly state: 'more' | 'done';
}

export interface PageLimits {
  readonly valuesMax: number;
  /** Nodes visited, matching or not: the bound on time. About ten million are visited in a second. */
  readonly visitsMax: number;
}

export class RetainedTrie<Value> {
  /** The node above the first levels. */
  readonly root = new RetainedNode<Value>('');

  get size(): number {
    return this.root.topics;
  }

  get(topicName: string): Value | undefined {
    let node: RetainedNode<Value> | undefined = this.root;
    for (let at = 0; node !== undefined && at <= topicName.length; ) {
      const end = endOfLevel(topicName, at);
      node = node.child(topicName.slice(at, end));
      at = end + 1;
    }
    return node?.value;
  }

  /** Returns what stood there before. */
  set(topicName: string, value: Value): Value | undefined {
    let node = this.root;
    for (let at = 0; at <= topicName.length; ) {
      const end = endOfLevel(topicName, at);
      node = node.childOrNew(topicName.slice(at, end));
      at = end + 1;
    }
    const previous = node.value;
    node.value = value;
    if (previous === undefined) this.#countIn(topicName);
    return previous;
  }

  #countIn(topicName: string): void {
    let node: RetainedNode<Value> | undefined = this.root;
    for (let at = 0; node !== undefined; ) {
      node.topics++;
      if (at > topicName.length) return;
      const end = endOfLevel(topicName, at);
      node = node.child(topicName.slice(at, end));
      at = end + 1;
    }
  }

  /** Returns what stood there. Nodes that lead nowhere any more are taken out. */
  delete(topicName: string): Value | undefined {
    const path: RetainedNode<Value>[] = [this.root];
    let node: RetainedNode<Value> | undefined = this.root;
    for (let at = 0; at <= topicName.length; ) {
      const end = endOfLevel(topicName, at);
      node = node.child(topicName.slice(at, end));
      if (node === undefined) return undefined;
      path.push(node);
      at = end + 1;
    }
    const previous = node.value;
    if (previous === undefined) return undefined;
    node.value = undefined;
    for (const above of path) above.topics--;
    assert(this.root.topics >= 0, 'a retained message goes once');
    for (let i = path.length - 1; i > 0; i--) {
      const child = itemAt(path, i);
      if (child.value !== undefined || child.hasChildren) break;
      path[i - 1]?.remove(child.level);
    }
    return previous;
  }

  /** Starts a match; nothing is visited before next(). The filter is valid (protocol/topic-filter.ts). */
  match(filter: string): RetainedMatch<Value> {
    return new RetainedMatch(this.root, filter.split('/'));
  }

  /** Starts on all there is, topics starting with `$` included. */
  all(): RetainedMatch<Value> {
    return new RetainedMatch(this.root, [MULTI], 'found');
  }
}

/**
 * A step that a match has still to do: visit the children of a node at `depth`, or go on with an iteration over them.
 */
interface Step<Value> {
  readonly node: RetainedNode<Value>;
  readonly depth: number;
  children: Iterator<RetainedNode<Value>> | undefined;
}

/** One match in progress. */
export class RetainedMatch<Value> {
  readonly #root: RetainedNode<Value>;
  readonly #levels: readonly string[];
  /**
   * The steps that are still to do. Literal names give one per level at most, so the depth of the trie bounds the list.
   */
  readonly #steps: Step<Value>[];

  readonly #dollarTopics: 'hidden' | 'found';
  #counted = 0;

  /** `dollarTopics`: what a wildcard in the first level does. */
  constructor(root: RetainedNode<Value>, levels: readonly string[], dollarTopics: 'hidden' | 'found' = 'hidden') {
    this.#root = root;
    this.#levels = levels;
    this.#dollarTopics = dollarTopics;
    this.#steps = [{ node: root, depth: 0, children: undefined }];
  }

  next(limits: PageLimits): RetainedPage<Value> {
    assert(limits.visitsMax > 0 && limits.valuesMax > 0, 'each page gets further, or its reader never ends');
    const values: Value[] = [];
    let visits = 0;
    for (let step = this.#steps.at(-1); step !== undefined; step = this.#steps.at(-1)) {
      // the next call goes on here
      if (visits >= limits.visitsMax || values.length >= limits.valuesMax) return { values, visits, state: 'more' };
      visits++;
      this.#advance(step, values);
    }
    return { values, visits, state: 'done' };
  }

  /**
   * Counts the topics that match, in place of next(). What lies below a `#` is counted already, and not visited.
   * Resolves after as many turns as it takes to visit the others.
   */
  async count(clock: Pick<Clock, 'setImmediate'>): Promise<number> {
    let visits = 0;
    for (let step = this.#steps.at(-1); step !== undefined; step = this.#steps.at(-1)) {
      if (++visits % COUNTED_IN_A_TURN === 0) await nextTurn(clock);
      this.#advance(step, undefined);
    }
    return this.#counted;
  }

  /**
   * Does one step: takes in a node by name, or the next child of one that matches by wildcard. Without `values` topics
   * are only counted.
   */
  #advance(step: Step<Value>, values: Value[] | undefined): void {
    const level = this.#levels[step.depth];
    if (level !== SINGLE && level !== MULTI) {
      this.#steps.pop();
      const child = level === undefined ? undefined : step.node.child(level);
      if (child !== undefined) this.#enter(child, step.depth + 1, values);
      return;
    }
    step.children ??= step.node.children();
    const { value: child, done } = step.children.next();
    if (done === true) {
      this.#steps.pop();
      return;
    }
    // a wildcard does not match it [MQTT-4.7.2-1]
    if (step.node === this.#root && child.level.startsWith('$') && this.#dollarTopics === 'hidden') return;
    this.#enter(child, level === MULTI ? step.depth : step.depth + 1, values);
  }

  /** A node that agrees with the filter up to `depth`; under `#` the depth stays where it is. */
  #enter(node: RetainedNode<Value>, depth: number, values: Value[] | undefined): void {
    const level = this.#levels[depth];
    if (values === undefined && level === MULTI) {
      this.#counted += node.topics;
      return;
    }
    const complete = level === undefined || level === MULTI; // `a/#` also finds `a`
    if (complete && node.value !== undefined) {
      if (values === undefined) this.#counted++;
      else values.push(node.value);
    }
    if (level !== undefined && node.hasChildren) this.#steps.push({ node, depth, children: undefined });
  }
}

/** Visited in a turn of the event loop while topics are counted: less than a millisecond. */
const COUNTED_IN_A_TURN = 2048;
export const SINGLE = '+';
export const MULTI = '#';

/** Most nodes have one child or none; a Map is only made for the second. */
export class RetainedNode<Value> {
  readonly level: string;
  value: Value | undefined;
  /** How many topics there are at and below this node. */
  topics = 0;
  #only: RetainedNode<Value> | undefined;
  #many: Map<string, RetainedNode<Value>> | undefined;

  constructor(level: string) {
    this.level = level;
  }

  get hasChildren(): boolean {
    return this.#only !== undefined || this.#many !== undefined;
  }

  child(level: string): RetainedNode<Value> | undefined {
    if (this.#many !== undefined) return this.#many.get(level);
    return this.#only?.level === level ? this.#only : undefined;
  }

  childOrNew(level: string): RetainedNode<Value> {
    const known = this.child(level);
    if (known !== undefined) return known;
    const node = new RetainedNode<Value>(level);
    if (this.#many !== undefined) this.#many.set(level, node);
    else if (this.#only === undefined) this.#only = node;
    else {
      this.#many = new Map([
        [this.#only.level, this.#only],
        [level, node],
      ]);
      this.#only = undefined;
    }
    return node;
  }

  remove(level: string): void {
    assert(this.child(level) !== undefined, 'what is taken out was there: it may be another level otherwise');
    if (this.#many === undefined) this.#only = undefined;
    else if (this.#many.delete(level) && this.#many.size === 0) this.#many = undefined;
  }

  /** A Map's own iterator goes on correctly when entries come and go. */
  children(): IterableIterator<RetainedNode<Value>> {
    if (this.#many !== undefined) return this.#many.values();
    return (this.#only === undefined ? [] : [this.#only])[Symbol.iterator]();
  }
}
