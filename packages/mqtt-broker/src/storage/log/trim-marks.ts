// Stores how far each message shard was consumed when it was last trimmed, as the offsets of the consumer group
// `mqtt/<tenant>/trimmed`. The log start alone cannot tell a trim from retention.

import { type Offset, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import type { MessageShards } from './message-shards.js';

type Shards = Pick<MessageShards, 'ids' | 'starts' | 'trimmed'>;

export class TrimMarks {
  readonly #storage: ShardStorage;
  readonly #group: string;
  readonly #shards: Shards;
  readonly #committed = new Map<string, number>();

  constructor(storage: ShardStorage, tenant: string, shards: Shards) {
    this.#storage = storage;
    this.#group = `mqtt/${tenant}/trimmed`;
    this.#shards = shards;
  }

  /** Returns the marks by shard id. Errors: StorageError. */
  async read(): Promise<ReadonlyMap<string, number>> {
    return new Map((await this.#storage.committedOffsets(this.#group)).map(({ shard, offset }) => [shard, offset]));
  }

  /** Returns whether only marked trims have deleted messages. False if storage fails. */
  async coverDeletions(): Promise<boolean> {
    const ids = this.#shards.ids.filter((_, shard) => this.#shards.trimmed.has(shard));
    try {
      const described = await Promise.all(ids.map((id) => this.#storage.describeShard(id)));
      const marks = await this.read();
      return described.every(({ shard, logStart }) => logStart <= (marks.get(shard) ?? 0));
    } catch {
      return false;
    }
  }

  /** Writes only an advance. A peer may have marked the log start already. Never rejects. */
  async commit(offsets: readonly number[], logStarts: readonly number[]): Promise<'marked' | 'full' | 'failed'> {
    const { ids, starts, trimmed } = this.#shards;
    const marks = ids.flatMap((shard, n) => {
      const offset = (offsets[n] ?? 0) as Offset; // a cursor is an offset
      const isAdvance = offset > (this.#committed.get(shard) ?? starts[n] ?? 0) && offset >= (logStarts[n] ?? 0);
      return trimmed.has(n) && isAdvance ? { shard, offset } : [];
    });
    try {
      if (marks.length > 0) await this.#storage.commitOffsets(this.#group, marks);
    } catch (error) {
      return error instanceof StorageError && error.code === 'DISK_FULL' ? 'full' : 'failed'; // the cursors fail likewise, which is logged
    }
    for (const { shard, offset } of marks) this.#committed.set(shard, offset);
    return 'marked';
  }
}
