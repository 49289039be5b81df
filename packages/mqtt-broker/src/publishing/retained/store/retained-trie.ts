// A trie of topic names and their retained messages, searched by topic filter.
//
//   - Matching is paged. next() visits a bounded number of nodes and resumes there on the next call, so that `#` over a
//     million topics does not block the event loop.
//   - The trie may change between pages. A topic that is set or deleted meanwhile may or may not be returned. An
//     unchanged topic is returned exactly once.
//   - A filter that starts with a wildcard does not match topics that start with `$` [MQTT-4.7.2-1].
//   - `a/#` also matches `a` (§4.7.1.2).

import { assert } from '@robustmq/stdx/assert';
import { at as itemAt } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { endOfLevel } from '../../../protocol/topic-filter.js';

export interface RetainedPage<Value> {
  readonly values: readonly Value[];
  /** Number of nodes visited. */
  readonly visits: number;
  /** May be 'more' with empty `values` if the visit limit was reached first. */
  readonly state: 'more' | 'done';
}

export interface PageLimits {
  readonly valuesMax: number;
  /** Maximum nodes to visit, whether they match or not. This bounds the time, at about ten million nodes per second. */
  readonly visitsMax: number;
}

export class RetainedTrie<Value> {
  /** The parent of all first-level nodes. */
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

  /** Sets the value and returns the previous value. */
  set(topicName: string, value: Value): Value | undefined {
    let node = this.root;
    for (let at = 0; at <= topicName.length; ) {
      const end = endOfLevel(topicName, at);
      node = node.getOrCreateChild(topicName.slice(at, end));
      at = end + 1;
    }
    const previous = node.value;
    node.value = value;
    if (previous === undefined) this.#incrementCounts(topicName);
    return previous;
  }

  #incrementCounts(topicName: string): void {
    let node: RetainedNode<Value> | undefined = this.root;
    for (let at = 0; node !== undefined; ) {
      node.topics++;
      if (at > topicName.length) return;
      const end = endOfLevel(topicName, at);
      node = node.child(topicName.slice(at, end));
      at = end + 1;
    }
  }

  /** Deletes and returns the value, and prunes empty nodes. */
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
    assert(this.root.topics >= 0, 'a retained message must be removed only once');
    for (let i = path.length - 1; i > 0; i--) {
      const child = itemAt(path, i);
      if (child.value !== undefined || child.hasChildren) break;
      path[i - 1]?.remove(child.level);
    }
    return previous;
  }

  /** Starts a lazy match. The filter must be valid (protocol/topic-filter.ts). */
  match(filter: string): RetainedMatch<Value> {
    return new RetainedMatch(this.root, filter.split('/'));
  }

  /** Starts a match of all topics, including topics that start with `$`. */
  all(): RetainedMatch<Value> {
    return new RetainedMatch(this.root, [MULTI], { includesDollarTopics: true });
  }
}

/** A pending step of a match: visit the children of a node at `depth`, or continue iterating over them. */
interface Step<Value> {
  readonly node: RetainedNode<Value>;
  readonly depth: number;
  children: Iterator<RetainedNode<Value>> | undefined;
}

/** One match in progress. */
export class RetainedMatch<Value> {
  readonly #root: RetainedNode<Value>;
  readonly #levels: readonly string[];
  /** Stack of pending steps. It holds at most one step per level, so the depth of the trie bounds it. */
  readonly #steps: Step<Value>[];

  readonly #includesDollarTopics: boolean;
  #counted = 0;

  /** `includesDollarTopics` sets whether a first-level wildcard matches topics that start with `$`. */
  constructor(root: RetainedNode<Value>, levels: readonly string[], { includesDollarTopics = false } = {}) {
    this.#root = root;
    this.#levels = levels;
    this.#includesDollarTopics = includesDollarTopics;
    this.#steps = [{ node: root, depth: 0, children: undefined }];
  }

