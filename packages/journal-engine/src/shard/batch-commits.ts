// Commits a shard's batches. Routes each batch to the WAL, to the replicas or to the queue of a relaxed shard. Then
// commits the batches in order and acknowledges their appends.
//
// Invariants:
//   - Readers see only offsets below the committed end, and those are durable.
//   - A replicated shard commits what a quorum has stored (replication/quorum-writer.ts).
//   - As an exception, an unreplicated relaxed shard commits batches before they are durable
//     (shard/unsynced-batches.ts). Its log start and segment ends are recorded in the metadata only when everything
//     below them is durable.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { AppendResult, EndListener, Offset, ShardConfig, ShardId } from '@robustmq/storage-adapter';
import { StorageError } from '@robustmq/storage-adapter';
import { DuplicateAppends, resultOf } from './duplicate-appends.js';
import type { BatchReplication, PendingAppend, StoredBatch, WaitingAppends } from './pending-batch-types.js';
import { UnsyncedBatches, type UnsyncedLimits } from './unsynced-batches.js';
import type { BatchSource, WalBatchWriter } from './wal-batch-writer.js';

/** The log whose batches are committed. */
export interface CommittingLog extends BatchSource {
  readonly id: ShardId;
  /** Rolls back a rejected batch and everything accepted after it. */
  takeBack(error: StorageError): void;
}

export interface BatchCommitsDeps<Log extends CommittingLog> {
  readonly log: Log;
  readonly clock: Clock;
  readonly writer: WalBatchWriter<Log>;
  /** Called with each new committed end. */
  readonly listeners: Set<EndListener>;
}

export class BatchCommits<Log extends CommittingLog> {
  readonly #deps: BatchCommitsDeps<Log>;
  readonly #repeated = new DuplicateAppends();
  #durability: ShardConfig['durability'];
  #end: number;
  /** The acknowledged batches of a relaxed shard that are not yet durable. */
  #unsynced: UnsyncedBatches | undefined;
  /** The uncommitted batches that wait until those are durable. */
  readonly #held: { readonly batch: StoredBatch; readonly waiting: WaitingAppends }[] = [];
  /** The number of rollbacks. */
  #rollbacks = 0;
  #isDeleted = false;
  #replication: BatchReplication | undefined;

  constructor(end: number, durability: ShardConfig['durability'], deps: BatchCommitsDeps<Log>) {
    this.#end = end;
    this.#durability = durability;
    this.#deps = deps;
  }

  /** The committed end. Everything below it is durable, except in a relaxed shard. */
  get end(): number {
    return this.#end;
  }

  get isReplicated(): boolean {
    return this.#replication !== undefined;
  }

  /** Whether batches may use pooled memory. False for a replicated shard, because its batches may have to be resent. */
  get mayLendMemory(): boolean {
    return !this.isReplicated;
  }

  /** Whether any acknowledged batch is not yet durable. */
  get hasUnsynced(): boolean {
    return this.#unsynced !== undefined && !this.#unsynced.isEmpty;
  }

