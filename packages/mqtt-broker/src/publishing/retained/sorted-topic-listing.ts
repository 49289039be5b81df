// Lists the first retained topics in sorted order without visiting the whole trie. Names are sorted level by level, and
// a node with many children is sorted only as far as needed.

import { at } from '@robustmq/stdx/at';
import type { SharedTimeSlice } from '@robustmq/stdx/time-sliced-loop';
import { TopK } from '../../diagnostics/top-k.js';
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
  readonly node: RetainedNode<Value>;
  /** Number of levels in the node's topic name. */
  readonly level: number;
  /** Index of the filter level that the children must match. */
  readonly depth: number;
  /** Children that sort before this name are skipped. The list starts within the child that has this name. */
  readonly from: string | undefined;
  /** The current batch of sorted children. */
  sorted: readonly RetainedNode<Value>[];
  next: number;
  /** Number of children to sort in the next batch. */
  batchSize: number;
  state: 'more' | 'all sorted';
}

/** Minimum size of the first sorted batch, and the growth factor for later batches. */
const BATCH_FACTOR = { least: 64, grows: 8 } as const;
const byLevel = (one: { readonly level: string }, other: { readonly level: string }): number =>
  one.level < other.level ? -1 : 1;

export async function firstTopics<Value>(
  root: RetainedNode<Value>,
  { filter, after, limit, isWanted }: FirstTopicsQuery<Value>,
  timeSlices: SharedTimeSlice,
): Promise<readonly Value[]> {
  const levels = filter.split('/');
  const begin = after?.split('/');
  const branchAt = (node: RetainedNode<Value>, place: Pick<Branch<Value>, 'level' | 'depth' | 'from'>) => ({
    node,
    ...place,
    sorted: [],
    next: 0,
    batchSize: Math.max(limit, BATCH_FACTOR.least),
    state: 'more' as const,
  });
  const found: Value[] = [];
  const branches: Branch<Value>[] = [branchAt(root, { level: 0, depth: 0, from: begin?.[0] })];
  for (let branch = branches.at(-1); branch !== undefined && found.length < limit; branch = branches.at(-1)) {
    if (branch.next === branch.sorted.length) {
      if (branch.state === 'all sorted') branches.pop();
      else await sortNext(branch, at(levels, branch.depth), timeSlices);
      continue;
    }
    const node = at(branch.sorted, branch.next++);
    const depth = levels[branch.depth] === MULTI ? branch.depth : branch.depth + 1;
    const wanted = levels[depth];
    const level = branch.level + 1;
    const isBefore = node.level === branch.from; // its name is a prefix of `after`
    const isComplete = wanted === undefined || wanted === MULTI; // `a/#` also matches `a`
    if (isComplete && !isBefore && node.value !== undefined && isWanted(node.value)) found.push(node.value);
    if (wanted !== undefined && node.hasChildren)
      branches.push(branchAt(node, { level, depth, from: isBefore ? begin?.[level] : undefined }));
  }
  return found;
}

/** Selects the next batch of children in sorted order. */
async function sortNext<Value>(branch: Branch<Value>, wanted: string, timeSlices: SharedTimeSlice): Promise<void> {
  const { node, from, level, sorted, batchSize } = branch;
  branch.next = 0;
  if (wanted !== SINGLE && wanted !== MULTI) {
    const child = node.child(wanted);
    branch.sorted = child === undefined || (from !== undefined && wanted < from) ? [] : [child];
    branch.state = 'all sorted';
    return;
  }
  const last = sorted.at(-1)?.level;
  const first = new TopK<RetainedNode<Value>>(batchSize, byLevel);
  let count = 0;
  await timeSlices.visit(node.children(), (child) => {
    if (last === undefined ? from !== undefined && child.level < from : child.level <= last) return;
    if (level === 0 && child.level.startsWith('$')) return; // wildcards do not match `$` [MQTT-4.7.2-1]
    count++;
    first.offer(child);
  });
  branch.sorted = first.items;
  branch.state = count > batchSize ? 'more' : 'all sorted';
  branch.batchSize = batchSize * BATCH_FACTOR.grows;
}
