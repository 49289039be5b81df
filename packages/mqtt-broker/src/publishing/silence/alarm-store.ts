// Makes storage match the topic table: the history in a compacted shard (docs/contributing/formats.md), and the
// retained messages below `$silent/`. The shard is not below `cache/`, because backups must include it.
//
// A change is stored before its message is published. After a crash, the next broker therefore knows every retained
// alarm, and does not publish it again.

import { deflateSync, inflateSync } from 'node:zlib';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn } from '@robustmq/stdx/pause';
import type { AppendRecord, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import type { LocalMessage } from '../../sessions/delivery/in-process-message-types.js';
import { StoredMessage } from '../../storage/log/stored-message.js';
import { readRecords } from '../../storage/losses/read-skipping-lost-records.js';
import type { RetainedStore } from '../retained/store/retained-store.js';
import type { SilenceAlarm } from './silence-report.js';
import type { TopicRow, TopicTable } from './topic-table.js';

export interface AlarmStoreDeps {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tenant: string;
  readonly retained: Pick<RetainedStore, 'match' | 'settledSoon'>;
  readonly publish: (message: LocalMessage) => Promise<void>;
}

/** Each save rewrites all parts in one batch. They are encoded one at a time, so that clients are not delayed. */
const PARTS = 16;
const BATCH = 256;
/** The key prefixes. */
const KEYS = { rows: '1/', dismissed: 'dismissed/' } as const;

/** Calls must not overlap. Errors: StorageError. */
export class AlarmStore {
  readonly #deps: AlarmStoreDeps;
  readonly #name: string;
  #id: ShardId | undefined;
  /** The stored set of dismissed topics, which is rewritten only when it changes. */
  #dismissed: ReadonlySet<string> | undefined;
  /** The alarms that may be retained, by topic. A failed publish leaves its outcome `unknown`. */
  readonly #published = new Map<string, 'retained' | 'unknown'>();

  constructor(deps: AlarmStoreDeps) {
    this.#deps = deps;
    this.#name = `mqtt/${deps.tenant}/topic-history`;
  }

  async load(table: TopicTable, now: () => number): Promise<void> {
    const { storage, retained, clock, logger } = this.#deps;
    this.#id = (await storage.listShards(this.#name)).find((id) => id === this.#name);
    const rows: TopicRow[] = [];
    const dismissed: string[] = [];
    for (const [key, part] of this.#id === undefined ? [] : await this.#readParts(this.#id))
      try {
        const values = JSON.parse(inflateSync(part).toString()); // zlib verifies a checksum
        (key.startsWith(KEYS.rows) ? rows : dismissed).push(...values);
      } catch (error) {
        logger.warn({ error: errorMessage(error) }, 'part of the topic history cannot be read; it is learned again');
      }
    await retained.settledSoon();
    for (const match = retained.match('$silent/#'); ; await nextTurn(clock)) {
      const { values, state } = match.next({ valuesMax: BATCH, visitsMax: 8 * BATCH });
      // Other messages come from a bridge, or predate the reservation of the prefix.
      for (const { topicName, publisherId, payload } of values.map((bytes) => new StoredMessage(bytes)))
        if (publisherId === '' && payload.indexOf('{"silent":') === 0) this.#published.set(topicName, 'retained');
      if (state === 'done') break;
    }
    this.#dismissed = new Set(dismissed);
    table.dismissed = this.#dismissed;
    table.restore(rows, this.#published, now());
  }

  async #readParts(id: ShardId): Promise<ReadonlyMap<string, Buffer>> {
    const { storage } = this.#deps;
    const { logStart, end } = await storage.describeShard(id);
    const parts = new Map<string, Buffer>();
    const reader = { storage, losses: { messagesLost: () => {} } }; // lost topics are learned again
    for (let from = logStart; from < end; ) {
      const { records, next } = await readRecords(reader, id, { from, maxRecords: BATCH, maxBytes: 1 << 22 });
      for (const { key, payload } of records)
        if (key?.startsWith(KEYS.rows) || key?.startsWith(KEYS.dismissed)) parts.set(key, payload);
      from = next;
    }
    return parts;
  }

  /** Stores the table, and then publishes and clears alarms. */
  async save(table: TopicTable, now: number): Promise<void> {
    const raised = new Map<string, SilenceAlarm>();
    for (const alarm of table.alarms(now)) if (alarm.isRetained) raised.set(`$silent/${alarm.topics[0]?.topic}`, alarm);
    if (table.size + table.dismissed.size > 0 || this.#id !== undefined)
      await this.#write(table.rows(now), table.dismissed);
    const isCurrent = (topic: string) => raised.has(topic) && this.#published.get(topic) === 'retained';
    const topics = [...new Set([...this.#published.keys(), ...raised.keys()])].filter((topic) => !isCurrent(topic));
    for (let at = 0; at < topics.length; at += BATCH)
      await Promise.all(topics.slice(at, at + BATCH).map((topic) => this.#publish(topic, raised.get(topic))));
  }

  async #write(rows: readonly TopicRow[], dismissed: ReadonlySet<string>): Promise<void> {
    const { storage } = this.#deps;
    const records = await this.#encode(KEYS.rows, rows);
    if (dismissed !== this.#dismissed) records.push(...(await this.#encode(KEYS.dismissed, [...dismissed])));
    this.#id ??= await storage.createShard(this.#name, { cleanup: 'compact' });
    await storage.append(this.#id, records);
    this.#dismissed = dismissed;
  }

  async #encode(prefix: string, rows: readonly unknown[]): Promise<AppendRecord[]> {
    const records: AppendRecord[] = [];
    const size = Math.ceil(rows.length / PARTS);
    for (let part = 0; part < PARTS; part++) {
      const text = JSON.stringify(rows.slice(part * size, (part + 1) * size));
      records.push({ key: `${prefix}${part}`, payload: deflateSync(text, { level: 1 }) });
      if (size > BATCH) await nextTurn(this.#deps.clock);
    }
    return records;
  }

  /** An empty payload clears the alarm. */
  async #publish(topicName: string, alarm: SilenceAlarm | undefined): Promise<void> {
    const head = alarm?.topics[0];
    const fields = head && {
      silent: head.topic,
      client: alarm.clientId,
      lastPublishedAt: new Date(head.lastPublishedAtMs),
      limitSeconds: head.limitMs / 1000,
      topics: alarm.topics.length,
    };
    this.#published.set(topicName, 'unknown');
    await this.#deps.publish({ topicName, payload: Buffer.from(JSON.stringify(fields) ?? ''), qos: 1, retain: true });
    if (head === undefined) this.#published.delete(topicName);
    else this.#published.set(topicName, 'retained');
  }
}
