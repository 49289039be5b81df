// Storage in memory that says less than it did.

import { MemoryShardStorage, type ShardId, StorageError } from '@robustmq/storage-adapter';

/** `refused` until told otherwise; an answer is lost once. */
export type Trouble =
  | 'none'
  | 'stored, answer lost'
  | 'stored later, answer lost'
  | 'not stored, answer lost'
  | 'refused';

export class TroubledStorage extends MemoryShardStorage {
  /** Of shards whose name holds this. */
  shards = '/messages';
  trouble: Trouble = 'none';
  reads: 'answered' | 'refused' = 'answered';
  /** How often it was asked where one of these shards ends. */
  asked = 0;
  /** How often one of them was read. */
  timesRead = 0;
  /** Appends that fare well begin when it has resolved. */
  held: Promise<void> | undefined;
  #silent: Promise<void> | undefined;
  /** They land before whatever is appended next. */
  readonly #late: Parameters<MemoryShardStorage['_append']>[] = [];

  /** From now on those whose answer is lost hear so when the returned function is called. */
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
    return super._describeShard(shard);
  }

  protected override async _read(...given: Parameters<MemoryShardStorage['_read']>) {
    if (given[0].includes(this.shards)) this.timesRead++;
    return super._read(...given);
  }
}
