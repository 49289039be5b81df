import { LRUCache } from 'lru-cache';
import type { S3Bucket } from './s3-bucket-client.js';
import { decodeLogObject, type LogObject } from './s3-log-object.js';

/** Enough for the latest objects of a few busy shards, so that tailing readers fetch each object once. */
const CACHE_BYTES_MAX = 32 * 1024 * 1024;

/** An LRU cache of log objects. */
export class S3ObjectCache {
  readonly #bucket: S3Bucket;
  readonly #objects = new LRUCache<string, LogObject>({ maxSize: CACHE_BYTES_MAX });

  constructor(bucket: S3Bucket) {
    this.#bucket = bucket;
  }

  /**
   * Returns an object from the cache or the store, or undefined if it does not exist. Rejects with FAILED if it is
   * corrupt.
   */
  async get(key: string): Promise<LogObject | undefined> {
    const found = this.#objects.get(key);
    if (found !== undefined) return found;
    const bytes = await this.#bucket.get(key);
    if (bytes === undefined) return undefined;
    const object = decodeLogObject(bytes, key);
    this.keep(key, object, bytes.length);
    return object;
  }

  keep(key: string, object: LogObject, bytes: number): void {
    this.#objects.set(key, object, { size: bytes });
  }

  drop(key: string): void {
    this.#objects.delete(key);
  }
}
