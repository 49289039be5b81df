import { assert } from '@robustmq/stdx/assert';
import { type KeyBytes, type KeyRange, SINGLE, UNBOUNDED } from './key-range.js';

/**
 * The size at which a block is split. Small enough for cheap inserts, and large enough that a million keys need few
 * blocks.
 */
const BLOCK_KEYS_MAX = 256;

/** Parallel arrays of keys and values. */
interface Block<Value> {
  readonly keys: KeyBytes[];
  readonly values: Value[];
}

/**
 * An ordered map, implemented as a list of sorted blocks.
 *
 * In measurements, this beat two alternatives. With one sorted array, an insert shifts the whole tail. With a
 * node-based tree, each key costs a pointer chase. An additional hash map would make lookups slightly faster. But it
 * would make inserts and scans much slower, and double the memory.
 *
 * Keys strictly increase within and across blocks. Only an empty index has an empty block.
 */
export class OrderedIndex<Value> {
  readonly #blocks: Block<Value>[] = [{ keys: [], values: [] }];
  /** The number of keys in each block. Every page of a scan counts its range, which must not touch each block. */
  readonly #counts = [0];
  #size = 0;
  /** Caches the position of the last lookup, because writing a version follows a read of the same key. */
  #sought: KeyBytes | undefined;
  #at = 0;
  #position = 0;

  get size(): number {
    return this.#size;
  }

  get(key: KeyBytes): Value | undefined {
    const { keys, values } = this.#seek(key);
    return keys[this.#position] === key ? values[this.#position] : undefined;
  }

  set(key: KeyBytes, value: Value): void {
    const { keys, values } = this.#seek(key);
    const position = this.#position;
    if (keys[position] === key) {
      values[position] = value;
      return;
    }
    this.#size++;
    if (position === keys.length) {
      keys.push(key);
      values.push(value);
    } else {
      keys.splice(position, 0, key);
      values.splice(position, 0, value);
    }
    this.#counts[this.#at] = keys.length;
    if (keys.length <= BLOCK_KEYS_MAX) return;
    const half = keys.length >> 1;
    this.#counts.splice(this.#at, 1, half, keys.length - half);
    this.#blocks.splice(this.#at + 1, 0, { keys: keys.splice(half), values: values.splice(half) });
    this.#sought = undefined;
  }

  /** Adds a key without a search. It must be above all others. */
  append(key: KeyBytes, value: Value): void {
    if (this.#counts.at(-1) === BLOCK_KEYS_MAX) this.#blocks.push({ keys: [], values: [] });
    const last = this.#blocks.length - 1;
    const { keys, values } = this.#block(last);
    keys.push(key);
    this.#counts[last] = values.push(value);
    this.#size++;
    this.#sought = undefined;
  }

  delete(key: KeyBytes): boolean {
    if (this.#size === 0) return false;
    const { keys, values } = this.#seek(key);
    if (keys[this.#position] !== key) return false;
    this.#size--;
    keys.splice(this.#position, 1);
    values.splice(this.#position, 1);
    this.#counts[this.#at] = keys.length;
    if (keys.length === 0 && this.#blocks.length > 1) {
      this.#blocks.splice(this.#at, 1);
      this.#counts.splice(this.#at, 1);
    }
    this.#sought = undefined;
    return true;
  }

  /** Visits a range in key order until the visitor returns 'stop'. The visitor must not modify the index. */
  walk(range: KeyRange, visit: (value: Value, key: KeyBytes) => 'go-on' | 'stop'): void {
    if (range.end === SINGLE) {
      const value = this.get(range.key);
      if (value !== undefined) visit(value, range.key);
      return;
    }
    let at = this.#blockOf(range.key);
    let position = lowerBound(this.#block(at).keys, range.key);
    for (; at < this.#blocks.length; at++, position = 0) {
      const { keys, values } = this.#block(at);
      for (; position < keys.length; position++) {
        const key = keys[position] as KeyBytes; // position < length
        if (range.end !== UNBOUNDED && key >= range.end) return;
        if (visit(values[position] as Value, key) === 'stop') return; // each key has a value
      }
    }
  }

  /** Counts the keys in a range without visiting them. */
  countIn(range: KeyRange): number {
    if (range.end === SINGLE) return this.get(range.key) === undefined ? 0 : 1;
    const first = this.#blockOf(range.key);
    const last = range.end === UNBOUNDED ? this.#blocks.length - 1 : this.#blockOf(range.end);
    if (last < first) return 0;
    const { keys } = this.#block(last);
    let count = range.end === UNBOUNDED ? keys.length : lowerBound(keys, range.end);
    for (let at = first; at < last; at++) count += this.#counts[at] ?? 0;
    return Math.max(0, count - lowerBound(this.#block(first).keys, range.key));
  }

  /** Returns the block that contains or would contain the key, and sets #position to the key's index in it. */
  #seek(key: KeyBytes): Block<Value> {
    if (this.#sought === key) return this.#block(this.#at);
    this.#at = this.#blockOf(key);
    const block = this.#block(this.#at);
    this.#position = lowerBound(block.keys, key);
    this.#sought = key;
    return block;
  }

  /** Returns the index of the last block that starts at or below the key, or 0 if there is none. */
  #blockOf(key: KeyBytes): number {
    let low = 0;
    let high = this.#blocks.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if ((this.#block(middle).keys[0] as KeyBytes) <= key)
        low = middle; // a block is never empty
      else high = middle - 1;
    }
    return low;
  }

  #block(at: number): Block<Value> {
    const block = this.#blocks[at];
    assert(block !== undefined, 'a block is looked up within the blocks');
    return block;
  }
}

/** Returns the first position whose key is not below `key`. */
function lowerBound(keys: readonly KeyBytes[], key: KeyBytes): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((keys[middle] as KeyBytes) < key)
      low = middle + 1; // middle < length
    else high = middle;
  }
  return low;
}
