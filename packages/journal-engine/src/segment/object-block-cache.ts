// An LRU cache of blocks read from the object store.
//
// Invariant: the cache holds at most cacheBytes, but at least one block. Failed reads are not cached.

import { assert } from '@robustmq/stdx/assert';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { StorageError } from '@robustmq/storage-adapter';
import { LRUCache } from 'lru-cache';
import { JournalError } from '../model/errors.js';
import type { TierLocation } from '../model/meta-records.js';
import type { ObjectStore } from './object-store.js';
import { partKey } from './tier-object-keys.js';

export interface ObjectBlockCacheOptions {
  /** The size of one request. */
  readonly blockBytes: number;
  readonly cacheBytes: number;
}

export class ObjectBlockCache {
  readonly #store: ObjectStore;
  readonly #blockBytes: number;
  readonly #blocks: LRUCache<string, Promise<Buffer>>;
  fetchedBytes = 0;

  constructor(store: ObjectStore, { blockBytes, cacheBytes }: ObjectBlockCacheOptions) {
    assert(blockBytes > 0, 'a block is not empty');
    this.#store = store;
    this.#blockBytes = blockBytes;
    this.#blocks = new LRUCache({ max: Math.max(1, Math.floor(cacheBytes / blockBytes)) });
  }

  /**
   * Reads segment bytes. Returns fewer bytes if an object is too short. Throws StorageError UNAVAILABLE, or
   * JournalError CORRUPT if an object is missing.
   */
  async read({ objects, partBytes }: TierLocation, into: Uint8Array, position: number): Promise<number> {
    let filled = 0;
    while (filled < into.length) {
      const at = (position + filled) % partBytes;
      const key = partKey(objects, Math.floor((position + filled) / partBytes));
      const from = at - (at % this.#blockBytes);
      const block = await this.#block(key, from, Math.min(this.#blockBytes, partBytes - from));
      const found = block.subarray(at - from, at - from + into.length - filled);
      into.set(found, filled);
      filled += found.length;
      assert(filled <= into.length, 'a read does not exceed its buffer');
      const isShort = from + block.length < partBytes && block.length < this.#blockBytes;
      if (isShort || found.length === 0) break;
    }
    return filled;
  }

  /** Evicts the blocks of objects that are corrupt or deleted. */
  forget(objects: string): void {
    for (const key of [...this.#blocks.keys()]) if (key.startsWith(`${objects}/`)) this.#blocks.delete(key);
  }

  async #block(key: string, from: number, bytes: number): Promise<Buffer> {
    assert(bytes > 0, 'a block is not empty');
    const name = `${key}@${from}`;
    const block = this.#blocks.get(name) ?? this.#fetch(key, from, bytes);
    this.#blocks.set(name, block);
    block.catch(() => this.#blocks.delete(name));
    return await block;
  }

  async #fetch(key: string, from: number, bytes: number): Promise<Buffer> {
    const found = await this.#store.read(key, { from, bytes }).catch((cause: unknown) => {
      throw new StorageError('UNAVAILABLE', `cannot read ${key} from the object store: ${errorMessage(cause)}`, {
        cause,
      });
    });
    if (!found)
      throw new JournalError('CORRUPT', `the object ${key} is missing in the object store; restore it from a backup`);
    this.fetchedBytes += found.length;
    return found;
  }
}
