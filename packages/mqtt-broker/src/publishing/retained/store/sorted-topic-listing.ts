// Lists the first retained topics in sorted order without visiting the whole trie. Names are sorted level by level, and
// a heap sorts the children of a node only as far as needed.

import { at } from '@robustmq/stdx/at';
import { BinaryHeap } from '@robustmq/stdx/binary-heap';
import type { SharedTimeSlice } from '@robustmq/stdx/time-sliced-loop';
import { MULTI, type RetainedNode, SINGLE } from './retained-trie.js';

export interface FirstTopicsQuery<Value> {
  /** A valid filter (protocol/topic-filter.ts). */
  readonly filter: string;
  /** The list starts after this topic. */
  readonly after: string | undefined;
  readonly limit: number;
  /** Topics for which this returns false are skipped. */
  readonly isWanted: (value: Value) => boolean;
}

/** A node whose children are being visited in sorted order. */
interface Branch<Value> {
  /** The children that are not visited yet. */
  readonly children: BinaryHeap<RetainedNode<Value>>;
  /** Number of levels in the node's topic name. */
  readonly level: number;
  /** Index of the filter level that the children must match. */
  readonly depth: number;
  /** Children that sort before this name are skipped. The list starts within the child that has this name. */
  readonly from: string | undefined;
}

const sortsBefore = (one: { readonly level: string }, other: { readonly level: string }): boolean =>
  one.level < other.level;

const isWildcardLevel = (level: string): boolean => level === SINGLE || level === MULTI;

export async function firstTopics<Value>(
  root: RetainedNode<Value>,
  query: FirstTopicsQuery<Value>,
  timeSlices: SharedTimeSlice,
): Promise<readonly Value[]> {
  const found: Value[] = [];
  await timeSlices.visit(search(root, query, found), () => {});
  return found;
}

/** Adds the topics to `found`. It yields for every node that it touches, whether or not that matches. */
function* search<Value>(
  root: RetainedNode<Value>,
  { filter, after, limit, isWanted }: FirstTopicsQuery<Value>,
  found: Value[],
): Generator<void> {
  const levels = filter.split('/');
  const begin = after?.split('/');
  const branches = [yield* branchAt(root, levels, { level: 0, depth: 0, from: begin?.[0] })];
  for (let branch = branches.at(-1); branch !== undefined && found.length < limit; branch = branches.at(-1)) {
    const node = branch.children.shift();
    if (node === undefined) {
      branches.pop();
      continue;
    }
    const depth = levels[branch.depth] === MULTI ? branch.depth : branch.depth + 1;
    const wanted = levels[depth];
    const level = branch.level + 1;
    const isBefore = node.level === branch.from; // its name is a prefix of `after`
    const isComplete = wanted === undefined || wanted === MULTI; // `a/#` also matches `a`
    if (isComplete && !isBefore && node.value !== undefined && isWanted(node.value)) found.push(node.value);
    if (wanted !== undefined && node.hasChildren)
      branches.push(yield* branchAt(node, levels, { level, depth, from: isBefore ? begin?.[level] : undefined }));
    yield;
  }
}

/** Collects the children that match the filter's level `depth`. A lookup costs far less than sorting, so it comes first. */
function* branchAt<Value>(
  node: RetainedNode<Value>,
  levels: readonly string[],
  { level, depth, from }: Omit<Branch<Value>, 'children'>,
): Generator<void, Branch<Value>> {
  const children = new BinaryHeap<RetainedNode<Value>>(sortsBefore);
  const wanted = at(levels, depth);
  const isWildcard = isWildcardLevel(wanted);
  for (const child of isWildcard ? node.children() : [node.child(wanted)]) {
    if (child === undefined) break;
    const isHidden = isWildcard && level === 0 && child.level.startsWith('$'); // [MQTT-4.7.2-1]
    if (
      !isHidden &&
      (from === undefined || child.level >= from) &&
      (!isWildcard || hasLiterals(child, levels, depth + 1))
    )
      children.push(child);
    yield;
  }
  return { children, level, depth, from };
}

/** Returns whether the node has the filter's levels from `depth` up to the next wildcard. */
function hasLiterals<Value>(node: RetainedNode<Value>, levels: readonly string[], depth: number): boolean {
  let reached: RetainedNode<Value> | undefined = node;
  for (let i = depth; reached !== undefined && i < levels.length && !isWildcardLevel(at(levels, i)); i++)
    reached = reached.child(at(levels, i));
  return reached !== undefined;
}
