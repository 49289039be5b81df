// Stores the messages that a share group had queued in memory when it became durable. They cannot be appended to the
// message log, because other subscribers would get them a second time. The group still dispatches them from memory, so
// the limits of an in-memory queue bound them.
//
//   mqtt/<tenant>/group-backlogs    a compacted shard, created on first use
//     key        <sequence number> <group>/<filter>; a long name is hashed
//     payload    a stored message (storage/log/stored-message.ts), or empty once the message is settled

import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { type AppendRecord, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import { filterInKey } from '../../cluster/exclusive-subscription-locks.js';
import { isErased } from '../../protocol/message.js';
import { expiryNow, OutgoingMessage } from '../../protocol/outgoing-message.js';
import { refusalOf } from '../../storage/log/storage-reason-code.js';
import { encodeStoredMessage, StoredMessage } from '../../storage/log/stored-message.js';
import type { DataLossReporter } from '../../storage/losses/data-loss-reporter.js';
import type { DiscardRecorder } from '../../storage/losses/discard-recorder.js';
import { readRecords } from '../../storage/losses/read-skipping-lost-records.js';
import type { ShareBacklog } from '../dispatch/share-backlog.js';
import type { GroupName } from '../jobs/share-groups.js';

interface MemoryBacklogStoreDeps {
  readonly tenant: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly storage: ShardStorage;
  readonly losses: Pick<DataLossReporter, 'messagesLost'>;
  readonly discards: Pick<DiscardRecorder, 'record'>;
}

interface Entry {
  /** A retry uses the same key, so that it stores no second copy. */
  readonly key: string;
  state: 'pending' | 'stored' | 'tooLarge';
}

const BATCH = { maxRecords: 1024, maxBytes: MiB } as const;
const NOT_STORED = 'they were queued in memory, and could not be stored before the shutdown';

export const groupBacklogsShard = (tenant: string): string => `mqtt/${tenant}/group-backlogs`;

export class MemoryBacklogStore {
  readonly #deps: MemoryBacklogStoreDeps;
  readonly #log: RateLimitedLog;
  readonly #shardName: string;
  /** By group key. Each map is in the order of the queue. */
  readonly #groups = new Map<string, Map<OutgoingMessage, Entry>>();
  readonly #writes = new SerialQueue();
  #shard: ShardId | undefined;
  #nextSequence = 0;
  #saving: Promise<void> | undefined;

  constructor(deps: MemoryBacklogStoreDeps) {
    this.#deps = deps;
    this.#log = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
    this.#shardName = groupBacklogsShard(deps.tenant);
  }

  /** Must precede all writes. Errors: StorageError. */
  async load(): Promise<void> {
    const { storage, clock } = this.#deps;
    [this.#shard] = await storage.listShards(this.#shardName);
    if (this.#shard === undefined) return;
    const payloads = new Map<string, Buffer>();
    for (let { logStart: from, end } = await storage.describeShard(this.#shard); from < end; ) {
      const { records, next } = await readRecords(this.#deps, this.#shard, { from, ...BATCH });
      for (const { key = '', payload } of records)
        if (payload.length === 0) payloads.delete(key);
        else payloads.set(key, Buffer.from(payload));
      from = next;
    }
    this.#groups.clear();
    for (const [key, payload] of payloads) {
      const stored = new StoredMessage(payload);
      const message = new OutgoingMessage(stored, expiryNow(clock, stored), 'own');
      this.#entriesOf(key.slice(key.indexOf(' ') + 1)).set(message, { key, state: 'stored' });
      this.#nextSequence = Math.max(this.#nextSequence, Number.parseInt(key, 10) + 1);
    }
  }

  messagesOf(name: GroupName): OutgoingMessage[] {
    return [...(this.#groups.get(groupKeyOf(name))?.keys() ?? [])].filter((message) => !isErased(message));
  }

  *copies(): Generator<{ readonly message: OutgoingMessage }> {
    for (const entries of this.#groups.values()) for (const message of entries.keys()) yield { message };
  }

  /** Resolves when the writes so far have ended. */
  settled(): Promise<void> {
    return this.#writes.settled();
  }

  /** Stores what the group holds in memory, and deletes what it has settled since. Errors: StorageError. */
  save(backlog: ShareBacklog): Promise<void> {
    return this.#replace(backlog.name, backlog.unloggedMessages());
  }

  /**
   * Like save(), but a full disk leaves the messages in memory for saveAll(). They were acknowledged unstored, and refusing
   * a member for them would only keep it from consuming.
   */
  saveUnlessFull(backlog: ShareBacklog): Promise<void> {
    return this.save(backlog).catch((error: unknown) => {
      if (refusalOf(error).resend !== 'with space') throw error;
    });
  }

  /** Errors: StorageError. */
  remove(name: GroupName): Promise<void> {
    return this.#replace(name, []);
  }

  /** Saves the groups, unless an earlier call is still doing so. Never rejects. */
  saveAll(backlogs: Iterable<ShareBacklog>): Promise<void> {
    const affected = [...backlogs].filter(
      (backlog) =>
        (this.#groups.size > 0 && this.#groups.has(groupKeyOf(backlog.name))) || backlog.unloggedMessages().length > 0,
    );
    this.#saving ??= Promise.all(affected.map((backlog) => this.trySave(backlog))).then(() => {
      this.#saving = undefined;
    });
    return this.#saving;
  }

  /** Like save(), but logs a failure. */
  trySave(backlog: ShareBacklog): Promise<void> {
    return this.save(backlog).catch((error: unknown) =>
      this.#log.log(
        { ...backlog.name, error: errorMessage(error) },
        'the backlog of a share group cannot be stored yet',
      ),
    );
  }

  /** Saves the groups for the last time, and records the messages that will be lost. Never rejects. */
  async close(backlogs: readonly ShareBacklog[]): Promise<void> {
    await this.#saving;
    await this.saveAll(backlogs);
    for (const backlog of backlogs) {
      const entries = this.#groups.get(groupKeyOf(backlog.name));
      const messages = backlog.unloggedMessages().filter((one) => entries?.get(one)?.state !== 'stored').length;
      // A failed append may have been stored.
      const loss = { cause: 'retention', details: NOT_STORED, messages, isExact: false } as const;
      this.#deps.discards.record({ queue: backlog.shareName, ...loss });
    }
  }

  async #replace(name: GroupName, messages: readonly OutgoingMessage[]): Promise<void> {
    const group = groupKeyOf(name);
    if (messages.length === 0 && !this.#groups.has(group)) return;
    this.#entriesOf(group); // so that a removal during this write is not skipped
    await this.#writes.run(async () => {
      const entries = this.#entriesOf(group);
      const kept = new Set(messages);
      for (const message of kept)
        if (!entries.has(message)) entries.set(message, { key: `${this.#nextSequence++} ${group}`, state: 'pending' });
      for (const batch of batchesOf([...entries].filter(([message]) => !kept.has(message)))) {
        await this.#append(batch.map(([, { key }]) => ({ key, payload: Buffer.alloc(0) })));
        for (const [message] of batch) entries.delete(message);
      }
      for (const batch of batchesOf([...entries].filter(([, { state }]) => state === 'pending')))
        await this.#store(batch);
      if (entries.size === 0) this.#groups.delete(group);
    });
  }

  async #store(batch: readonly [OutgoingMessage, Entry][]): Promise<void> {
    for (const [message] of batch) if (message.publishedAtMs === 0) message.stamp(this.#deps.clock.wallTime());
    try {
      await this.#append(batch.map(([message, { key }]) => ({ key, payload: encodeStoredMessage(message) })));
      for (const [, entry] of batch) entry.state = 'stored';
    } catch (error) {
      if (!(error instanceof StorageError && error.code === 'RECORD_TOO_LARGE')) throw error;
      for (const [, entry] of batch) entry.state = 'tooLarge';
    }
  }

  async #append(records: readonly AppendRecord[]): Promise<void> {
    const { storage } = this.#deps;
    this.#shard ??= await storage.createShard(this.#shardName, { cleanup: 'compact' });
    await storage.append(this.#shard, records);
  }

  #entriesOf(group: string): Map<OutgoingMessage, Entry> {
    const entries = this.#groups.get(group) ?? new Map<OutgoingMessage, Entry>();
    this.#groups.set(group, entries);
    return entries;
  }
}

const groupKeyOf = ({ group, filter }: GroupName): string => filterInKey(`${group}/${filter}`);

/** A message above the size of a batch has a batch to itself. */
function* batchesOf(entries: readonly [OutgoingMessage, Entry][]): Generator<[OutgoingMessage, Entry][]> {
  let batch: [OutgoingMessage, Entry][] = [];
  let bytes = 0;
  for (const entry of entries) {
    const [{ heldBytes }] = entry;
    if (batch.length === BATCH.maxRecords || (batch.length > 0 && bytes + heldBytes > BATCH.maxBytes)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(entry);
    bytes += heldBytes;
  }
  if (batch.length > 0) yield batch;
}
