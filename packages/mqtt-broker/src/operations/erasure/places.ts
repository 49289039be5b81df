// Lists the shards that may hold the messages of some filters, and who removes a message from each.

import { at } from '@robustmq/stdx/at';
import type { ShardStorage, StoredRecord } from '@robustmq/storage-adapter';
import { type DelayedStore, delayedSinceMs } from '../../publishing/delayed/delayed-store.js';
import type { RetainedStore } from '../../publishing/retained/store/retained-store.js';
import { groupBacklogsShard } from '../../share-groups/coordinator/memory-backlog-store.js';
import type { DeadLetterShard } from '../../share-groups/dead-letters/dead-letter-shard.js';
import type { KeyedRecord } from '../../storage/log/compacted-shard-cache.js';
import type { MessageShards } from '../../storage/log/message-shards.js';
import type { ErasedPlace } from './erasure-types.js';
import { DEAD_LETTERS } from './message-selector.js';

/** The owner of a compacted shard. It keeps an index, so messages are removed through it. Errors: StorageError. */
interface KeyedOwner {
  /** Returns the records that no later one replaces. First stores the changes that it has put off. */
  currentOf(records: readonly KeyedRecord[]): Promise<KeyedRecord[]>;
  removeRecords(records: readonly KeyedRecord[]): Promise<unknown>;
}

export interface Place extends Pick<ErasedPlace, 'kind' | 'name'> {
  readonly shard: string;
  /** The queue that its discard records name. */
  readonly queue: string;
  /** Whether a match may be stored here during a run, from a copy in memory. */
  readonly getsCopies: boolean;
  /** Undefined for a message shard. */
  readonly owner?: KeyedOwner;
  /** Set if the stored publish time is not the time of acceptance. */
  readonly acceptedAtOf?: (record: StoredRecord, publishedAtMs: number) => number;
}

export interface PlacesDeps {
  readonly tenant: string;
  readonly storage: ShardStorage;
  readonly shards: MessageShards;
  readonly retained: RetainedStore;
  readonly delayedStore: DelayedStore;
  readonly deadLetterShard: DeadLetterShard;
}

/**
 * Returns the places in the order of their erasure. Delayed messages come first, because one that becomes due is a new
 * message. The queues' dead letters follow their stream, from which they are imported. Errors: StorageError.
 */
export async function findPlaces(filters: readonly string[], deps: PlacesDeps): Promise<Place[]> {
  const { tenant, storage, shards, retained, delayedStore, deadLetterShard } = deps;
  const delayed: KeyedOwner = {
    currentOf: (records) => delayedStore.currentOf(records),
    removeRecords: (records) => Promise.all(records.map((record) => delayedStore.remove(record))),
  };
  const backlogs = groupBacklogsShard(tenant);
  const createdOnUse: Place[] = [
    { ...named(deadLetterShard.id), kind: 'deadLetters', getsCopies: true, owner: deadLetterShard },
    { ...named(backlogs), kind: 'groupBacklogs', getsCopies: true, owner: unindexed(storage, backlogs) },
  ];
  const existing: readonly string[] = (
    await Promise.all(createdOnUse.map(({ shard }) => storage.listShards(shard)))
  ).flat();
  return [
    {
      ...named(delayedStore.id),
      kind: 'delayed',
      queue: '$delayed',
      getsCopies: false,
      owner: delayed,
      acceptedAtOf: delayedSinceMs,
    },
    { ...named(retained.id), kind: 'retained', queue: '$retained', getsCopies: false, owner: retained },
    ...shards.ids.flatMap((_, shard) => (shards.streams.mayHold(shard, filters) ? logOf(shards, shard) : [])),
    ...createdOnUse.filter(({ shard }) => existing.includes(shard)),
  ];
}

const named = (shard: string) => ({ shard, name: shard, queue: shard });

function logOf({ ids, streams, trimmed }: MessageShards, shard: number): Place {
  const id = at(ids, shard);
  const current = [...streams.active, ...streams.next].find((one) => one.shard === shard);
  const name = current?.name ?? streams.former.find((one) => one.shard === shard)?.label.split('.')[0] ?? id;
  const kind = trimmed.has(shard) ? 'log' : 'stream';
  return { shard: id, kind, name, queue: name, getsCopies: streams.mayHold(shard, [DEAD_LETTERS]) };
}

/** Only the group coordinator reads that shard, when it starts. Its copies in memory are erased like all others. */
function unindexed(storage: ShardStorage, shard: string): KeyedOwner {
  return {
    async currentOf(records) {
      const newest = await Promise.all(records.map(({ key }) => storage.readByKey(shard, key)));
      return records.filter(({ offset }, i) => newest[i]?.offset === offset);
    },
    removeRecords: (records) =>
      storage.append(
        shard,
        records.map(({ key }) => ({ key, payload: Buffer.alloc(0) })),
      ),
  };
}
