// Plain immutable objects in a bucket, used by the journal's tiered storage and by backups.

import { randomUUID } from 'node:crypto';
import { StorageError } from '../contract/errors.js';
import { type ListedObject, S3Bucket, type Upload } from './s3-bucket-client.js';
import { resolveS3StorageOptions, type S3StorageOptions } from './s3-options.js';

export type S3ObjectStoreOptions = Pick<
  S3StorageOptions,
  'bucket' | 'endpoint' | 'region' | 'credentials' | 'connectTimeoutMs' | 'socketTimeoutMs' | 'silenceMs'
> & {
  /** The prefix of all keys. Keys in arguments and results are relative to it. */
  readonly prefix: string;
};

/**
 * A bucket's objects. Methods reject with UNAVAILABLE, ENGINE_UNFIT (wrong bucket or permissions), or UNKNOWN_OUTCOME
 * (writes).
 */
export class S3ObjectStore {
  readonly #bucket: S3Bucket;
  readonly #prefix: string;

  private constructor(bucket: S3Bucket, prefix: string) {
    this.#bucket = bucket;
    this.#prefix = prefix;
  }

  /** Loads the SDK without sending a request. Rejects with CLIENT_MISSING or INVALID_ARGUMENT. */
  static async load(given: S3ObjectStoreOptions): Promise<S3ObjectStore> {
    const options = resolveS3StorageOptions(given);
    return new S3ObjectStore(await S3Bucket.load(options), options.prefix);
  }

  /** Stores, reads and deletes a test object. Rejects with ENGINE_UNFIT, UNAVAILABLE or UNKNOWN_OUTCOME. */
  async probe(): Promise<void> {
    const key = `probe/${randomUUID()}`;
    await this.put(key, Buffer.from('probe'));
    const kept = await this.read(key);
    await this.delete([key]);
    if (kept?.toString() !== 'probe')
      throw new StorageError('ENGINE_UNFIT', 'the object store does not return what was stored; use another one');
  }

  /** Stores an object, unless it already exists. */
  async put(key: string, bytes: Uint8Array): Promise<void> {
    await this.#bucket.putIfAbsent(this.#prefix + key, bytes);
  }

  /** Stores an object without a conditional request, which not every store supports. */
  async overwrite(key: string, bytes: Uint8Array): Promise<void> {
    await this.#bucket.put(this.#prefix + key, bytes);
  }

  /** Starts a multipart upload. Its parts are stored, and billed, until it is completed or aborted. */
  async startUpload(key: string): Promise<Upload> {
    return { key, id: await this.#bucket.startUpload(this.#prefix + key) };
  }

  /** Returns the ETag of the part. Parts are numbered from 1 to 10,000, and all but the last have at least 5 MiB. */
  async uploadPart({ key, id }: Upload, partNumber: number, bytes: Uint8Array): Promise<string> {
    return await this.#bucket.uploadPart({ key: this.#prefix + key, id }, partNumber, bytes);
  }

  /** Creates the object atomically from the parts with these ETags, starting with part 1. */
  async completeUpload({ key, id }: Upload, etags: readonly string[]): Promise<void> {
    await this.#bucket.completeUpload({ key: this.#prefix + key, id }, etags);
  }

  /** Does nothing if the upload has already ended. */
  async abortUpload({ key, id }: Upload): Promise<void> {
    await this.#bucket.abortUpload({ key: this.#prefix + key, id });
  }

  async read(key: string, range?: { readonly from: number; readonly bytes: number }): Promise<Buffer | undefined> {
    return range === undefined
      ? await this.#bucket.get(this.#prefix + key)
      : await this.#bucket.getRange(this.#prefix + key, range);
  }

  async list(
    prefix: string,
    page: { readonly after?: string; readonly max: number },
  ): Promise<readonly ListedObject[]> {
    const after = page.after === undefined ? {} : { after: this.#prefix + page.after };
    const found = await this.#bucket.list(this.#prefix + prefix, { max: page.max, ...after });
    return found.map((object) => ({ ...object, key: object.key.slice(this.#prefix.length) }));
  }

  async delete(keys: readonly string[]): Promise<void> {
    await this.#bucket.delete(keys.map((key) => this.#prefix + key));
  }

  close(): void {
    this.#bucket.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }
}
