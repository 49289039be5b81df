// Converts a running node's unreplicated shards to replicated shards, after the cluster's factor was raised.
//
// Invariants:
//   - One transaction closes the shard's segments, opens an empty one and names this node as the writer. The shard still
//     has factor 1. A normal takeover reopens it, also after a crash, and its writer then adopts the cluster's factor.
//   - The shard stays open but fenced until the outcome is known, so that checkpoints keep recording its durable ends.
//   - A relaxed shard is synced after it is fenced, because the transaction records its committed end as durable.

import { StoredProducers } from '../batch/producer-table.js';
import type { NodeDiskSet } from '../disk/node-disk-set.js';
import { JournalError } from '../model/errors.js';
import { isReplicated, type SegmentRecord, type ShardRecord } from '../model/meta-records.js';
import type { JournalMetadataStore, RegisteredShard } from '../registry/journal-metadata-store.js';
import { LocalReplica } from '../replica/local-replica.js';
import { closedRecord } from '../segment/closed-segment-metadata.js';
import { Segment } from '../segment/segment.js';
import { withoutReservation } from '../shard/offset-reservation.js';
import type { OpenShardHandles, ShardHandle } from '../shard/open-shard-handles.js';
import type { ShardLog } from '../shard/shard-log.js';
import { canBeReplicated } from './enable-replication.js';

export interface ShardConverterDeps {
  readonly registry: JournalMetadataStore;
  readonly shards: OpenShardHandles;
  readonly disks: NodeDiskSet;
  readonly newToken: () => string;
  readonly isStopped: () => boolean;
  /** Called when the shard is closed here and ready for a takeover. */
  readonly converted: (log: ShardLog, record: ShardRecord) => void;
}

export class ShardConverter {
  readonly #deps: ShardConverterDeps;
  readonly #started = new WeakSet<ShardHandle>();

  constructor(deps: ShardConverterDeps) {
    this.#deps = deps;
  }

  /** Converts the shards one at a time. Throws metadata and disk errors; the next call resumes the work. */
  async run(replicationFactor: number): Promise<void> {
    const { shards, isStopped } = this.#deps;
    for (const handle of shards.all()) {
      if (isStopped()) return;
      if (replicationFactor > 1 && isConvertible(handle)) this.#started.add(handle);
      if (this.#started.has(handle)) await this.#convert(handle);
    }
  }

  async #convert(handle: ShardHandle): Promise<void> {
    const { registry, shards, converted } = this.#deps;
    const { log, disk, registration } = handle;
    log.fence(new JournalError('UNAVAILABLE', `shard ${log.id} is becoming replicated`));
    disk.writer.makeBatches();
    await log.settled();
    await log.commits.settleUnsynced();
    await registration.exclusively(async () => {
      const found = await registry.findShard(log.id);
      if (log.isDeleted || found?.record.uid !== log.uid) return;
      // An earlier attempt may have succeeded without a response.
      const { record } = isReplicated(found.record) ? found : await this.#register(handle, found);
      for (const segment of await registry.segmentsOf(log.uid)) this.#serve(log, segment.record);
      shards.remove(handle);
      converted(log, record);
    });
  }

  async #register({ log, disk: { replica } }: ShardHandle, from: RegisteredShard): Promise<RegisteredShard> {
    const { registry, newToken } = this.#deps;
    const unfinished = (await registry.segmentsOf(log.uid)).flatMap(({ record }) =>
      record.state === 'closed' ? [] : record,
    );
    const closed = log.segments
      .filter(({ epoch, isEmpty }) => !isEmpty && unfinished.some((record) => record.epoch === epoch))
      .map((segment) => closedRecord(segment, replica));
    const epoch = from.record.epoch + 1;
    return await registry.change({
      from,
      to: {
        ...withoutReservation(from.record),
        epoch,
        replication: 1,
        writer: { node: replica.node, token: newToken() },
      },
      put: [...closed, { epoch, state: 'open', base: log.committedEnd, generation: 0, replicas: [replica] }],
      drop: unfinished.filter((record) => !closed.some((one) => one.epoch === record.epoch)),
      tombstones: [],
    });
  }

  /** Adds a closed segment to its disk's replicas, so that the next writer and the peers can read it. */
  #serve({ uid, segments }: ShardLog, record: SegmentRecord): void {
    const store = this.#deps.disks.listed(record)?.store;
    if (record.state !== 'closed' || !store || store.find({ ...record, shardUid: uid })) return;
    const known = segments.find(({ epoch, generation }) => epoch === record.epoch && generation === record.generation);
    if (known?.state === 'open') known.close(record);
    store.add(new LocalReplica(known ?? Segment.closed(uid, record), new StoredProducers(1)));
  }
}

function isConvertible({ log, disk }: ShardHandle): boolean {
  if (log.isReplicated || log.isFenced) return false;
  return disk.state.status.kind === 'writable' && canBeReplicated(log);
}