  next(limits: PageLimits): RetainedPage<Value> {
    assert(limits.visitsMax > 0 && limits.valuesMax > 0, 'each page must make progress');
    const values: Value[] = [];
    let visits = 0;
    for (let step = this.#steps.at(-1); step !== undefined; step = this.#steps.at(-1)) {
      // The next call resumes here.
      if (visits >= limits.visitsMax || values.length >= limits.valuesMax) return { values, visits, state: 'more' };
      visits++;
      this.#advance(step, values);
    }
    return { values, visits, state: 'done' };
  }

  /**
   * Counts the matching topics; use instead of next(). Subtrees under `#` use cached counts and are not visited. Yields
   * to the event loop periodically.
   */
  async count(clock: Pick<Clock, 'setImmediate'>): Promise<number> {
    let visits = 0;
    for (let step = this.#steps.at(-1); step !== undefined; step = this.#steps.at(-1)) {
      if (++visits % COUNTED_PER_ITERATION === 0) await nextTurn(clock);
      this.#advance(step, undefined);
    }
    return this.#counted;
  }

  /**
   * Performs one step: enters the named child, or the next child for a wildcard. Without `values`, topics are only
   * counted.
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
    // Wildcards do not match a leading `$`. [MQTT-4.7.2-1]
    if (step.node === this.#root && child.level.startsWith('$') && !this.#includesDollarTopics) return;
    this.#enter(child, level === MULTI ? step.depth : step.depth + 1, values);
  }

  /** Enters a node that matches the filter up to `depth`. Under `#`, the depth does not increase. */
  #enter(node: RetainedNode<Value>, depth: number, values: Value[] | undefined): void {
    const level = this.#levels[depth];
    if (values === undefined && level === MULTI) {
      this.#counted += node.topics;
      return;
    }
    const complete = level === undefined || level === MULTI; // `a/#` also matches `a`
    if (complete && node.value !== undefined) {
      if (values === undefined) this.#counted++;
      else values.push(node.value);
    }
    if (level !== undefined && node.hasChildren) this.#steps.push({ node, depth, children: undefined });
  }
}

/** Nodes visited per event-loop iteration while counting. Takes less than a millisecond. */
const COUNTED_PER_ITERATION = 2048;
export const SINGLE = '+';
export const MULTI = '#';

/** A trie node. Most nodes have at most one child, so a Map is allocated only for the second child. */
export class RetainedNode<Value> {
  readonly level: string;
  value: Value | undefined;
  /** Number of topics at and below this node. */
  topics = 0;
  #onlyChild: RetainedNode<Value> | undefined;
  #children: Map<string, RetainedNode<Value>> | undefined;

  constructor(level: string) {
    this.level = level;
  }

  get hasChildren(): boolean {
    return this.#onlyChild !== undefined || this.#children !== undefined;
  }

  child(level: string): RetainedNode<Value> | undefined {
    if (this.#children !== undefined) return this.#children.get(level);
    return this.#onlyChild?.level === level ? this.#onlyChild : undefined;
  }

  getOrCreateChild(level: string): RetainedNode<Value> {
    const known = this.child(level);
    if (known !== undefined) return known;
    const node = new RetainedNode<Value>(level);
    if (this.#children !== undefined) this.#children.set(level, node);
    else if (this.#onlyChild === undefined) this.#onlyChild = node;
    else {
      this.#children = new Map([
        [this.#onlyChild.level, this.#onlyChild],
        [level, node],
      ]);
      this.#onlyChild = undefined;
    }
    return node;
  }

  remove(level: string): void {
    assert(this.child(level) !== undefined, 'the child to remove must exist');
    if (this.#children === undefined) this.#onlyChild = undefined;
    else if (this.#children.delete(level) && this.#children.size === 0) this.#children = undefined;
  }

  /** Returns an iterator that remains valid when children are added or removed. */
  children(): IterableIterator<RetainedNode<Value>> {
    if (this.#children !== undefined) return this.#children.values();
    return (this.#onlyChild === undefined ? [] : [this.#onlyChild])[Symbol.iterator]();
  }
}
