// Writes a planned import to empty stores, while no broker is running. The caller must prevent a start from a partial
// import.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { AppendRecord, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { clientKind } from '../../access/client-kinds.js';
import { MqttError } from '../../protocol/errors.js';
import { NO_POSITION } from '../../sessions/delivery/qos2-log-position-codec.js';
import type { QoS2SnapshotEntry } from '../../sessions/delivery/qos2-snapshot-entry.js';
import type { ImportedQueue } from '../../sessions/state/imported-queue.js';
import { encodeSnapshotStart, encodeState } from '../../sessions/state/session-log-entry.js';
import { NO_REVISION, type SessionChanges, SessionStore } from '../../sessions/state/session-store.js';
import { FROM_NOW_ON } from '../../sessions/state/subscription-record.js';
import { openMessageShards } from '../../storage/log/message-shards.js';
import { encodeStoredMessage } from '../../storage/log/stored-message.js';
import { topicShard } from '../../storage/log/topic-partitioner.js';
import { type ImportPlan, RANGES_MAX, rangesOf } from './import-plan.js';
import type { QueuedRecord } from './queue-layout.js';
import { type SelectedSession, selectSessions } from './select-sessions.js';

export interface ImportStores {
  readonly storage: ShardStorage;
  /** The metadata store for sessions. */
  readonly sessions: MetaClient;
  readonly clock: Clock;
  readonly onProgress?: ((text: string) => void) | undefined;
}

/** Appends are small, because a session that reads one message makes storage read and verify its whole batch. */
const BATCH = { bytes: 8 * KiB, inflightBytes: 4 * MiB, sessions: 512 } as const;

/** Errors: INVALID_OPTION if the storage is not empty, StorageError, MetaError, and those of the source. */
export async function writeImport(plan: ImportPlan, stores: ImportStores): Promise<void> {
  const { engine, messages, end } = plan;
  const { storage, onProgress } = stores;
  const prefix = `mqtt/${engine.tenant}/`;
  if ((await storage.listShards(prefix)).length > 0)
    throw new MqttError('INVALID_OPTION', 'the storage already has messages: import into an empty one');
  // The broker opens the shards of streams, storage rules and publishers when it starts. They get no imported messages.
  const options = { ...engine, streams: [], storageRules: [], publisherShards: 1 };
  const { ids, ends } = await openMessageShards(options, { storage, otherStorages: [] });
  assert(at(ends, 0) === 0, 'the planned offsets start at 0');
  const queued = new BatchAppender(storage, at(ids, 0), (count) => onProgress?.(`messages, ${count} of ${end}`));
  for (const { message, qos, retain } of queuedRecords(plan))
    await queued.add({ payload: encodeStoredMessage({ ...messages.read(message), qos, retain }) });
  await queued.flush();
  assert(queued.count === end, 'the source has not changed since it was planned');

  const onRetained = (count: number) => onProgress?.(`retained messages, ${count} of ${plan.retained.length}`);
  const retainedId = await storage.createShard(`${prefix}retained`, { cleanup: 'compact' });
  const retained = new BatchAppender(storage, retainedId, onRetained);
  for (const number of plan.retained) {
    const message = messages.read(number);
    await retained.add({ key: message.topicName, payload: encodeStoredMessage({ ...message, retain: true }) });
  }
  await retained.flush();

  const log = new BatchAppender(storage, await storage.createShard(`${prefix}session-log`, { cleanup: 'keep' }));
  await writeSessions(plan, { ...stores, log, ids, ends: [end, ...ends.slice(1)] });
}

function* queuedRecords(plan: ImportPlan): Generator<QueuedRecord> {
  yield* plan.layout.records();
  if (plan.separate.size === 0) return;
  for (const { clientId, entries } of selectSessions(plan)) if (plan.separate.has(clientId)) yield* entries;
}

interface SessionTargets extends ImportStores {
  readonly log: BatchAppender;
  readonly ids: readonly ShardId[];
  /** The offset after the queued messages, by message shard. */
  readonly ends: readonly number[];
}

async function writeSessions(plan: ImportPlan, targets: SessionTargets): Promise<void> {
  const { engine, messages, report } = plan;
  const { storage, sessions, clock, log, ids, ends, onProgress } = targets;
  const epoch = Math.floor(plan.nowMs);
  const store = new SessionStore(sessions, engine.tenant, { clock, logger: nullLogger });
  let pending: (readonly [string, SessionChanges])[] = [];
  let written = 0;
  const flush = async () => {
    await Promise.all(pending.map(([clientId, changes]) => store.write(clientId, changes, NO_REVISION)));
    written += pending.length;
    pending = [];
    onProgress?.(`sessions, ${written} of ${report.sessions}`);
  };
  const inbound: { readonly number: number; readonly packetId: number; readonly clientId: string }[] = [];
  await log.add({ payload: encodeSnapshotStart({ kind: 'snapshot', ends, delayedEnd: 0 }) });
  for (const session of selectSessions(plan)) {
    const { clientId } = session;
    const { imported, handshakes } = locate(session, plan);
    if (handshakes.length > 0)
      await log.add({ payload: encodeState({ kind: 'state', clientId, epoch, kept: handshakes }) });
    for (const [packetId, number] of session.inbound)
      if (number !== undefined) inbound.push({ number, packetId, clientId });
    pending.push([clientId, recordsOf(session, { imported, ends, epoch })]);
    if (pending.length >= BATCH.sessions) await flush();
  }
  await flush();
  await log.flush();

  // This broker publishes a QoS 2 message on PUBLISH, not on PUBREL. So unreleased messages are published now, after
  // the snapshot, where recovery finds their packet ids.
  const shards = ids.map((id) => new BatchAppender(storage, id));
  for (const { number, packetId, clientId } of inbound.sort((one, other) => one.number - other.number)) {
    const message = { ...messages.read(number), publisherId: clientId };
    const origin = clientKind(clientId).keepsInflight ? { packetId, sessionEpoch: epoch } : undefined;
    await at(shards, topicShard(message.topicName, ids.length)).add({ payload: encodeStoredMessage(message, origin) });
  }
  for (const shard of shards) await shard.flush();
}

