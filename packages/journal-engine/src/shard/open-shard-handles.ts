import { assert } from '@robustmq/stdx/assert';
import type { ShardId } from '@robustmq/storage-adapter';
import { StorageError } from '@robustmq/storage-adapter';
import type { DiskState } from '../model/disk-state.js';
import type { Replica } from '../model/meta-records.js';
import type { ShardMetadataUpdater } from '../registry/shard-metadata-updater.js';
import type { ReplicaStore } from '../replica/replica-store.js';
import type { ShardLog } from './shard-log.js';
import type { WalBatchWriter } from './wal-batch-writer.js';

/** A shard that this node writes: its log, its metadata record and its disk. */
export interface ShardHandle {
  readonly log: ShardLog;
  readonly registration: ShardMetadataUpdater;
  readonly disk: HomeDisk;
}

/** The part of a disk that a shard uses (disk/journal-disk.ts). */
export interface HomeDisk {
  readonly directory: string;
  readonly replica: Replica;
  readonly state: DiskState;
  readonly writer: WalBatchWriter<ShardLog>;
  readonly store: ReplicaStore;
}

/** The shards of this node, by name. */
export class OpenShardHandles {
  readonly #byId = new Map<ShardId, ShardHandle>();
  readonly #byLog = new Map<ShardLog, ShardHandle>();

  get size(): number {
    return this.#byId.size;
  }

  add(handle: ShardHandle): void {
    assert(!this.#byId.has(handle.log.id), 'a shard is open at most once on a node');
    this.#byId.set(handle.log.id, handle);
    this.#byLog.set(handle.log, handle);
  }

  remove(handle: ShardHandle): void {
    if (this.#byId.get(handle.log.id) === handle) this.#byId.delete(handle.log.id);
    this.#byLog.delete(handle.log);
    assert(this.#byId.size === this.#byLog.size, 'both maps hold the same shards');
  }

  find(id: ShardId): ShardHandle | undefined {
    return this.#byId.get(id);
  }

  /** Returns a shard. Throws SHARD_NOT_FOUND if it is not here. */
  get(id: ShardId): ShardHandle {
    const found = this.#byId.get(id);
    if (!found) throw new StorageError('SHARD_NOT_FOUND', `no shard ${id}: create it first`);
    return found;
  }

  handleOf(log: ShardLog): ShardHandle | undefined {
    return this.#byLog.get(log);
  }

  all(): IterableIterator<ShardHandle> {
    return this.#byId.values();
  }
}
