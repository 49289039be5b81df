// Maps topic filters to values, and finds the filters that match a topic name (MQTT5 §4.7).
//
//   - Filters without wildcards, the common case, are stored in a Map and cost one lookup.
//   - Wildcard filters form a trie with one node per level. A match advances a frontier of nodes level by level,
//     without recursion, backtracking or regular expressions. Its cost is bounded by the nodes that match the topic's
//     prefix, and its depth by the level limit for filters.
//   - A filter starting with a wildcard does not match a name starting with `$` [MQTT-4.7.2-1].
//   - `a/#` matches `a` (§4.7.1.2). Empty levels count, so `/a` has two levels.
//
// Level names are Map keys, so client-chosen names such as `__proto__` are safe.

import { assert } from '@robustmq/stdx/assert';
import { endOfLevel, hasWildcard } from '../../protocol/topic-filter.js';

/** Filters must be valid (topic-filter.ts). Each filter has one value. */
export class TopicTrie<Value> {
  readonly #exact = new Map<string, Value>();
  readonly #root = new TrieNode<Value>();
  readonly #findsOverlaps: boolean;
  /** The number of filters in the trie. */
  #wildcards = 0;
  // The frontiers of the current and next level, reused by every match.
  #frontier: TrieNode<Value>[] = [];
  #next: TrieNode<Value>[] = [];

  /** `findsOverlaps` enables overlapping(). All filters are then stored in the trie, which takes more memory. */
  constructor(options?: { readonly findsOverlaps: boolean }) {
    this.#findsOverlaps = options?.findsOverlaps === true;
  }