/** Returns the offsets of a session's queue, and its QoS 2 state for the session log. */
function locate({ clientId, entries, released, inbound }: SelectedSession, { layout, separate, end }: ImportPlan) {
  const start = separate.get(clientId);
  const offsets = start === undefined ? layout.offsetsOf(entries) : entries.map((_, i) => start + i);
  const handshakes = released.map((packetId): QoS2SnapshotEntry => ({ kind: 'released', packetId, at: NO_POSITION }));
  const inflight: (readonly [number, number])[] = [];
  for (const [i, { packetId, qos }] of entries.entries()) {
    if (packetId === undefined) continue;
    if (qos === 2) handshakes.push({ kind: 'sent', packetId, at: { shard: 0, offset: at(offsets, i) } });
    else if (inflight.length < RANGES_MAX) inflight.push([at(offsets, i), packetId]); // the others get new ids
  }
  for (const [packetId, message] of inbound)
    if (message === undefined && clientKind(clientId).keepsInflight)
      handshakes.push({ kind: 'inbound', packetId, at: NO_POSITION });
  let ranges = rangesOf(entries, offsets);
  // A separate queue has consecutive offsets, but a new range starts whenever the subscription identifiers change. If
  // that gives too many ranges, store one range without identifiers. The identifiers are then looked up at delivery.
  if (start !== undefined && ranges.length > RANGES_MAX) ranges = [[start, start + entries.length]];
  const imported: ImportedQueue | undefined = ranges.length === 0 ? undefined : { end, ranges, inflight };
  return { imported, handshakes };
}

/**
 * Builds the records of an imported session. The session has no user name, so the first client that connects with its
 * id resumes it, as on the source broker.
 */
function recordsOf(
  { expirySeconds, subscriptions }: SelectedSession,
  position: { readonly imported: ImportedQueue | undefined; readonly ends: readonly number[]; readonly epoch: number },
): SessionChanges {
  const { imported, ends, epoch } = position;
  const beginnings = [imported?.ranges[0]?.[0] ?? at(ends, 0), ...ends.slice(1)];
  const times = { born: epoch, epoch, expirySeconds, offlineSinceMs: epoch };
  const unused = { since: FROM_NOW_ON, earlier: undefined, isRetainedOwed: false };
  return {
    born: epoch,
    record: { ...times, beginnings, imported, username: undefined, will: undefined },
    subscriptions: new Map(subscriptions.map((one, number) => [number, { ...one, ...unused, number }])),
  };
}

class BatchAppender {
  count = 0;
  readonly #storage: ShardStorage;
  readonly #id: ShardId;
  readonly #onAppended: ((count: number) => void) | undefined;
  #records: AppendRecord[] = [];
  #bytes = 0;
  /** Batches that are appended together, so that they share one sync. */
  #batches: AppendRecord[][] = [];
  #batchedBytes = 0;
  #start: number | undefined;

  constructor(storage: ShardStorage, id: ShardId, onAppended?: (count: number) => void) {
    this.#storage = storage;
    this.#id = id;
    this.#onAppended = onAppended;
  }

  async add(record: AppendRecord): Promise<void> {
    this.#records.push(record);
    this.#bytes += record.payload.length + (record.key?.length ?? 0);
    if (this.#bytes >= BATCH.bytes) this.#closeBatch();
    if (this.#batchedBytes >= BATCH.inflightBytes) await this.flush();
  }

  async flush(): Promise<void> {
    this.#closeBatch();
    const batches = this.#batches;
    this.#batches = [];
    this.#batchedBytes = 0;
    const results = await Promise.all(batches.map((records) => this.#storage.append(this.#id, records)));
    for (const [i, { firstOffset }] of results.entries()) {
      this.#start ??= firstOffset;
      assert(firstOffset === this.#start + this.count, 'appends are stored in call order');
      this.count += at(batches, i).length;
    }
    this.#onAppended?.(this.count);
  }

  #closeBatch(): void {
    if (this.#records.length > 0) this.#batches.push(this.#records);
    this.#batchedBytes += this.#bytes;
    this.#records = [];
    this.#bytes = 0;
  }
}
