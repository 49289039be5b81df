// A workload that appends distinct values to several shards, while readers follow and commit their offsets. It records
// every outcome for the final check.

import { findAnomalies, HistoryRecorder } from '@robustmq/journal-engine/testing';
import { type Offset, type Producer, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import { pause } from './workload.js';

const WRITERS_PER_SHARD = 4;
const POLL_EVERY_MS = 250;
const REPLACED_EVERY_MS = 250;
/** A writer pauses between appends unless the test waits for its shard. This leaves the CPU to the nodes. */
const WRITE_EVERY_MS = 200;
const PAGE = { maxRecords: 10_000, maxBytes: 4 * 1024 * 1024 };

export interface Acknowledged {
  readonly value: string;
  readonly offset: number;
}

export class AppendLoad {
  readonly #storage: ShardStorage;
  readonly #shards: readonly ShardId[];
  readonly acknowledged = new Map<ShardId, Acknowledged[]>();
  /** The codes of unexpected errors. */
  readonly refused: string[] = [];
  readonly #seen = new HistoryRecorder();
  #state: 'running' | 'stopping' = 'running';
  readonly #running: Promise<void>[];
  #watching: { readonly behind: ReadonlyMap<ShardId, number>; readonly resolve: () => void } | undefined;

  constructor(storage: ShardStorage, shards: readonly ShardId[]) {
    this.#storage = storage;
    this.#shards = shards;
    for (const shard of shards) this.acknowledged.set(shard, []);
    this.#running = shards.flatMap((shard) => [
      this.#poll(shard),
      this.#writeReplaced(shard, `${shard}/replaced`),
      ...Array.from({ length: WRITERS_PER_SHARD }, (_, writer) => this.#write(shard, `${shard}/${writer}`)),
    ]);
  }

  /** Resolves when every shard has acknowledged this many more appends. */
  progress(more: number): Promise<void> {
    const behind = new Map(this.#shards.map((shard) => [shard, this.#count(shard) + more]));
    return new Promise((resolve) => {
      this.#watching = { behind, resolve };
    });
  }

  /** Resolves when all calls in flight have returned. */
  async stop(): Promise<void> {
    this.#state = 'stopping';
    await Promise.all(this.#running);
  }

  async #write(shard: ShardId, client: string): Promise<void> {
    for (let n = 0; this.#state === 'running'; n++) {
      const outcome = await this.#append(shard, { client, value: `${client}/${n}` });
      if (typeof outcome === 'number') this.acknowledged.get(shard)?.push({ value: `${client}/${n}`, offset: outcome });
      else this.refused.push(outcome.code);
      this.#look();
      if (!this.#isBehind(shard)) await pause(WRITE_EVERY_MS);
    }
  }

  /** Keeps appending as a fenced producer. Under any fault, its appends must be rejected and never be read. */
  async #writeReplaced(shard: ShardId, client: string): Promise<void> {
    const producer = { id: `producer of ${shard}`, epoch: 2, sequence: 0 };
    await this.#append(shard, { client, value: `${client}/newer`, producer });
    for (let n = 0; this.#state === 'running'; n++) {
      const outcome = await this.#append(shard, {
        client,
        value: `${client}/${n}`,
        producer: { ...producer, epoch: 1, sequence: n },
      });
      if (typeof outcome === 'number' || outcome.code !== 'PRODUCER_FENCED')
        this.refused.push(
          `a replaced producer got ${typeof outcome === 'number' ? `offset ${outcome}` : outcome.code}`,
        );
      await pause(REPLACED_EVERY_MS);
    }
  }

  /** Returns the offset, or the reason for the failure. */
  async #append(
    shard: ShardId,
    { client, value, producer }: { readonly client: string; readonly value: string; readonly producer?: Producer },
  ): Promise<number | StorageError> {
    const sent = { kind: 'send', client, shard, value, began: this.#seen.begin() } as const;
    try {
      const records = [{ payload: Buffer.from(value) }];
      const { firstOffset: offset } = await this.#storage.append(shard, records, producer ? { producer } : {});
      this.#seen.end({ ...sent, outcome: { kind: 'acknowledged', offset } });
      return offset;
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      this.#seen.end({ ...sent, outcome: { kind: error.next === 'unknown' ? 'unknown' : 'refused' } });
      return error;
    }
  }

  /** Reads sequentially through all faults, and commits its offset. */
  async #poll(shard: ShardId): Promise<void> {
    const who = { client: `reader of ${shard}`, shard } as const;
    const group = `group-of-${shard.replaceAll('/', '-')}`;
    let position = 0 as Offset;
    for (let from: 'next' | number = 0; this.#state === 'running'; await pause(POLL_EVERY_MS)) {
      try {
        let began = this.#seen.begin();
        const { records: found, next } = await this.#storage.read(shard, { from: position, ...PAGE });
        const records = found.map(({ offset, payload }) => ({ offset, value: payload.toString() }));
        this.#seen.end({ kind: 'poll', ...who, from, records, began });
        position = next;
        from = 'next';
        began = this.#seen.begin();
        await this.#storage.commitOffsets(group, [{ shard, offset: next }]);
        this.#seen.end({ kind: 'committed', ...who, group, offset: next, began });
        began = this.#seen.begin();
        const [kept] = await this.#storage.committedOffsets(group);
        this.#seen.end({ kind: 'fetched', ...who, group, offset: kept?.offset ?? 0, began });
      } catch {
        // The cluster is unavailable, so the reader retries at the same offset.
      }
    }
  }

  /** Reads all stored records, checks them against the history, and returns one line per violation. */
  async judge(): Promise<string[]> {
    const last = await Promise.all(
      this.#shards.map(async (shard) => ({ shard, start: 0, ...(await readAll(this.#storage, shard)) })),
    );
    return findAnomalies({ events: this.#seen.events, last }).map(
      ({ kind, shard, what }) => `${kind} in ${shard}: ${what}`,
    );
  }

  #count(shard: ShardId): number {
    return this.acknowledged.get(shard)?.length ?? 0;
  }

  #isBehind(shard: ShardId): boolean {
    return this.#count(shard) < (this.#watching?.behind.get(shard) ?? 0);
  }

  #look(): void {
    const watching = this.#watching;
    if (!watching || this.#shards.some((shard) => this.#isBehind(shard))) return;
    this.#watching = undefined;
    watching.resolve();
  }
}

async function readAll(storage: ShardStorage, shard: ShardId) {
  const all: { offset: number; value: string }[] = [];
  for (let from = 0 as Offset; ; ) {
    const { records, next, end } = await storage.read(shard, { from, ...PAGE });
    for (const { offset, payload } of records) all.push({ offset, value: payload.toString() });
    if (next >= end) return { records: all, end };
    from = next;
  }
}