  #isExact(filter: string): boolean {
    return !this.#findsOverlaps && !hasWildcard(filter);
  }

  get size(): number {
    return this.#exact.size + this.#wildcards;
  }

  get(filter: string): Value | undefined {
    if (this.#isExact(filter)) return this.#exact.get(filter);
    let node: TrieNode<Value> | undefined = this.#root;
    for (let at = 0; node !== undefined && at <= filter.length; ) {
      const end = endOfLevel(filter, at);
      node = node.child(filter.slice(at, end));
      at = end + 1;
    }
    return node?.value;
  }

  set(filter: string, value: Value): void {
    if (this.#isExact(filter)) {
      this.#exact.set(filter, value);
      return;
    }
    let node = this.#root;
    for (let at = 0; at <= filter.length; ) {
      const end = endOfLevel(filter, at);
      node = node.childOrNew(filter.slice(at, end));
      at = end + 1;
    }
    if (node.value === undefined) this.#wildcards++;
    node.value = value;
  }

  /** Removes a filter and prunes empty nodes. Returns whether the filter existed. */
  delete(filter: string): boolean {
    if (this.#isExact(filter)) return this.#exact.delete(filter);
    const path: { readonly parent: TrieNode<Value>; readonly level: string }[] = [];
    let node: TrieNode<Value> | undefined = this.#root;
    for (let at = 0; at <= filter.length; ) {
      const end = endOfLevel(filter, at);
      const level = filter.slice(at, end);
      path.push({ parent: node, level });
      node = node.child(level);
      if (node === undefined) return false;
      at = end + 1;
    }
    if (node.value === undefined) return false;
    node.value = undefined;
    this.#wildcards--;
    assert(this.#wildcards >= 0, 'a filter must be removed only once');
    for (let step = path.pop(); step !== undefined && node?.isEmpty === true; step = path.pop()) {
      step.parent.remove(step.level);
      node = step.parent;
    }
    return true;
  }

  /** Appends the values of all filters that match to `found`. */
  collect(topicName: string, found: Value[]): void {
    const exact = this.#exact.get(topicName);
    if (exact !== undefined) found.push(exact);
    if (this.#wildcards === 0) return;
    assert(this.#frontier.length === 0, 'matching must not be reentrant');
    this.#frontier.push(this.#root);
    const length = topicName.length;
    // A first-level wildcard does not match a `$` topic. [MQTT-4.7.2-1]
    let matchesWildcards = topicName.charCodeAt(0) !== DOLLAR;
    for (let at = 0; at <= length && this.#frontier.length > 0; matchesWildcards = true) {
      const end = endOfLevel(topicName, at);
      this.#advance(topicName.slice(at, end), matchesWildcards, found);
      at = end + 1;
    }
    for (const node of this.#frontier) {
      if (node.value !== undefined) found.push(node.value);
      if (node.multi?.value !== undefined) found.push(node.multi.value); // `a/#` matches `a`
    }
    this.#frontier.length = 0;
  }

  /**
   * Yields the values of the filters that may match a topic of this filter. Here a wildcard also matches `$x`. Yields
   * undefined for each other node that it visits, so that the caller can bound the work.
   */
  *overlapping(filter: string): Generator<Value | undefined> {
    assert(this.#findsOverlaps, 'the trie must hold all filters');
    const levels = filter.split('/');
    const path = [{ nodes: [this.#root].values() as Iterator<TrieNode<Value>>, depth: 0 }];
    for (let last = path.at(-1); last !== undefined; last = path.at(-1)) {
      const { done, value: node } = last.nodes.next();
      if (done === true) {
        path.pop();
        continue;
      }
      const level = levels[last.depth];
      yield level === undefined || level === MULTI ? node.value : undefined;
      if (node.multi !== undefined) yield node.multi.value;
      if (level !== undefined) path.push({ nodes: node.meeting(level), depth: last.depth + (level === MULTI ? 0 : 1) });
    }
  }

  /**
   * Yields every filter and its value, in no particular order. Under concurrent changes a filter may be yielded twice,
   * but no filter that is present throughout is missed.
   */
  *entries(): IterableIterator<[filter: string, value: Value]> {
    yield* this.#exact;
    const path = [{ prefix: '', children: this.#root.children() }];
    for (let last = path.at(-1); last !== undefined; last = path.at(-1)) {
      const next = last.children.next();
      if (next.done === true) {
        path.pop();
        continue;
      }
      const [level, node] = next.value;
      const filter = last.prefix + level;
      path.push({ prefix: `${filter}/`, children: node.children() });
      if (node.value !== undefined) yield [filter, node.value];
    }
  }

  /** Advances the frontier one level through literal and `+` children, and collects the values of `#` children. */
  #advance(level: string, matchesWildcards: boolean, found: Value[]): void {
    const next = this.#next;
    assert(next.length === 0, 'the next frontier must be empty');
    for (const node of this.#frontier) {
      const literal = node.literal(level);
      if (literal !== undefined) next.push(literal);
      if (!matchesWildcards) continue;
      if (node.single !== undefined) next.push(node.single);
      if (node.multi?.value !== undefined) found.push(node.multi.value);
    }
    this.#frontier.length = 0;
    this.#next = this.#frontier;
    this.#frontier = next;
  }
}

const DOLLAR = 0x24;
const SINGLE = '+';
const MULTI = '#';

/** Most nodes have one child, so a Map is created only when a second is added. */
class TrieNode<Value> {
  value: Value | undefined;
  /** The `+` child. */
  single: TrieNode<Value> | undefined;
  /** The `#` child. */
  multi: TrieNode<Value> | undefined;
  #onlyLevel = '';
  #onlyChild: TrieNode<Value> | undefined;
  #literals: Map<string, TrieNode<Value>> | undefined;

  get isEmpty(): boolean {
    return (
      this.value === undefined &&
      this.single === undefined &&
      this.multi === undefined &&
      this.#onlyChild === undefined &&
      this.#literals === undefined
    );
  }

  literal(level: string): TrieNode<Value> | undefined {
    if (this.#literals !== undefined) return this.#literals.get(level);
    return this.#onlyLevel === level ? this.#onlyChild : undefined;
  }

  child(level: string): TrieNode<Value> | undefined {
    if (level === SINGLE) return this.single;
    if (level === MULTI) return this.multi;
    return this.literal(level);
  }

  childOrNew(level: string): TrieNode<Value> {
    const known = this.child(level);
    if (known !== undefined) return known;
    const node = new TrieNode<Value>();
    if (level === SINGLE) this.single = node;
    else if (level === MULTI) this.multi = node;
    else this.#addLiteral(level, node);
    return node;
  }

  remove(level: string): void {
    assert(this.child(level) !== undefined, 'the child to remove must exist');
    if (level === SINGLE) this.single = undefined;
    else if (level === MULTI) this.multi = undefined;
    else if (this.#literals === undefined) this.#onlyChild = undefined;
    else {
      this.#literals.delete(level);
      if (this.#literals.size === 0) this.#literals = undefined;
    }
  }

  *children(): IterableIterator<[level: string, child: TrieNode<Value>]> {
    if (this.single !== undefined) yield [SINGLE, this.single];
    if (this.multi !== undefined) yield [MULTI, this.multi];
    if (this.#onlyChild !== undefined) yield [this.#onlyLevel, this.#onlyChild];
    if (this.#literals !== undefined) yield* this.#literals;
  }

  /** Yields the children, except for `#`, that a level of a filter may match. */
  *meeting(level: string): Generator<TrieNode<Value>> {
    if (this.single !== undefined) yield this.single;
    const isWildcard = level === SINGLE || level === MULTI;
    const literal = isWildcard ? this.#onlyChild : this.literal(level);
    if (literal !== undefined) yield literal;
    if (isWildcard && this.#literals !== undefined) yield* this.#literals.values();
  }

  #addLiteral(level: string, node: TrieNode<Value>): void {
    if (this.#literals !== undefined) this.#literals.set(level, node);
    else if (this.#onlyChild === undefined) {
      this.#onlyLevel = level;
      this.#onlyChild = node;
    } else {
      this.#literals = new Map([
        [this.#onlyLevel, this.#onlyChild],
        [level, node],
      ]);
      this.#onlyChild = undefined;
    }
  }
}
