import type { S3Bucket } from './s3-bucket-client.js';
import { decodeLogObject, type LogObject } from './s3-log-object.js';

/** Enough for the latest objects of a few busy shards, so that tailing readers fetch each object once. */
const CACHE_BYTES_MAX = 32 * 1024 * 1024;

/** An LRU cache of log objects. */
export class S3ObjectCache {
  readonly #bucket: S3Bucket;
  /** Least recently used first. */
  readonly #objects = new Map<string, { readonly object: LogObject; readonly bytes: number }>();
  #bytes = 0;

  constructor(bucket: S3Bucket) {
    this.#bucket = bucket;
  }

  /**
   * Returns an object from the cache or the store, or undefined if it does not exist. Rejects with FAILED if it is
   * corrupt.
   */
  async get(key: string): Promise<LogObject | undefined> {
    const found = this.#objects.get(key);
    if (found !== undefined) {
      this.#objects.delete(key);
      this.#objects.set(key, found);
      return found.object;
    }
    const bytes = await this.#bucket.get(key);
    if (bytes === undefined) return undefined;
    const object = decodeLogObject(bytes, key);
    this.keep(key, object, bytes.length);
    return object;
  }

  keep(key: string, object: LogObject, bytes: number): void {
    this.drop(key);
    this.#objects.set(key, { object, bytes });
    this.#bytes += bytes;
    for (const oldest of this.#objects.keys()) {
      if (this.#bytes <= CACHE_BYTES_MAX) return;
      this.drop(oldest);
    }
  }

  drop(key: string): void {
    this.#bytes -= this.#objects.get(key)?.bytes ?? 0;
    this.#objects.delete(key);
  }
}
