// Finds the first retained topics in their order, without a look at all others: names are sorted level by level, and of
// a branch with many names only as many as are needed.

import { at } from '@robustmq/stdx/at';
import type { SharedPortions } from '@robustmq/stdx/portioned-loop';
import { Foremost } from '../diagnostics/foremost.js';
import { MULTI, type RetainedNode, SINGLE } from './retained-trie.js';

export interface FirstTopicsQuery<Value> {
  /** Valid, as protocol/topic-filter.ts has it. */
  readonly filter: string;
  /** The topic behind which the list begins. */
  readonly after: string | undefined;
  readonly limit: number;
  /** Other topics are passed over. */
  readonly isWanted: (value: Value) => boolean;
}

/** A node whose children are gone through in their order. */
interface Branch<Value> {
  readonly node: RetainedNode<Value>;
  /** How many levels its name has. */
  readonly level: number;
  /** The place in the filter that its children have to match. */
  readonly depth: number;
  /** Children before this name are passed over; one with this very name is where the list begins. */
  readonly from: string | undefined;
  /** The next children, in their order. */
  sorted: readonly RetainedNode<Value>[];
  next: number;
  /** How many are sorted at a time. */
  portion: number;
  state: 'more' | 'all sorted';
}

/** Names that are sorted at first, for a list of any length; later ones are eight times as many each time. */
const PORTION = { least: 64, grows: 8 } as const;
const byLevel = (one: { readonly level: string }, other: { readonly level: string }): number =>
  one.level < other.level ? -1 : 1;

export async function firstTopics<Value>(
  root: RetainedNode<Value>,
  { filter, after, limit, isWanted }: FirstTopicsQuery<Value>,
  portions: SharedPortions,
): Promise<readonly Value[]> {
  const levels = filter.split('/');
  const begin = after?.split('/');
  const branchAt = (node: RetainedNode<Value>, place: Pick<Branch<Value>, 'level' | 'depth' | 'from'>) => ({
    ...{ node, ...place, sorted: [], next: 0, portion: Math.max(limit, PORTION.least) },
    state: 'more' as const,
  });
  const found: Value[] = [];
  const branches: Branch<Value>[] = [branchAt(root, { level: 0, depth: 0, from: begin?.[0] })];
  for (let branch = branches.at(-1); branch !== undefined && found.length < limit; branch = branches.at(-1)) {
    if (branch.next === branch.sorted.length) {
      if (branch.state === 'all sorted') branches.pop();
      else await sortNext(branch, at(levels, branch.depth), portions);
      continue;
    }
    const node = at(branch.sorted, branch.next++);
    const depth = levels[branch.depth] === MULTI ? branch.depth : branch.depth + 1;
    const wanted = levels[depth];
    const level = branch.level + 1;
    const isBefore = node.level === branch.from; // its name is the beginning of `after`
    const isComplete = wanted === undefined || wanted === MULTI; // `a/#` also finds `a`
    if (isComplete && !isBefore && node.value !== undefined && isWanted(node.value)) found.push(node.value);
    if (wanted !== undefined && node.hasChildren)
      branches.push(branchAt(node, { level, depth, from: isBefore ? begin?.[level] : undefined }));
  }
  return found;
}

/** Finds the children that come next in their order. */
async function sortNext<Value>(branch: Branch<Value>, wanted: string, portions: SharedPortions): Promise<void> {
  const { node, from, level, sorted, portion } = branch;
  branch.next = 0;
  if (wanted !== SINGLE && wanted !== MULTI) {
    const child = node.child(wanted);
    branch.sorted = child === undefined || (from !== undefined && wanted < from) ? [] : [child];
    branch.state = 'all sorted';
    return;
  }
  const last = sorted.at(-1)?.level;
  const first = new Foremost<RetainedNode<Value>>(portion, byLevel);
  let count = 0;
  await portions.visit(node.children(), (child) => {
    if (last === undefined ? from !== undefined && child.level < from : child.level <= last) return;
    if (level === 0 && child.level.startsWith('$')) return; // a wildcard does not match it [MQTT-4.7.2-1]
    count++;
    first.offer(child);
  });
  branch.sorted = first.items;
  branch.state = count > portion ? 'more' : 'all sorted';
  branch.portion = portion * PORTION.grows;
}
