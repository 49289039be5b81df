// Detects that Redis or PostgreSQL storage was rolled back. For this, the end offset of each shard is checkpointed in
// the metadata. After a rollback, the loss is recorded. The shard then continues after a gap, so that offsets are never
// reused.
//
//   mqtt/storage-ends/<storage type>    {"<shard>":{"end":110,"loss":{"from":10,"to":110,"resumeAt":100110}}}

import { type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { LossStore } from '@robustmq/mqtt-broker/access';
import { limitedSignal } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { PeriodicTask } from '@robustmq/stdx/periodic-task';
import type { ShardId } from '@robustmq/storage-adapter';
import { type ExternalShardStorage, ROLLBACK_MARGIN, type Rollback } from '@robustmq/storage-adapter/external';

const CHECKPOINT_EVERY_MS = 5_000;
/** The last checkpoint must not delay a shutdown while the metadata is unreachable. */
const LAST_CHECKPOINT_MS_MAX = 500;

interface Checkpoint {
  /** The highest end offset that the storage has confirmed. */
  readonly end: number;
  /**
   * The latest rollback of the shard: the offsets from `from` up to, but excluding, `to` are lost, and the shard
   * continues at `resumeAt`.
   */
  readonly loss?: { readonly from: number; readonly to: number; readonly resumeAt: number };
}

type Checkpoints = ReadonlyMap<string, Checkpoint>;
type Observed = Pick<ExternalShardStorage, 'confirmedEnds' | 'rollbacks'>;

export interface StorageRollbackDetectorDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class StorageRollbackDetector {
  readonly #type: string;
  readonly #deps: StorageRollbackDetectorDeps;
  readonly #rounds: PeriodicTask;
  readonly #closing = new AbortController();
  /**
   * The checkpoints as read before the storage was opened. Later checkpoints cannot be used for the comparison, because
   * they may be newer than the end offsets that the storage reports.
   */
  readonly #atStart: Checkpoints;
  #latest: Checkpoints;
  #storage: Observed | undefined;

  private constructor(type: string, deps: StorageRollbackDetectorDeps, checkpoints: Checkpoints) {
    this.#type = type;
    this.#deps = deps;
    this.#atStart = checkpoints;
    this.#latest = checkpoints;
    const work = () => this.#checkpoint(this.#closing.signal);
    this.#rounds = new PeriodicTask(work, { clock: deps.clock, intervalMs: CHECKPOINT_EVERY_MS });
  }

  /** To be called before the storage is opened. Errors: MetaError. */
  static async read(type: string, deps: StorageRollbackDetectorDeps): Promise<StorageRollbackDetector> {
    return new StorageRollbackDetector(type, deps, decode((await deps.meta.get(keyOf(type)))?.value));
  }

  /** Returns the offset at which a shard that ends at `end` must continue. Errors: MetaError. */
  readonly resumeAt = async (shard: ShardId, end: number): Promise<number> => {
    const known = this.#atStart.get(nameOf(shard))?.end ?? 0;
    if (end < known) await this.#write({ confirmedEnds: new Map(), rollbacks: [{ shard, from: end, to: known }] });
    return this.#latest.get(nameOf(shard))?.loss?.resumeAt ?? 0;
  };

  follow(storage: Observed): void {
    this.#storage = storage;
    this.#rounds.start();
  }

  /** Writes the final checkpoint. It includes any rollbacks that caused the storage to be fenced. Never rejects. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#rounds.stop();
    const limit = limitedSignal({ afterMs: LAST_CHECKPOINT_MS_MAX, clock: this.#deps.clock });
    await this.#checkpoint(this.#storage?.rollbacks.length === 0 ? limit.signal : undefined);
    limit.end();
  }

  async #checkpoint(signal: AbortSignal | undefined): Promise<void> {
    if (this.#storage === undefined) return;
    await this.#write(this.#storage, signal).catch((error: unknown) => {
      this.#deps.logger.debug(`the end offsets of the shards were not checkpointed: ${errorMessage(error)}`);
    });
  }

  async #write({ confirmedEnds, rollbacks }: Observed, signal?: AbortSignal): Promise<void> {
    const { meta, clock, logger } = this.#deps;
    const key = keyOf(this.#type);
    const options = signal ? { signal } : {};
    const observed = { confirmedEnds, rollbacks };
    if (rollbacks.length === 0 && !merge(this.#latest, observed).isChanged) return;
    // Retried only if another writer's update succeeded first.
    for (let isWritten = false; !isWritten; ) {
      const found = await meta.get(key, options);
      const { checkpoints, losses, isChanged } = merge(decode(found?.value), observed);
      const why = (shard: ShardId) =>
        `${this.#type} lost them in a failover, a restore or a restart. ${effectOn(shard)}`;
      const then = [
        { put: { key, value: Buffer.from(JSON.stringify(Object.fromEntries(checkpoints))) } },
        ...losses.map((range) =>
          new LossStore(meta, clock).recording({
            kind: 'messages',
            ...range,
            why: why(range.shard),
            atMs: clock.wallTime(),
          }),
        ),
      ];
      isWritten = !isChanged || (await meta.transact({ when: [unchanged(key, found)], then }, options)).succeeded;
      if (!isWritten) continue;
      this.#latest = checkpoints;
      for (const { shard, from, to } of losses)
        logger.error({ shard, from, to: to - 1 }, `messages are lost: ${why(shard)}. See \`losses list\``);
    }
  }
}

/** A transaction is limited to 128 operations. Further shards are recorded when they are opened. */
const LOSS_BATCH_SIZE = 100;

/** Adds what the storage reports to the checkpoints. `losses` has the ranges that are to be recorded. */
function merge(before: Checkpoints, { confirmedEnds, rollbacks }: Observed) {
  const checkpoints = new Map(before);
  const losses: Rollback[] = [];
  for (const [shard, end] of confirmedEnds) {
    const known = checkpoints.get(nameOf(shard));
    if (isCheckpointed(shard) && end > (known?.end ?? 0)) checkpoints.set(nameOf(shard), { ...known, end });
  }
  for (const { shard, from, to } of rollbacks) {
    if (!isCheckpointed(shard) || from >= to || losses.length >= LOSS_BATCH_SIZE) continue;
    const { end = 0, loss: last } = checkpoints.get(nameOf(shard)) ?? {};
    // Several brokers may report the same rollback, each with the end offset that it last saw. So a report that ends at
    // or before `resumeAt` belongs to the rollback that is already recorded.
    const isRecordedRollback = last !== undefined && to <= last.resumeAt;
    const known = isRecordedRollback ? last : { from, to: from, resumeAt: Math.max(to, end) + ROLLBACK_MARGIN };
    // Merge the report into the recorded loss. If the report ends exactly at `resumeAt`, the end of the loss stays,
    // because the skipped offsets before `resumeAt` had no records. A restore from an even older backup may widen the
    // loss.
    const loss = {
      ...known,
      from: Math.min(from, known.from),
      to: to === known.resumeAt ? known.to : Math.max(to, known.to),
    };
    if (loss.from < known.from) losses.push({ shard, from: loss.from, to: known.from });
    if (loss.to > known.to) losses.push({ shard, from: known.from, to: loss.to });
    if (loss.from < known.from || loss.to > known.to) checkpoints.set(nameOf(shard), { end: Math.max(end, to), loss });
  }
  const isChanged = [...checkpoints].some(([name, checkpoint]) => checkpoint !== before.get(name));
  return { checkpoints, losses, isChanged };
}

const effectOn = (shard: ShardId): string =>
  /^mqtt\/[^/]+\/retained$/.test(shard)
    ? 'Their topics have reverted to earlier retained messages, including deleted ones'
    : 'They will not be delivered to subscribers that had not received them';

const keyOf = (type: string): string => `mqtt/storage-ends/${type}`;

/**
 * Omits the number that precedes a stream's name, because the stream may get a different number in an empty storage.
 */
const nameOf = (shard: ShardId): string => shard.replace(/\/streams\/\d+-/, '/streams/');

/** Session logs are not checkpointed. They are deleted with their brokers, and no reader stores their offsets. */
const isCheckpointed = (shard: ShardId): boolean => !/^mqtt\/[^/]+\/session-log/.test(shard);

function decode(value: Buffer | undefined): Checkpoints {
  const written = JSON.parse(value?.toString() ?? '{}') as Record<string, Checkpoint>; // written above
  return new Map(Object.entries(written));
}
