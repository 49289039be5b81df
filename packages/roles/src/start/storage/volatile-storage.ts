// In-memory storage that never reuses an offset, because consumers keep their offsets across a restart.
//
// A shard starts at an offset that is derived from the clock. A stream then reserves offsets in the metadata, and
// continues at the end of its reservation after a restart. A graceful shutdown returns the unused ones.
//
//   mqtt/stream-offsets/<shard without its number>    {"end":1700000000100000,"owner":"<id of the storage instance>"}

import { randomUUID } from 'node:crypto';
import { firstOffsetAt } from '@robustmq/journal-engine/client';
import { type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { waitAtMost } from '@robustmq/stdx/pause';
import {
  type AppendOptions,
  type AppendRecord,
  type AppendResult,
  MemoryShardStorage,
  parseOffset,
  type ShardConfig,
  type ShardDescription,
  type ShardId,
  StorageError,
} from '@robustmq/storage-adapter';

/** The largest gap after a crash. A reservation is renewed when half of it is used. */
const RESERVED_OFFSETS = 100_000;
/** Returning offsets must not delay a shutdown while the metadata is unreachable. */
const RELEASE_MS_MAX = 1_000;
const UPDATE_ATTEMPTS_MAX = 5;
const STREAM_NUMBER = /(?<=\/streams\/)\d+-/;

interface Reservation {
  /** The first offset that is not reserved. */
  readonly end: number;
  readonly owner: string;
}

interface Stream {
  readonly firstOffset: number;
  /** The offset of the next record. */
  end: number;
  /** The first offset that is not reserved. An append that needs it waits for a renewal. */
  reservedEnd: number;
  /** The extension of the reservation that is in progress. */
  renewal?: Promise<void> | undefined;
  /** The appends that wait for the renewal. The broker bounds its appends in flight. */
  readonly waiting: { readonly retry: () => void; readonly reject: (error: unknown) => void }[];
}

export interface VolatileStorageDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  /** The lowest offset of a restored cluster, whose reservations are outdated. */
  readonly restoredOffset: number;
}

export class VolatileStorage extends MemoryShardStorage {
  readonly #deps: VolatileStorageDeps;
  readonly #owner = randomUUID();
  readonly #streams = new Map<ShardId, Stream>();

  constructor(deps: VolatileStorageDeps) {
    super({ clock: deps.clock, firstOffset: firstOffsetAt(deps.clock.wallTime()) });
    this.#deps = deps;
  }

  protected override async _createShard(shard: ShardId, config: ShardConfig): Promise<void> {
    if (STREAM_NUMBER.test(shard) && !this.#streams.has(shard)) {
      const reservedEnd = await this.#writeReservation(
        shard,
        (stored) => Math.max(stored?.end ?? super._firstOffset(shard), this.#deps.restoredOffset) + RESERVED_OFFSETS,
      );
      const firstOffset = reservedEnd - RESERVED_OFFSETS;
      if (!this.#streams.has(shard))
        this.#streams.set(shard, { firstOffset, end: firstOffset, reservedEnd, waiting: [] });
    }
    await super._createShard(shard, config);
  }

  protected override _firstOffset(shard: ShardId): number {
    return this.#streams.get(shard)?.end ?? super._firstOffset(shard);
  }

  protected override async _describeShard(shard: ShardId): Promise<ShardDescription> {
    const restartOffset = parseOffset(this.#streams.get(shard)?.firstOffset ?? super._firstOffset(shard));
    return { ...(await super._describeShard(shard)), restartOffset };
  }

  protected override _append(
    shard: ShardId,
    records: readonly AppendRecord[],
    options: AppendOptions,
  ): Promise<AppendResult> {
    const stream = this.#streams.get(shard);
    if (!stream) return super._append(shard, records, options);
    if (
      stream.renewal === undefined &&
      stream.reservedEnd - stream.end < Math.max(records.length, RESERVED_OFFSETS / 2)
    )
      stream.renewal = this.#renew(shard, stream);
    if (stream.waiting.length > 0 || stream.end + records.length > stream.reservedEnd)
      return new Promise((resolve, reject) => {
        stream.waiting.push({ retry: () => void this._append(shard, records, options).then(resolve, reject), reject });
      });
    stream.end += records.length;
    return super._append(shard, records, options);
  }

  /** Never rejects. After a failure, the next append tries again. */
  async #renew(shard: ShardId, stream: Stream): Promise<void> {
    try {
      stream.reservedEnd = await this.#moveReservationEnd(shard, stream.end + RESERVED_OFFSETS);
    } catch (error) {
      for (const { reject } of stream.waiting.splice(0)) reject(error);
    }
    stream.renewal = undefined;
    for (const { retry } of stream.waiting.splice(0)) retry();
  }

  protected override async _close(): Promise<void> {
    const released = Array.from(this.#streams, async ([shard, stream]) => {
      while (stream.renewal) await stream.renewal;
      await this.#moveReservationEnd(shard, stream.end);
    });
    await waitAtMost(this.#deps.clock, RELEASE_MS_MAX, Promise.allSettled(released));
    await super._close();
  }

  #moveReservationEnd(shard: ShardId, end: number): Promise<number> {
    return this.#writeReservation(shard, (stored) => {
      if (stored?.owner === this.#owner) return end;
      throw new StorageError('UNAVAILABLE', `another broker has taken shard ${shard} over`);
    });
  }

  /** Stores a reservation for this instance, and returns its end. Errors: UNAVAILABLE. */
  async #writeReservation(shard: ShardId, endOf: (stored: Reservation | undefined) => number): Promise<number> {
    const { meta } = this.#deps;
    const key = `mqtt/stream-offsets/${shard.replace(STREAM_NUMBER, '')}`;
    let cause: unknown = 'other brokers keep changing the reservation';
    try {
      for (let attempt = 0; attempt < UPDATE_ATTEMPTS_MAX; attempt++) {
        const found = await meta.get(key);
        const end = endOf(found && JSON.parse(found.value.toString()));
        const value = Buffer.from(JSON.stringify({ end, owner: this.#owner }));
        if ((await meta.transact({ when: [unchanged(key, found)], then: [{ put: { key, value } }] })).succeeded)
          return end;
      }
    } catch (error) {
      cause = error;
    }
    throw new StorageError('UNAVAILABLE', `offsets of shard ${shard} cannot be reserved: ${errorMessage(cause)}`, {
      cause,
    });
  }
}
