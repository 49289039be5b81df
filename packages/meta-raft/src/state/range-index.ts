import { assert } from '@robustmq/stdx/assert';
import { type KeyBytes, type KeyRange, keyAfter, SINGLE, UNBOUNDED } from './key-range.js';

/** Sorts after every key, because no character of a key is above U+00FF. */
const AFTER_ALL_KEYS = '\u0100';

export interface Ranged {
  /** Unique within an index. */
  readonly id: number;
  readonly range: KeyRange;
}

interface Node<Item> {
  readonly item: Item;
  readonly start: string;
  /** Exclusive. */
  readonly end: string;
  left: Node<Item> | undefined;
  right: Node<Item> | undefined;
  height: number;
  /** The highest `end` in this subtree. */
  endMax: string;
}

/**
 * Finds the items whose range contains a key. It is an interval tree: an AVL tree ordered by the start of each range, in
 * which a search skips every subtree whose ranges all end before the key.
 */
export class RangeIndex<Item extends Ranged> {
  #root: Node<Item> | undefined;

  add(item: Item): void {
    const { key, end: given } = item.range;
    const end = given === SINGLE ? keyAfter(key) : given === UNBOUNDED ? AFTER_ALL_KEYS : given;
    this.#root = insert(this.#root, {
      item,
      start: key,
      end,
      left: undefined,
      right: undefined,
      height: 1,
      endMax: end,
    });
  }

  delete(item: Item): void {
    this.#root = remove(this.#root, item);
  }

  /** Adds the items whose range contains the key to `found`. */
  collect(key: KeyBytes, found: Set<Item>): void {
    collect(this.#root, key, found);
  }
}

function collect<Item>(root: Node<Item> | undefined, key: KeyBytes, found: Set<Item>): void {
  for (let node = root; node !== undefined && key < node.endMax; node = node.right) {
    collect(node.left, key, found);
    if (key < node.start) return;
    if (key < node.end) found.add(node.item);
  }
}

function sideOf({ range, id }: Ranged, node: Node<Ranged>): 'left' | 'right' {
  return range.key < node.start || (range.key === node.start && id < node.item.id) ? 'left' : 'right';
}

function insert<Item extends Ranged>(node: Node<Item> | undefined, leaf: Node<Item>): Node<Item> {
  if (node === undefined) return leaf;
  const side = sideOf(leaf.item, node);
  node[side] = insert(node[side], leaf);
  return balance(node);
}

function remove<Item extends Ranged>(node: Node<Item> | undefined, item: Item): Node<Item> | undefined {
  assert(node !== undefined, 'an item is deleted after it was added');
  if (node.item !== item) {
    const side = sideOf(item, node);
    node[side] = remove(node[side], item);
    return balance(node);
  }
  if (node.left === undefined || node.right === undefined) return node.left ?? node.right;
  let successor = node.right;
  while (successor.left !== undefined) successor = successor.left;
  successor.right = remove(node.right, successor.item);
  successor.left = node.left;
  return balance(successor);
}

/** Restores the invariant that the heights of a node's subtrees differ by at most one. Returns the subtree's new root. */
function balance<Item>(node: Node<Item>): Node<Item> {
  const difference = heightOf(node.left) - heightOf(node.right);
  if (Math.abs(difference) <= 1) return update(node);
  const side = difference > 0 ? 'left' : 'right';
  const child = node[side];
  if (child && heightOf(child[OPPOSITE[side]]) > heightOf(child[side])) node[side] = rotate(child, OPPOSITE[side]);
  return rotate(node, side);
}

const OPPOSITE = { left: 'right', right: 'left' } as const;

/** Makes the child on that side the subtree's root. */
function rotate<Item>(node: Node<Item>, side: 'left' | 'right'): Node<Item> {
  const child = node[side];
  assert(child !== undefined, 'the higher side of a node has a child');
  node[side] = child[OPPOSITE[side]];
  child[OPPOSITE[side]] = update(node);
  return update(child);
}

function update<Item>(node: Node<Item>): Node<Item> {
  const { left, right } = node;
  node.height = 1 + Math.max(heightOf(left), heightOf(right));
  node.endMax = left && left.endMax > node.end ? left.endMax : node.end;
  if (right && right.endMax > node.endMax) node.endMax = right.endMax;
  return node;
}

function heightOf(node: Node<unknown> | undefined): number {
  return node?.height ?? 0;
}
