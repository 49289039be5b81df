// Moves unreplicated shards to another local disk when their disk is full or has failed. Replicated shards are taken
// over instead (replication/replicator.ts).
//
// Invariants:
//   - A shard changes disks at a segment boundary, in one transaction. Older records stay where they are, and unwritten
//     batches are read from memory.
//   - Once a move has started, the old disk accepts no appends for the shard and the target disk never changes. This is
//     necessary because the transaction may succeed even if its response is lost.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { StoredProducers } from '../batch/producer-table.js';
import { JournalError } from '../model/errors.js';
import type { SegmentRecord } from '../model/meta-records.js';
import { isSameDisk } from '../model/replica-placement.js';
import { RETRY_LOG_LIMITS } from '../model/warning-rate-limit.js';
import type { JournalMetadataStore, RegisteredShard } from '../registry/journal-metadata-store.js';
import { closedRecord } from '../segment/closed-segment-metadata.js';
import { Segment } from '../segment/segment.js';
import type { HomeDisk, OpenShardHandles, ShardHandle } from './open-shard-handles.js';
import type { ShardLogState } from './shard-log-initial-state.js';

export interface ShardMoverDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly registry: JournalMetadataStore;
  readonly shards: OpenShardHandles;
  readonly producersMax: number;
  readonly shouldLeave: (disk: HomeDisk) => boolean;
  /** Returns the disk for the next segment, or undefined if all disks have failed. */
  readonly next: () => HomeDisk | undefined;
  readonly open: (state: ShardLogState, registered: RegisteredShard, disk: HomeDisk) => ShardHandle;
}

export class ShardMover {
  readonly #deps: ShardMoverDeps;
  /** The target disk of each moving shard. */
  readonly #moving = new WeakMap<ShardHandle, HomeDisk>();
  readonly #failures: RateLimitedLog;
  #round: Promise<void> | undefined;
  #stopped = false;
  moved = 0;

  constructor(deps: ShardMoverDeps) {
    this.#deps = deps;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, RETRY_LOG_LIMITS);
  }

  /** Waits for the current move and starts no further ones. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#round;
  }

  /** Moves the shards that should move, or joins the running round. Never rejects; the next round retries. */
  run(): Promise<void> {
    this.#round ??= this.#run().finally(() => {
      this.#round = undefined;
    });
    return this.#round;
  }

  async #run(): Promise<void> {
    const { shards, shouldLeave, next } = this.#deps;
    for (const handle of [...shards.all()]) {
      if (this.#stopped) return;
      const { log, disk } = handle;
      const isMoving = this.#moving.has(handle);
      const stays = log.isFenced || log.commits.hasUnsynced || !shouldLeave(disk);
      if (log.isReplicated || log.isDeleted || (!isMoving && stays)) continue;
      const to = this.#moving.get(handle) ?? next();
      if (!to || to === disk) continue;
      this.#moving.set(handle, to);
      try {
        await this.#move(handle, to);
      } catch (error) {
        this.#failures.log(
          { shard: log.id },
          `moving a shard to another disk failed and will be retried: ${errorMessage(error)}`,
        );
      }
    }
  }

  async #move(handle: ShardHandle, to: HomeDisk): Promise<void> {
    const { shards, open, logger } = this.#deps;
    const { log, disk, registration } = handle;
    log.fence(new JournalError('UNAVAILABLE', `shard ${log.id} is moving to another disk`));
    disk.writer.makeBatches();
    await disk.writer.idle();
    const registered = await registration.exclusively(() => this.#register(handle, to));
    if (!registered) return; // deleted meanwhile
    const state = this.#stateOf(handle, registered);
    shards.remove(handle);
    open(state, registered, to);
    this.moved++;
    logger.warn({ shard: log.id, end: log.committedEnd, disk: to.directory }, 'moved a shard to another disk');
  }

  /**
   * Registers the shard's next segment on the target disk in one transaction. Reads the metadata first, because an
   * earlier attempt may have succeeded without a response.
   */
  async #register({ log, disk }: ShardHandle, to: HomeDisk): Promise<RegisteredShard | undefined> {
    const { registry } = this.#deps;
    const found = await registry.findShard(log.id);
    if (log.isDeleted || found?.record.uid !== log.uid) return undefined;
    const records = (await registry.segmentsOf(log.uid)).map(({ record }) => record);
    const isDone = ({ state, epoch, replicas }: SegmentRecord) =>
      state === 'open' && epoch > log.active.epoch && replicas.some((replica) => isSameDisk(replica, to.replica));
    if (records.some(isDone)) return found;
    const closed = unfinished(log.segments).map((segment) => closedRecord(segment, disk.replica));
    const epoch = found.record.epoch + 1;
    const next: SegmentRecord = { epoch, state: 'open', base: log.committedEnd, generation: 0, replicas: [to.replica] };
    return await registry.change({
      from: found,
      to: { ...found.record, epoch },
      put: [...closed, next],
      drop: records.filter((record) => record.state !== 'closed' && !closed.some((one) => one.epoch === record.epoch)),
      tombstones: [],
    });
  }

  #stateOf({ log }: ShardHandle, { record: { epoch } }: RegisteredShard): ShardLogState {
    const { id, uid, config, logStart, listeners, committedEnd } = log;
    for (const segment of unfinished(log.segments)) {
      segment.close();
      segment.noteSidecar(segment.bytes); // a missing sidecar is rebuilt on demand
    }
    const producers = new StoredProducers(this.#deps.producersMax);
    producers.restore(log.producers.encodeAt(committedEnd));
    const next = new Segment({ shardUid: uid, epoch, generation: 0 }, committedEnd);
    assert(epoch > log.active.epoch, 'a moved shard continues in a new segment');
    const kept = log.segments.filter(({ isEmpty }) => !isEmpty);
    return { id, uid, config, logStart, listeners, segments: [...kept, next], producers };
  }
}

const unfinished = (segments: readonly Segment[]) =>
  segments.filter(({ state, isEmpty }) => state !== 'closed' && !isEmpty);
