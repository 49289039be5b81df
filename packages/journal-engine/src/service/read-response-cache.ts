import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { RPC_LIMITS } from '../transport/rpc-limits.js';
import { boundedRead, type Page, pageOf } from './read-size-limits.js';

/** How long a page is cached. All followers of a shard request its newest records within this time. */
const TTL_MS = 5;

/** A short-lived page cache, so that a page requested by several followers of a shard is read and encoded only once. */
export class ReadResponseCache {
  readonly #storage: ShardStorage;
  readonly #clock: Clock;
  readonly #pages = new Map<string, Promise<Page>>();

  constructor({ storage, clock }: { readonly storage: ShardStorage; readonly clock: Clock }) {
    this.#storage = storage;
    this.#clock = clock;
  }

  /** Returns a page. Throws StorageError. */
  read(shard: ShardId, { from, maxBytes }: { readonly from: number; readonly maxBytes: number }): Promise<Page> {
    assert(maxBytes > 0, 'a page is read only with credit');
    const key = `${from} ${maxBytes} ${shard}`;
    const known = this.#pages.get(key);
    if (known !== undefined) return known;
    const bounds = boundedRead({ from, maxRecords: RPC_LIMITS.pageRecordsMax, maxBytes });
    const page = this.#storage.read(shard, bounds).then(pageOf);
    this.#pages.set(key, page);
    this.#clock.setTimer(TTL_MS, () => this.#pages.delete(key));
    return page;
  }
}
