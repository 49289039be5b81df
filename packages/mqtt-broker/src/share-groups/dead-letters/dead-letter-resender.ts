// Resends the dead letters that a shared subscription has only in the stream. As with a bridge, they are read there
// instead of being republished, so no other subscriber receives them.
//
//   mqtt/<tenant>/resends/<group>/<filter>    a ResendRecord as JSON; a long name is hashed in the key
//
// Any broker records a request, and the group's coordinator carries it out. The checkpoint advances only after the
// members have acknowledged a batch and all earlier ones, so a crash repeats the open batches and loses nothing.

import { setMaxListeners } from 'node:events';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { unchanged } from '@robustmq/meta-raft/internal';
import { at } from '@robustmq/stdx/at';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause, waitAtMost } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import { filterInKey } from '../../cluster/exclusive-subscription-locks.js';
import { MqttError } from '../../protocol/errors.js';
import { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { resumeOffset, type StreamCheckpoint } from '../../protocol/stream-checkpoint.js';
import type { InProcessConsumers, StreamMessage } from '../../publishing/streams/in-process-consumers.js';
import { shareName } from '../../sessions/delivery/subscriber-queue.js';
import type { ShareGroupPolicies } from '../../sessions/routing/share-group-policy.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { StreamShards } from '../../storage/log/stream-shards.js';
import { type Changes, PrefixWatcher } from '../../storage/metadata/prefix-watcher.js';
import { readPrefix } from '../../storage/metadata/read-prefix.js';
import type { ShareDispatcher } from '../dispatch/share-dispatcher.js';
import type { GroupName } from '../jobs/share-groups.js';
import { fromDeadLetter, GROUP_DEAD_LETTERS, groupPrefix, hasDeliveryLimit, isCopy } from './group-dead-letter.js';

export interface DeadLetterResenderDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meta: MetaClient;
  readonly tenant: string;
  readonly streams: StreamShards;
  readonly ids: readonly string[];
  /** Lets the queues take over their dead letters, with any request to resend them. */
  readonly importToQueues: () => Promise<void>;
  readonly consumers: InProcessConsumers;
  readonly reader: Pick<CachedPageReader, 'erasures'>;
  readonly sharePolicies: ShareGroupPolicies;
  /** Returns the offset up to which a shard has been dispatched. */
  readonly endOf: (shard: number) => number;
  readonly shareDispatcher: Pick<ShareDispatcher, 'canResend' | 'resend' | 'find'>;
}

export interface DeadLetterCount {
  readonly deadLetters: number;
  /** False if counting ran out of time, so that there may be more. */
  readonly isComplete: boolean;
}

interface ResendRecord extends GroupName {
  readonly resent: StreamCheckpoint;
  /** The end of the stream when the resend was requested; absent once it is complete. */
  readonly until?: StoredAt | undefined;
  /** By shard id, the offset below which the group's queue has imported the dead letters. */
  readonly imported?: Readonly<Record<string, number>> | undefined;
}

const BATCH = { messages: 64, bytes: 4 * MiB, waitMs: 250 } as const;
const RETRY_MS = 1000;
/** Within the timeout of a query between nodes. */
const COUNT_MS_MAX = 700;

export class DeadLetterResender {
  readonly #deps: DeadLetterResenderDeps;
  readonly #prefix: string;
  readonly #log: RateLimitedLog;
  readonly #closed = new AbortController();
  /** The keys of the incomplete resends, and of those that have a loop. */
  readonly #requested = new Set<string>();
  readonly #running = new Set<string>();
  readonly #records = new Map<string, ResendRecord>();
  #watcher: Promise<PrefixWatcher | undefined> | undefined;

