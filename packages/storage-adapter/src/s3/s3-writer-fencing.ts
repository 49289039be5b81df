// Fences successive writers of one bucket. An object store can only check whether a key exists, so the epoch is
// recorded in each shard's metadata chain (s3-shard-meta.ts) and log chain (s3-shard-log.ts). Before any other write,
// the driver uses this class to check its claim.
//
//   claims/{epoch}   an empty object for each claimed epoch

import { StorageError } from '../contract/errors.js';
import type { S3Bucket } from './s3-bucket-client.js';
import { descending, numberOf, type S3Keys } from './s3-keys.js';

export class S3WriterFencing {
  readonly #bucket: S3Bucket;
  readonly #keys: S3Keys;
  /** This storage's epoch, or 0 without a claim. */
  epoch = 0;

  constructor(bucket: S3Bucket, keys: S3Keys) {
    this.#bucket = bucket;
    this.#keys = keys;
  }

  /** Claims an epoch. Rejects with CLAIM_FENCED if a higher one was already claimed. */
  async raise(epoch: number): Promise<void> {
    await this.#bucket.put(`${this.#keys.claims}${descending(epoch)}`, Buffer.alloc(0));
    const [newest, ...older] = (await this.#bucket.list(this.#keys.claims)).map(({ key }) => key);
    this.compare(newest === undefined ? 0 : numberOf(newest), epoch);
    this.epoch = epoch;
    await this.#bucket.delete(older).catch(() => {}); // best effort; the next claim retries it
  }

  /** Checks the claim against the store. Rejects with CLAIM_FENCED if a higher epoch was claimed. */
  async check(): Promise<void> {
    if (this.epoch === 0) return;
    const [newest] = await this.#bucket.list(this.#keys.claims, { max: 1 });
    this.compare(newest === undefined ? 0 : numberOf(newest.key));
  }

  compare(claimed: number, epoch = this.epoch): void {
    if (epoch === 0 || claimed <= epoch) return;
    throw new StorageError(
      'CLAIM_FENCED',
      `another process has claimed the bucket with epoch ${claimed}, above ${epoch}`,
    );
  }
}
