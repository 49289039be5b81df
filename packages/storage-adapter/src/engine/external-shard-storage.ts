// A ShardStorage over an external engine: what does not depend on which engine it is.

import { randomUUID } from 'node:crypto';
import { Backoff } from '@robustmq/stdx/backoff';
import { type Clock, systemClock, type Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import { createPrng } from '@robustmq/stdx/prng';
import { Rounds } from '@robustmq/stdx/rounds';
import type { Capabilities } from '../contract/capabilities.js';
import { StorageError } from '../contract/errors.js';
import type { AppendRecord, Offset, ShardId, StoredRecord } from '../contract/record.js';
import {
  type AppendOptions,
  type AppendResult,
  type EndListener,
  type GroupOffset,
  type KeyQuery,
  type ReadOptions,
  type ReadResult,
  type ShardConfig,
  type ShardDescription,
  ShardStorage,
  type TagQuery,
} from '../contract/shard-storage.js';
import type { WriterClaim } from '../contract/writer-claim.js';
import { EndPoller } from './end-poller.js';
import { EngineAppends } from './engine-appends.js';
import type { ExternalEngine } from './external-engine.js';
import type { ResolvedExternalStorageOptions } from './external-options.js';

export interface ExternalStorageDeps {
  readonly clock: Clock;
  readonly logger?: Logger;
}

/** For programs that give no dependencies. */
export const SYSTEM_DEPS: ExternalStorageDeps = { clock: systemClock };

/** Bytes that a record takes beside its payload, roughly. */
const RECORD_OVERHEAD_BYTES = 64;

export class ExternalShardStorage extends ShardStorage {
  readonly capabilities: Capabilities;
  readonly #engine: ExternalEngine;
  readonly #options: ResolvedExternalStorageOptions;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #ends: EndPoller;
  readonly #appends = new Map<ShardId, EngineAppends>();
  /** Names this instance, because two processes that share an engine must not confuse their attempts. */
  readonly #writer = randomUUID();
  #pendingBytes = 0;
  /** Whether this instance has claimed to write beside others. */
  #writers: 'one' | 'several' = 'one';
  readonly #retention: Rounds;

  constructor(engine: ExternalEngine, options: ResolvedExternalStorageOptions, deps: ExternalStorageDeps) {
    super();
    const { clock, logger = nullLogger } = deps;
    this.capabilities = {
      durability: engine.durability,
      compaction: true,
      readByKey: true,
      readByTag: true,
      idempotentAppend: true,
      groupGenerations: engine.groupGenerations,
      manyWriters: engine.manyWriters !== undefined,
      denseOffsets: true,
    };
    this.#engine = engine;
    this.#options = options;
    this.#clock = clock;
    this.#logger = logger;
    this.#ends = new EndPoller(engine, {
      clock,
      logger,
      pollEveryMs: options.pollEveryMs,
      onLost: (shard, ends) => {
        if (this.#writers === 'several') this.fenced(this.#lostRecords(shard, ends));
      },
    });
    this.#retention = new Rounds(() => this.#housekeep(), { clock, intervalMs: options.retentionEveryMs });
    this.#retention.start();
  }

  /** Asks the engine once. StorageError UNAVAILABLE when it does not answer in time, or what it says. */
  async probe(timeoutMs: number): Promise<void> {
    let timer: Timer | undefined;
    const late = new Promise<never>((_, reject) => {
      const text = `${this.#engine.name} did not answer within ${timeoutMs} ms`;
      timer = this.#clock.setTimer(timeoutMs, () => reject(new StorageError('UNAVAILABLE', text)));
    });
    try {
      await Promise.race([this.#engine.probe(), late]);
    } finally {
      timer?.cancel();
    }
  }

  /** See ExternalEngine.diagnose(). Undefined also if the engine does not respond in time, which probe() reports. */
  async diagnose(timeoutMs: number): Promise<string | undefined> {
    const diagnosis = Promise.resolve(this.#engine.diagnose?.()).catch(() => undefined);
    return (await waitAtMost(this.#clock, timeoutMs, diagnosis)) === 'done' ? await diagnosis : undefined;
  }

  protected override _claim(epoch: number): Promise<void> {
    return this.#engine.claim(epoch);
  }

  protected override async _claimAs(claim: WriterClaim): Promise<void> {
    await this.#engine.manyWriters?.claimAs(claim);
    this.#writers = 'several';
  }

  protected override async _fence(claim: WriterClaim): Promise<void> {
    await this.#engine.manyWriters?.fence(claim);
  }

  protected override _createShard(shard: ShardId, config: ShardConfig): Promise<void> {
    return this.#engine.createShard(shard, config);
  }

  protected override async _deleteShard(shard: ShardId): Promise<void> {
    await this.#appends.get(shard)?.drain();
    await this.#engine.deleteShard(shard);
  }

  protected override _listShards(prefix: string): Promise<ShardId[]> {
    return this.#engine.listShards(prefix);
  }

  protected override _describeShard(shard: ShardId): Promise<ShardDescription> {
    return this.#engine.describeShard(shard);
  }

  protected override _append(
    shard: ShardId,
    records: readonly AppendRecord[],
    { producer, ifEnd }: AppendOptions,
  ): Promise<AppendResult> {
    let bytes = 0;
    for (const { payload } of records) bytes += payload.length + RECORD_OVERHEAD_BYTES;
    const { pendingBytesMax } = this.#options;
    if (this.#pendingBytes > 0 && this.#pendingBytes + bytes > pendingBytesMax) {
      const text = `${this.#pendingBytes} bytes wait for ${this.#engine.name}, at most ${pendingBytesMax}`;
      return Promise.reject(new StorageError('OVERLOADED', text));
    }
    this.#pendingBytes += bytes;
    const appended = this.#queue(shard).append({ records, producer, ifEnd }, bytes);
    // An append that a producer repeats was done before.
    return this.#writers === 'several' && producer === undefined ? this.#behindAll(shard, appended) : appended;
  }

  /**
   * Refuses an append that was given an offset which other records had: readers that have seen these would never look
   * for it.
   */
  #behindAll(shard: ShardId, appended: Promise<AppendResult>): Promise<AppendResult> {
    const before = this.#ends.knownEndOf(shard);
    return appended.then((result) => {
      if (result.firstOffset < before) throw this.#lostRecords(shard, { before, now: result.firstOffset });
      return result;
    });
  }

  /**
   * The error after a failover that has lost records. Several brokers have seen them, and remember places beyond the
   * end. As if they were replaced, each begins anew.
   */
  #lostRecords(shard: ShardId, { before, now }: { readonly before: number; readonly now: number }): StorageError {
    const text = `${this.#engine.name} has lost the newest records of shard ${shard}, which ended at ${before} and then at ${now}`;
    return new StorageError('CLAIM_FENCED', text);
  }

  #queue(shard: ShardId): EngineAppends {
    let queue = this.#appends.get(shard);
    if (!queue) {
      const prng = createPrng(this.#writer);
      queue = new EngineAppends(shard, {
        engine: this.#engine,
        clock: this.#clock,
        writer: this.#writer,
        giveUpMs: this.#options.giveUpMs,
        newBackoff: () => new Backoff({ firstMs: 20, longestMs: 1000 }, prng),
        onEnd: (grown, end) => this.#ends.grew(grown, end),
        onSettled: (bytes) => {
          this.#pendingBytes -= bytes;
        },
      });
      this.#appends.set(shard, queue);
    }
    return queue;
  }

  protected override _read(shard: ShardId, options: ReadOptions): Promise<ReadResult> {
    return this.#engine.read(shard, options);
  }

  protected override _readByTag(shard: ShardId, query: TagQuery): Promise<ReadResult> {
    return this.#engine.readByTag(shard, query);
  }

  protected override _readByKey(shard: ShardId, query: KeyQuery): Promise<StoredRecord | undefined> {
    return this.#engine.readByKey(shard, query);
  }

  protected override _offsetAtTime(shard: ShardId, timestampMs: number): Promise<Offset> {
    return this.#engine.offsetAtTime(shard, timestampMs);
  }

  protected override _onEnd(shard: ShardId, listener: EndListener): () => void {
    return this.#ends.listen(shard, listener);
  }

  protected override _trim(shard: ShardId, before: Offset): Promise<void> {
    return this.#engine.trim(shard, before);
  }

  protected override _commitOffsets(group: string, offsets: readonly GroupOffset[], generation: number): Promise<void> {
    return this.#engine.commitOffsets(group, offsets, generation);
  }

  protected override _committedOffsets(group: string): Promise<readonly GroupOffset[]> {
    return this.#engine.committedOffsets(group);
  }

  protected override _deleteGroup(group: string): Promise<void> {
    return this.#engine.deleteGroup(group);
  }

  protected override async _close(): Promise<void> {
    await Promise.all([this.#retention.stop(), ...[...this.#appends.values()].map((queue) => queue.drain())]);
    await this.#ends.stop();
    await this.#engine.close();
  }

  async #housekeep(): Promise<void> {
    try {
      await this.#engine.housekeep();
    } catch (error) {
      this.#logger.warn({ engine: this.#engine.name }, `retention waits for the next round: ${errorMessage(error)}`);
    }
  }
}