  /** Sets the quorum writer of a replicated shard. Call it before the first batch. */
  replicateBy(replication: BatchReplication): void {
    assert(this.#replication === undefined, 'the quorum writer is set once');
    this.#replication = replication;
  }

  set durability(durability: ShardConfig['durability']) {
    this.#durability = durability;
    if (durability?.kind !== 'relaxed') this.submitUnsynced();
    else if (this.#unsynced) this.#unsynced.limits = durability;
  }

  send(batch: StoredBatch, waiting: WaitingAppends): void {
    if (this.#replication) {
      this.#replication.send(batch, waiting);
      return;
    }
    if (this.#mustHold(batch)) {
      if (this.#held.push({ batch, waiting }) === 1) this.#sendHeldAfterSync();
      return;
    }
    const unsynced = this.#queueFor(batch);
    if (unsynced) {
      // Hold the batch's memory until the WAL has stored the batch, because the cache may evict the batch before then.
      batch.slab?.hold();
      this.#commit(batch, waiting.appends, this.#rollbacks);
      unsynced.add(batch, waiting.bytes);
      return;
    }
    const { writer, log } = this.#deps;
    const rollbacks = this.#rollbacks;
    writer.write(log, batch, (error) => {
      writer.budget.release(waiting.bytes);
      if (error) this.#refuse(waiting.appends, error);
      else this.#commit(batch, waiting.appends, rollbacks);
    });
  }

  /** Whether the unsynced batches must be durable first, because they are too many or the shard has become strict. */
  #mustHold(batch: StoredBatch): boolean {
    if (this.#held.length > 0) return true;
    return this.hasUnsynced && (this.#durability?.kind !== 'relaxed' || !this.#unsynced?.hasRoomFor(batch));
  }

  #sendHeldAfterSync(): void {
    void this.settleUnsynced().then(
      () => {
        for (const { batch, waiting } of this.#held.splice(0)) this.send(batch, waiting);
      },
      (error: StorageError) => {
        for (const { waiting } of this.#held.splice(0)) {
          this.#deps.writer.budget.release(waiting.bytes);
          this.#refuse(waiting.appends, error);
        }
      },
    );
  }

  /** Called when a batch of a replicated shard is durable locally. */
  stored(batch: StoredBatch): void {
    if (this.#isDeleted) {
      batch.written = true; // the file is being deleted, so let the cache evict the batch
      return;
    }
    const { segment, buffer } = batch;
    assert(batch.position === segment.bytes && batch.baseOffset === segment.endOffset, 'batches are contiguous');
    store(batch);
    this.#deps.writer.stored(segment, buffer.length);
  }

  /** Called when a batch of a replicated shard is durable on a quorum. */
  committed(batch: StoredBatch, { appends, bytes }: WaitingAppends): void {
    this.#deps.writer.budget.release(bytes);
    if (this.#isDeleted) {
      this.#rejectDeleted(appends);
      return;
    }
    assert(batch.baseOffset === this.#end, 'a quorum commits in order');
    assert(batch.endOffset >= batch.baseOffset, 'a batch does not end before it starts');
    this.#end = batch.endOffset;
    this.#deps.writer.committed(batch);
    this.#acknowledge(appends);
  }

  /** Returns the result of a duplicate append, once the original is committed. */
  repeat(result: AppendResult): Promise<AppendResult> {
    return result.lastOffset < this.#end ? Promise.resolve(result) : this.#repeated.wait(result);
  }

  /** Resolves when all accepted appends below `end` are committed or rejected. */
  async settled(end: number): Promise<void> {
    assert(end >= this.#end, 'the committed end does not exceed the accepted end');
    if (end === this.#end) return;
    await this.#repeated.wait(resultOf(end - 1, 1)).catch(() => {}); // a rejection also settles the appends
  }

  /** Called when a segment is sealed. Notifies the writer once its last batch is durable. */
  seal(segment: StoredBatch['segment']): void {
    assert(segment.sealEnd !== undefined, 'a sealed segment has its end');
    if (segment.endOffset !== segment.sealEnd) return;
    if (this.hasUnsynced) this.submitUnsynced();
    else this.#deps.writer.sealed(this.#deps.log, segment);
  }

  /** Writes the queued batches of a relaxed shard to the WAL. */
  submitUnsynced(): void {
    this.#unsynced?.submit();
  }

  /** Resolves when all committed batches are durable. Throws StorageError if the disk rejects them. */
  async settleUnsynced(): Promise<void> {
    await this.#unsynced?.settle();
  }

  /** Records a rollback and rejects the duplicates that wait for rolled-back appends. */
  takeBack(error: StorageError): void {
    this.#rollbacks++;
    this.#repeated.rejectAll(error);
  }

  /** Stops serving the shard on this node: rejects waiting duplicates and removes the listeners. */
  abandon(error: StorageError): void {
    this.#repeated.rejectAll(error);
    this.#deps.listeners.clear();
  }

  markDeleted(): void {
    this.#isDeleted = true;
    this.abandon(this.#deletion);
    this.#unsynced?.drop();
  }

  /** Returns the queue for a batch that is committed before it is durable. */
  #queueFor({ segment, position, baseOffset }: StoredBatch): UnsyncedBatches | undefined {
    const durability = this.#durability;
    if (durability?.kind !== 'relaxed') {
      this.#unsynced = undefined;
      return undefined;
    }
    // A shard that has just become relaxed must first wait for its in-flight strict batches.
    const isNext = position === segment.bytes && baseOffset === this.#end;
    if (isNext) this.#unsynced ??= this.#newUnsynced(durability);
    return this.#unsynced;
  }

  #newUnsynced(limits: UnsyncedLimits): UnsyncedBatches {
    const { clock, writer, log } = this.#deps;
    return new UnsyncedBatches({
      clock,
      limits,
      write: (batch, settled) => writer.write(log, batch, settled),
      onReleased: ({ segment, endOffset, slab }, bytes) => {
        slab?.release();
        writer.budget.release(bytes);
        if (!this.#isDeleted && segment.sealEnd === endOffset) writer.sealed(log, segment);
      },
    });
  }

  #commit(batch: StoredBatch, appends: readonly PendingAppend[], rollbacks: number): void {
    assert(rollbacks === this.#rollbacks, 'no batch becomes durable after a rejected one');
    if (this.#isDeleted) {
      this.#rejectDeleted(appends);
      return;
    }
    const { segment, buffer } = batch;
    assert(batch.position === segment.bytes && batch.baseOffset === segment.endOffset, 'batches are contiguous');
    assert(batch.baseOffset === this.#end, 'a shard commits in offset order');
    const { writer, log } = this.#deps;
    store(batch);
    this.#end = batch.endOffset;
    writer.committed(batch);
    writer.stored(segment, buffer.length);
    this.#acknowledge(appends);
    if (!this.#unsynced && segment.sealEnd === segment.endOffset) writer.sealed(log, segment);
  }

  get #deletion(): StorageError {
    return new StorageError('SHARD_NOT_FOUND', `shard ${this.#deps.log.id} was deleted`);
  }

  #rejectDeleted(appends: readonly PendingAppend[]): void {
    const deleted = this.#deletion;
    for (const { reject } of appends) reject(deleted);
  }

  #acknowledge(appends: readonly PendingAppend[]): void {
    for (const { records, firstOffset, resolve } of appends) resolve(resultOf(firstOffset, records.length));
    this.#repeated.resolveBelow(this.#end);
    if (appends.length === 0) return;
    for (const listener of this.#deps.listeners) listener(this.#end as Offset); // the end is a valid offset
  }

  #refuse(appends: readonly PendingAppend[], error: StorageError): void {
    for (const { reject } of appends) reject(error);
    this.#deps.log.takeBack(error);
  }
}

function store(batch: StoredBatch): void {
  const { segment, buffer, position, baseOffset, endOffset, timestampMs } = batch;
  segment.extend({ position, baseOffset, offsetSpan: endOffset - baseOffset, timestampMs }, buffer);
  segment.addUnwritten(batch);
}