  constructor(deps: DeadLetterResenderDeps) {
    this.#deps = deps;
    this.#prefix = `mqtt/${deps.tenant}/resends/`;
    this.#log = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
    setMaxListeners(0, this.#closed.signal); // one for each resend
  }

  start(): void {
    this.#watch();
    this.#deps.sharePolicies.onChange(() => this.#watch());
  }

  close(): void {
    this.#closed.abort();
    void this.#watcher?.then((watcher) => watcher?.close());
  }

  isResending(name: GroupName): boolean {
    return this.#requested.has(this.#keyOf(name));
  }

  /** Returns the offset after the last dead letter of a shard that was resent or imported. */
  pendingFrom(name: GroupName, shard: number): number {
    return this.#pendingFrom(this.#records.get(this.#keyOf(name)), shard);
  }

  /** Like pendingFrom(), by `$share/GROUP/FILTER` and from the metadata. Errors: MetaError. */
  async checkpoints(): Promise<Map<string, (shard: number) => number>> {
    const { entries } = await readPrefix(this.#deps.meta, this.#prefix);
    const records = [...entries.values()].flatMap((value) => decodeRecord(value) ?? []);
    return new Map(records.map((record) => [shareName(record), (shard) => this.#pendingFrom(record, shard)]));
  }

  /** Returns the offset of a shard below which a resend is requested. Errors: MetaError. */
  async requestedUpTo(name: GroupName, shard: number): Promise<number> {
    const { until } = decodeRecord((await this.#deps.meta.get(this.#keyOf(name)))?.value) ?? {};
    return until?.shard === shard ? until.offset : 0;
  }

  /** Errors: MetaError. */
  async markImported(name: GroupName, { shard, offset }: StoredAt): Promise<void> {
    const id = at(this.#deps.ids, shard);
    const record = await this.#update(name, ({ imported }) => ({ imported: { ...imported, [id]: offset } }));
    this.#records.set(this.#keyOf(name), record);
  }

  /** Resolves when the request is durable. Errors: STREAM_NOT_KEPT, MetaError. */
  async request(name: GroupName): Promise<DeadLetterCount> {
    const { clock, streams, sharePolicies, endOf } = this.#deps;
    const shard = streams.covering(GROUP_DEAD_LETTERS)?.shard;
    if (shard === undefined || !hasDeliveryLimit(sharePolicies.all))
      throw new MqttError('STREAM_NOT_KEPT', 'dead letters are available only while all nodes have a delivery limit');
    const record = await this.#update(name, () => ({ until: { shard, offset: endOf(shard) } }));
    const count = { deadLetters: 0, isComplete: false };
    const late = new AbortController();
    const countAll = async () => {
      for await (const letter of this.#pending(record, late.signal))
        if (fromDeadLetter(name, letter)) count.deadLetters++;
      count.isComplete = true;
    };
    await waitAtMost(clock, COUNT_MS_MAX, Promise.allSettled([countAll()]));
    late.abort();
    return { ...count };
  }

  #pendingFrom(record: ResendRecord | undefined, shard: number): number {
    return Math.max(record?.resent.last?.shard === shard ? record.resent.next : 0, this.#importedTo(record, shard));
  }

  #importedTo(record: ResendRecord | undefined, shard: number): number {
    return record?.imported?.[this.#deps.ids[shard] ?? ''] ?? 0;
  }

  #watch(): void {
    const { meta, clock, logger, sharePolicies } = this.#deps;
    if (!hasDeliveryLimit(sharePolicies.all) && this.#deps.streams.covering(GROUP_DEAD_LETTERS) === undefined) return;
    const deps = { meta, clock, logger, onChange: (changes: Changes) => this.#onRecords(changes) };
    const options = { clock, delays: RETRY_MS, signal: this.#closed.signal };
    this.#watcher ??= retryUntilAborted(() => PrefixWatcher.open(this.#prefix, deps), options);
  }

  #onRecords(changes: Changes): void {
    for (const [suffix, value] of changes) {
      const key = this.#prefix + suffix;
      const record = decodeRecord(value);
      if (record !== undefined) this.#records.set(key, record);
      if (record?.until === undefined) this.#requested.delete(key);
      else {
        this.#requested.add(key);
        if (!this.#running.has(key)) void this.#run(key, record);
      }
    }
  }

  /** Runs on every broker, because any may become the coordinator. */
  async #run(key: string, name: GroupName): Promise<void> {
    const { clock, shareDispatcher } = this.#deps;
    const { signal } = this.#closed;
    this.#running.add(key);
    while (this.#requested.has(key) && !signal.aborted) {
      try {
        if (shareDispatcher.canResend(name) && (await this.#resendBatch(name)) === 'advanced') continue;
      } catch (error) {
        if (!signal.aborted) this.#log.log({ group: name.group }, `a resend is delayed: ${errorMessage(error)}`);
      }
      if (this.#requested.has(key)) await pause(clock, RETRY_MS, signal);
    }
    this.#running.delete(key);
  }

  async #resendBatch(name: GroupName): Promise<'advanced' | 'wait'> {
    const { meta, streams, endOf } = this.#deps;
    const isImported = this.#deps.sharePolicies.isQueue(name);
    if (isImported) await this.#deps.importToQueues();
    const record = decodeRecord((await meta.get(this.#keyOf(name)))?.value);
    if (record?.until === undefined) return 'wait';
    const { shard, offset: end } = record.until;
    const isFormer = streams.covering(GROUP_DEAD_LETTERS)?.shard !== shard;
    if (isFormer && isImported) await this.#update(name, () => ({ until: undefined }));
    if (isFormer || endOf(shard) < end) return 'wait';
    return await this.#resendFrom(record, shard);
  }

  /** A batch follows when the earlier ones are settled, or only wait for their retries. */
  async #resendFrom(record: ResendRecord, shard: number): Promise<'advanced' | 'wait'> {
    const { clock, shareDispatcher } = this.#deps;
    const { signal } = this.#closed;
    let committed = Promise.resolve(true);
    for (let from = record.resent; ; ) {
      const { batch, resent, isFull } = await this.#readBatch({ ...record, resent: from }, shard).catch(
        async (error: unknown) => {
          await committed; // or the next round would repeat the open batches
          throw error;
        },
      );
      committed = Promise.all([committed, ...batch.map((message) => shareDispatcher.resend(record, message))]).then(
        async (settled) => {
          if (signal.aborted || settled.includes(false)) return false;
          await this.#update(record, ({ until }) => ({
            resent,
            until: isFull || until?.offset !== record.until?.offset ? until : undefined,
          }));
          return true;
        },
      );
      do {
        if (!isFull || (await waitAtMost(clock, BATCH.waitMs, committed)) === 'done')
          return (await committed) ? 'advanced' : 'wait';
      } while (!shareDispatcher.find(record)?.queue.acceptsResends);
      from = resent;
    }
  }

  async #readBatch(
    record: ResendRecord,
    shard: number,
  ): Promise<{ batch: OutgoingMessage[]; resent: StreamCheckpoint; isFull: boolean }> {
    const { erasures } = this.#deps.reader;
    const batch: OutgoingMessage[] = [];
    let bytes = 0;
    let resent = record.resent;
    let isFull = false;
    for await (const letter of this.#pending(record, this.#closed.signal)) {
      isFull = batch.length === BATCH.messages || bytes >= BATCH.bytes;
      if (isFull) break;
      resent = { next: letter.position + 1, last: { shard, publishedAtMs: letter.publishedAtMs } };
      const original = fromDeadLetter(record, letter);
      if (original === undefined) continue;
      const message = new OutgoingMessage(original, 0, 'chunk');
      message.own();
      batch.push(message);
      bytes += message.heldBytes;
    }
    return erasures === this.#deps.reader.erasures ? { batch, resent, isFull } : await this.#readBatch(record, shard);
  }

  /** Yields the requested dead letters of the group, which include those of its other filters. */
  async *#pending(record: ResendRecord, signal: AbortSignal): AsyncGenerator<StreamMessage> {
    const filter = `${groupPrefix(record)}#`;
    const read = (_: string, from: Date | { readonly position: number }) =>
      this.#deps.consumers.consume(filter, { from, until: 'now', include: 'active', signal });
    const position = await resumeOffset(record.resent, { filter, read });
    if (position === undefined || record.until === undefined) return;
    const importedTo = this.#importedTo(record, record.until.shard);
    for await (const letter of read(filter, { position })) {
      if (letter.position >= record.until.offset) return;
      if (letter.position >= importedTo && !isCopy(letter)) yield letter;
    }
  }

  async #update(name: GroupName, change: (record: ResendRecord) => Partial<ResendRecord>): Promise<ResendRecord> {
    const { meta } = this.#deps;
    const key = this.#keyOf(name);
    const found = await meta.get(key);
    const before = decodeRecord(found?.value) ?? { group: name.group, filter: name.filter, resent: { next: 0 } };
    const record = { ...before, ...change(before) };
    const value = Buffer.from(JSON.stringify(record));
    const { succeeded } = await meta.transact({ when: [unchanged(key, found)], then: [{ put: { key, value } }] });
    return succeeded ? record : await this.#update(name, change);
  }

  #keyOf({ group, filter }: GroupName): string {
    return this.#prefix + filterInKey(`${group}/${filter}`);
  }
}

/** An unreadable record counts as missing, so that the next resend starts at the oldest dead letter. */
function decodeRecord(value: Buffer | undefined): ResendRecord | undefined {
  try {
    const record: ResendRecord | undefined = value && JSON.parse(value.toString());
    return Number.isSafeInteger(record?.resent.next) ? record : undefined;
  } catch {
    return undefined;
  }
}
