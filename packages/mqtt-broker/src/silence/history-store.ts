// Stores the topic table in a compacted shard (docs/contributing/formats.md). Topics are hashed into buckets, and each
// bucket is one record. A new alarm then rewrites only one bucket. The shard is not below `cache/`, because
// backups must include it.

import { deflateSync, inflateSync } from 'node:zlib';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { hash32 } from '@robustmq/stdx/hash32';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn } from '@robustmq/stdx/pause';
import type { AppendRecord, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { readRecords } from '../losses/read-skipping-lost-records.js';
import type { TopicRow, TopicTable } from './topic-table.js';

export interface HistoryStoreDeps {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tenant: string;
}

const BUCKETS = 16;
const PAGE = { maxRecords: 256, maxBytes: 4 * 1024 * 1024 } as const;
/** The key includes the format version. */
const keyOf = (topicName: string): string => `1/${hash32(topicName) % BUCKETS}`;

/** All methods reject with StorageError. */
export class HistoryStore {
  readonly #deps: HistoryStoreDeps;
  readonly #name: string;
  #id: ShardId | undefined;
  /** Buckets that may have a record. */
  readonly #stored = new Set<string>();

  constructor(deps: HistoryStoreDeps) {
    this.#deps = deps;
    this.#name = `mqtt/${deps.tenant}/topic-history`;
  }

  async load(): Promise<readonly TopicRow[]> {
    const { storage, clock, logger } = this.#deps;
    this.#id = (await storage.listShards(this.#name)).find((id) => id === this.#name);
    if (this.#id === undefined) return [];
    const { logStart, end } = await storage.describeShard(this.#id);
    const buckets = new Map<string, Buffer>();
    const reader = { storage, losses: { messagesLost: () => {} } }; // lost topics are learned again
    for (let from = logStart; from < end; ) {
      const { records, next } = await readRecords(reader, this.#id, { from, ...PAGE });
      for (const { key, payload } of records) if (key?.startsWith('1/')) buckets.set(key, payload);
      from = next;
    }
    const rows: TopicRow[][] = [];
    for (const [key, payload] of buckets) {
      if (payload.length === 0) continue;
      this.#stored.add(key);
      try {
        rows.push(JSON.parse(inflateSync(payload).toString())); // zlib verifies a checksum
      } catch (error) {
        logger.warn(
          { key, error: errorMessage(error) },
          'part of the topic history cannot be read; it is learned again',
        );
      }
      await nextTurn(clock);
    }
    return rows.flat();
  }

  /** Writes the buckets of these topics, or all buckets. */
  async save(table: TopicTable, now: () => number, only?: readonly string[]): Promise<void> {
    const { storage, clock } = this.#deps;
    const buckets = new Map<string, string[]>();
    for (const name of table.names()) {
      const key = keyOf(name);
      if (buckets.get(key)?.push(name) === undefined) buckets.set(key, [name]);
    }
    const records: AppendRecord[] = [];
    for (const key of new Set(only?.map(keyOf) ?? [...buckets.keys(), ...this.#stored])) {
      const rows = (buckets.get(key) ?? []).map((name) => table.rowOf(name, now())).filter((row) => row !== undefined);
      const payload = rows.length === 0 ? Buffer.alloc(0) : deflateSync(JSON.stringify(rows), { level: 1 });
      records.push({ key, payload });
      if (rows.length > 0) this.#stored.add(key);
      if (rows.length > 256) await nextTurn(clock);
    }
    if (records.length === 0) return;
    const known = this.#id;
    this.#id = undefined; // a failure may mean that the shard was deleted
    const id = known ?? (await storage.createShard(this.#name, { cleanup: 'compact' }));
    await storage.append(id, records);
    this.#id = id;
    for (const { key = '', payload } of records) if (payload.length === 0) this.#stored.delete(key);
  }
}
