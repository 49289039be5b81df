// In-memory storage that rejects writes or loses their responses.

import { MemoryShardStorage, type ShardId, StorageError } from '@robustmq/storage-adapter';

/** `refused` lasts until it is reset; a response is lost once. */
export type Trouble =
  | 'none'
  | 'stored, answer lost'
  | 'stored later, answer lost'
  | 'not stored, answer lost'
  | 'refused';

export class TroubledStorage extends MemoryShardStorage {
  /** Affects shards whose name contains this string. */
  shards = '/messages';
  trouble: Trouble = 'none';
  reads: 'answered' | 'refused' | 'closed' = 'answered';
  /** The number of log end queries for these shards. */
  asked = 0;
  /** The number of reads of these shards. */
  timesRead = 0;
  /** Successful appends start when this promise resolves. */
  held: Promise<void> | undefined;
  #silent: Promise<void> | undefined;
  /** Late appends, which are applied before the next one. */
  readonly #late: Parameters<MemoryShardStorage['_append']>[] = [];

  /** Delays the errors for lost responses until the returned function is called. */
  fallSilent(): () => void {
    let giveUp = () => {};
    this.#silent = new Promise((resolve) => {
      giveUp = resolve;
    });
    return giveUp;
  }

  protected override async _append(...given: Parameters<MemoryShardStorage['_append']>) {
    const { trouble, held } = this;
    if (held !== undefined && trouble === 'none') await held;
    for (const late of this.#late.splice(0)) await super._append(...late);
    if (trouble === 'none' || !given[0].includes(this.shards)) return super._append(...given);
    if (trouble === 'refused') throw new StorageError('DISK_FULL', 'failure injected by a test');
    this.trouble = 'none';
    if (trouble === 'stored, answer lost') await super._append(...given);
    if (trouble === 'stored later, answer lost') this.#late.push(given);
    await this.#silent;
    throw new StorageError('UNKNOWN_OUTCOME', 'failure injected by a test');
  }

  protected override async _describeShard(shard: ShardId) {
    if (shard.includes(this.shards)) this.asked++;
    if (this.reads === 'refused') throw new StorageError('UNAVAILABLE', 'failure injected by a test');
    if (this.reads === 'closed') throw new StorageError('CLOSED', 'failure injected by a test');
    return super._describeShard(shard);
  }

  protected override async _read(...given: Parameters<MemoryShardStorage['_read']>) {
    if (given[0].includes(this.shards)) this.timesRead++;
    return super._read(...given);
  }
}
