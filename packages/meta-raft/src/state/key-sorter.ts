// A stable sort of millions of keys that never blocks for long: burstsort (Sinha and Zobel). A trie distributes each
// key into a small bucket while the key is still in the processor's cache, and the buckets are sorted at the end.

import type { KeyBytes } from './key-range.js';

interface Keyed {
  readonly key: KeyBytes;
}

interface TrieNode<Item> {
  /** A bucket, or if the node has children, the items whose key ends here. */
  items: Item[];
  /** By the next byte of the key. */
  children: (TrieNode<Item> | undefined)[] | undefined;
}

const BUCKET_ITEMS_MAX = 64;
const ITEMS_PER_STEP = 1024;

export class KeySorter<Item extends Keyed> {
  #root: TrieNode<Item> = { items: [], children: undefined };

  get isEmpty(): boolean {
    return this.#root.items.length === 0 && this.#root.children === undefined;
  }

  add(item: Item): void {
    const { key } = item;
    let node = this.#root;
    let depth = 0;
    while (node.children !== undefined && depth < key.length) node = childAt(node.children, key.charCodeAt(depth++));
    if (node.items.push(item) <= BUCKET_ITEMS_MAX || node.children !== undefined) return;
    const { items } = node;
    node.items = [];
    node.children = [];
    for (const one of items)
      (one.key.length === depth ? node : childAt(node.children, one.key.charCodeAt(depth))).items.push(one);
  }

  /** Removes all items, and passes them to `visit` in key order. Yields after each short step. */
  *drain(visit: (item: Item) => void): Generator<void> {
    const pending = [this.#root];
    this.#root = { items: [], children: undefined };
    let visited = 0;
    for (let node = pending.pop(); node !== undefined; node = pending.pop()) {
      for (const item of node.children === undefined ? node.items.sort(byKey) : node.items) {
        visit(item);
        if (++visited % ITEMS_PER_STEP === 0) yield;
      }
      for (const child of node.children?.reverse() ?? []) if (child !== undefined) pending.push(child);
    }
  }
}

function childAt<Item>(children: (TrieNode<Item> | undefined)[], byte: number): TrieNode<Item> {
  children[byte] ??= { items: [], children: undefined };
  return children[byte];
}

const byKey = (a: Keyed, b: Keyed): number => (a.key < b.key ? -1 : a.key === b.key ? 0 : 1);
