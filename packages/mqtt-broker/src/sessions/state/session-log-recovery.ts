// Recovers QoS 2 handshakes at startup from the latest snapshot and the steps and messages stored after it.

import { assert } from '@robustmq/stdx/assert';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { type Offset, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import { offsetOfPublished } from '../../storage/log/delayed-publish-marker.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { scanProgress } from '../../storage/log/offset-gaps.js';
import { OffsetSets } from '../../storage/log/offset-sets.js';
import { StoredMessage } from '../../storage/log/stored-message.js';
import type { DataLossReporter } from '../../storage/losses/data-loss-reporter.js';
import { readRecords } from '../../storage/losses/read-skipping-lost-records.js';
import { DELAYED_SHARD } from '../delivery/delivery-interfaces.js';
import type { RestoredDelivery } from '../delivery/durable-inflight.js';
import { fromLoggedPosition, NO_POSITION } from '../delivery/qos2-log-position-codec.js';
import type { QoS2SnapshotEntry } from '../delivery/qos2-snapshot-entry.js';
import type { ReplayedMessage } from '../delivery/replayed-offsets.js';
import { truncateSaved } from '../delivery/saved-inflight.js';
import { contentOf } from './incoming-packets.js';
import { isBeyond } from './load-sessions.js';
import {
  decodeSessionLogEntry,
  type GroupTransfers,
  type SavedSession,
  type SessionLogEntry,
  type SessionState,
  type SessionStep,
} from './session-log-entry.js';
import type { SessionRecord } from './session-record.js';

export interface RecoveredSession {
  readonly outbound: Map<number, RestoredDelivery>;
  /** QoS 2 messages that the client has received. */
  readonly done: StoredAt[];
  /** QoS 2 messages that a replay has sent (sessions/delivery/replayed-offsets.ts). */
  replayed: ReplayedMessage[];
  /** Inbound messages that are waiting for PUBREL, by packet id. */
  readonly inbound: Map<number, StoredAt>;
  /** Checksums of the `inbound` messages by packet id (incoming-packets.ts). Older releases wrote none. */
  readonly contents: Map<number, number>;
  /** Set if it is the last entry of the session. Use savedFor(), because the record may have outdated it. */
  saved?: SavedSession | undefined;
}

export interface RecoveryDeps {
  readonly storage: ShardStorage;
  readonly logger: Logger;
  readonly messageShards: readonly ShardId[];
  /** The log end offsets of the message shards. */
  readonly ends: readonly number[];
  /** The shard of delayed messages, which also carry their packet ids. */
  readonly delayedShard: ShardId;
  /** Returns the first epoch of a client's session, or undefined if the client has no session. */
  readonly firstEpochOf: (clientId: string) => number | undefined;
  readonly losses: Pick<DataLossReporter, 'messagesLost'>;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

export interface RecoveredLog {
  readonly sessions: ReadonlyMap<string, RecoveredSession>;
  /** Those of all sessions, even of ended ones. */
  readonly transfers: readonly GroupTransfers[];
  readonly snapshotAt: number;
  /** The sum of the message shards' log end offsets at the snapshot. */
  readonly messageEnds: number;
  /** The size of the messages after the snapshot. */
  readonly scannedBytes: number;
  /** The highest session epoch that was read, including those of ended sessions. */
  readonly highestEpoch: number;
  /**
   * Whether a snapshot must be taken before any message is written, as when the log refers to lost messages
   * (load-sessions.ts).
   */
  readonly needsSnapshot: boolean;
}

const PAGE = { maxRecords: 4096, maxBytes: 4 * 1024 * 1024 } as const;

/** Errors: StorageError. */
export async function recoverSessionLog(id: ShardId, deps: RecoveryDeps): Promise<RecoveredLog> {
  assert(deps.messageShards.length === deps.ends.length, 'each message shard must have an end offset');
  const recovery = new Recovery(deps);
  await recovery.readLog(id);
  recovery.dropLost();
  for (const [shard, message] of deps.messageShards.entries()) await recovery.readMessages(shard, message);
  await recovery.readMessages(DELAYED_SHARD, deps.delayedShard);
  return recovery.finish();
}

/** Reads only the transfers of share groups, which need no scan of the messages. Errors: StorageError. */
export async function readTransfers(id: ShardId, deps: RecoveryDeps): Promise<readonly GroupTransfers[]> {
  const recovery = new Recovery(deps);
  await recovery.readLog(id);
  recovery.dropLost();
  return recovery.finish().transfers;
}

class Recovery {
  readonly #deps: RecoveryDeps;
  #sessions = new Map<string, RecoveredSession>();
  /** Positions of released messages, which the message scan must not restore as inbound. */
  #released = new OffsetSets();
  /** By group. */
  #transfers = new Map<string, StoredAt[]>();
  #ends: readonly number[] = [];
  #delayedEnd = 0;
  #snapshotAt = 0;
  #scannedBytes = 0;
  #highestEpoch = 0;
  #needsSnapshot = false;

  constructor(deps: RecoveryDeps) {
    this.#deps = deps;
  }

  async readLog(id: ShardId): Promise<void> {
    const { logStart, end } = await this.#deps.storage.describeShard(id);
    this.#snapshotAt = logStart;
    const progress = scanProgress(logStart, end);
    for (let from = logStart; from < end; ) {
      const { records, next } = await readRecords(this.#deps, id, { from, ...PAGE });
      for (const { offset, payload } of records) {
        const entry = this.#decode(id, { offset, payload });
        if (entry?.kind === 'snapshot') this.#snapshotAt = offset;
        if (entry !== undefined) this.#apply(entry);
      }
      from = next;
      this.#deps.onProgress?.(`reading the session log, ${progress(records.length, from)} entries so far`);
    }
  }

  async readMessages(shard: number, id: ShardId): Promise<void> {
    const { logStart, end } = await this.#deps.storage.describeShard(id);
    const known = shard === DELAYED_SHARD ? this.#delayedEnd : (this.#ends[shard] ?? 0);
    const start = Math.min(Math.max(known, logStart), end) as Offset; // between two offsets
    const progress = scanProgress(start, end);
    let until = end;
    for (let from = start; from < until; ) {
      const { records, next } = await this.#readUnexpired(id, from);
      for (const { offset, payload } of records) this.#applyMessage({ shard, offset }, payload);
      from = next;
      this.#deps.onProgress?.(`scanning ${id} for QoS 2 state, ${progress(records.length, from)} messages so far`);
      // If a delayed message is published during the scan, its marker is appended after the original log end. So scan
      // that part too.
      if (shard === DELAYED_SHARD && from >= until) until = (await this.#deps.storage.describeShard(id)).end;
    }
  }

  /** Retention continues during the scan, and may overtake it. */
  async #readUnexpired(id: ShardId, from: Offset): ReturnType<typeof readRecords> {
    try {
      return await readRecords(this.#deps, id, { from, ...PAGE });
    } catch (error) {
      if (!(error instanceof StorageError) || error.code !== 'OFFSET_OUT_OF_RANGE') throw error;
      const { logStart } = await this.#deps.storage.describeShard(id);
      if (logStart <= from) throw error;
      return { records: [], next: logStart };
    }
  }

  finish(): RecoveredLog {
    const messageEnds = this.#ends.reduce((total, end) => total + end, 0);
    return {
      sessions: this.#sessions,
      transfers: [...this.#transfers].flatMap(([group, positions]) =>
        positions.length > 0 ? ({ kind: 'transfers', group, positions } as const) : [],
      ),
      snapshotAt: this.#snapshotAt,
      messageEnds,
      scannedBytes: this.#scannedBytes,
      highestEpoch: this.#highestEpoch,
      needsSnapshot: this.#needsSnapshot,
    };
  }

  /**
   * Drops positions beyond the ends of the message shards (load-sessions.ts). The message scan runs afterwards and
   * yields only valid positions.
   */
  dropLost(): void {
    if (this.#ends.some((offset, shard) => isBeyond({ shard, offset }, this.#deps.ends))) this.#needsSnapshot = true;
    for (const session of this.#sessions.values()) {
      const { outbound, done, inbound, saved } = session;
      session.saved = saved && { ...saved, inflight: truncateSaved(saved.inflight, this.#deps.ends) };
      if (session.saved?.inflight !== saved?.inflight) this.#needsSnapshot = true;
      // The client may still hold the packet id, so it stays reserved.
      for (const [packetId, delivery] of outbound)
        if (this.#isLost(fromLoggedPosition(delivery.at).at)) outbound.set(packetId, { ...delivery, at: NO_POSITION });
      for (const [packetId, at] of inbound)
        if (this.#isRemoved(at))
          inbound.set(packetId, NO_POSITION); // delivered to all, but not yet released
        else if (this.#isLost(at)) inbound.delete(packetId); // a retransmission counts as new
      let kept = 0;
      for (const at of done) if (!this.#isLost(at)) done[kept++] = at;
      done.length = kept;
      session.replayed = session.replayed.filter(({ at }) => !this.#isLost(at));
    }
    for (const [group, positions] of this.#transfers)
      this.#transfers.set(
        group,
        positions.filter((at) => !this.#isLost(at)),
      );
    for (const at of [...this.#released.values()]) if (this.#isLost(at)) this.#released.delete(at);
  }

  #isLost(at: StoredAt | undefined): boolean {
    if (at === undefined) return false;
    if (this.#isRemoved(at)) return true;
    if (at.offset < (this.#deps.ends[at.shard] ?? Number.POSITIVE_INFINITY)) return false;
    this.#needsSnapshot = true;
    return true;
  }

  /** Returns whether the message was deleted with its shard (remove-legacy-shards.ts). */
  #isRemoved({ shard }: StoredAt): boolean {
    if (shard < this.#deps.messageShards.length || shard >= NO_POSITION.shard) return false;
    this.#needsSnapshot = true; // a new stream may reuse the shard number
    return true;
  }

  #decode(id: ShardId, { offset, payload }: { readonly offset: Offset; readonly payload: Buffer }) {
    try {
      return decodeSessionLogEntry(payload);
    } catch (error) {
      this.#deps.logger.error(
        { shard: id, offset, error: errorMessage(error) },
        'a session log entry cannot be read; skipped',
      );
      return undefined;
    }
  }

  #apply(entry: SessionLogEntry): void {
    if (entry.kind === 'sent' && entry.group !== undefined)
      this.#addTransfer(entry.group, fromLoggedPosition(entry.at).at ?? entry.at);
    if (entry.kind === 'transfers') for (const at of entry.positions) this.#addTransfer(entry.group, at);
    else if (entry.kind === 'snapshot') {
      this.#sessions = new Map(); // a snapshot supersedes earlier entries
      this.#released = new OffsetSets();
      this.#transfers = new Map();
      this.#ends = entry.ends;
      this.#delayedEnd = entry.delayedEnd;
    } else if (this.#isCurrent(entry.clientId, entry.epoch)) {
      const session = this.#session(entry.clientId);
      session.saved = entry.kind === 'saved' ? entry : undefined; // a rewind begins with an entry
      if (entry.kind === 'state') applyState(session, entry);
      else if (entry.kind !== 'saved') this.#applyStep(session, entry);
    }
  }

  #addTransfer(group: string, at: StoredAt): void {
    const positions = this.#transfers.get(group) ?? [];
    this.#transfers.set(group, positions);
    positions.push(at);
  }

  #applyStep(session: RecoveredSession, { kind, packetId, at, subscription }: SessionStep): void {
    const { outbound, done, replayed, inbound } = session;
    switch (kind) {
      case 'replaysChanged':
        session.replayed = replayed.filter(
          (one) => subscription !== undefined && one.subscription !== undefined && one.subscription !== subscription,
        );
        break;
      case 'sent':
      case 'replayed':
        if (kind === 'replayed') replayed.push({ at: fromLoggedPosition(at).at ?? at, subscription });
        outbound.delete(packetId); // move to the end: an older message may have had this id
        outbound.set(packetId, { packetId, at, stage: 'sent', subscription });
        break;
      case 'received': {
        const sent = outbound.get(packetId);
        outbound.delete(packetId); // move to the end: PUBRELs are resent in PUBREC order
        outbound.set(packetId, { packetId, at, stage: 'released', subscription: sent?.subscription });
        if (fromLoggedPosition(at).kind === 'subscription') done.push(at);
        break;
      }
      case 'completed':
        if (sameAt(outbound.get(packetId)?.at, at)) outbound.delete(packetId);
        if (fromLoggedPosition(at).kind === 'subscription') done.push(at);
        break;
      case 'released':
        if (sameAt(inbound.get(packetId), at)) inbound.delete(packetId);
        this.#released.add(at);
        break;
    }
  }

  #applyMessage(found: StoredAt, payload: Buffer): void {
    if (found.shard !== DELAYED_SHARD) this.#scannedBytes += payload.length;
    let message: StoredMessage;
    try {
      message = new StoredMessage(payload);
    } catch {
      return; // reported when a session reads it
    }
    const { origin } = message;
    if (origin === undefined) return;
    const publishedFrom = found.shard === DELAYED_SHARD ? offsetOfPublished(message) : undefined;
    if (publishedFrom !== undefined && publishedFrom < this.#delayedEnd) return; // covered by the snapshot
    const publishedAtMs = message.retain ? message.publishedAtMs : undefined;
    const at =
      publishedFrom === undefined ? { ...found, publishedAtMs } : { shard: DELAYED_SHARD, offset: publishedFrom };
    if (this.#released.has(at)) return;
    const clientId = message.publisherId;
    if (!this.#isCurrent(clientId, origin.sessionEpoch)) return;
    const { inbound, contents } = this.#session(clientId);
    inbound.set(origin.packetId, at);
    if (found.shard === DELAYED_SHARD || publishedFrom !== undefined) contents.delete(origin.packetId);
    else contents.set(origin.packetId, contentOf(message)); // as the client sent it
  }

  /** Returns whether an entry belongs to the client's current session. A lower epoch belongs to an ended session. */
  #isCurrent(clientId: string, epoch: number): boolean {
    this.#highestEpoch = Math.max(this.#highestEpoch, epoch);
    return epoch >= (this.#deps.firstEpochOf(clientId) ?? Number.POSITIVE_INFINITY);
  }

  #session(clientId: string): RecoveredSession {
    const known = this.#sessions.get(clientId);
    if (known !== undefined) return known;
    const session = emptyState();
    this.#sessions.set(clientId, session);
    return session;
  }
}

/**
 * Returns what a graceful shutdown has saved, unless the client has connected since. That raises the record's epoch,
 * and in release 0.8 also removes its packet id.
 */
export function savedFor(record: SessionRecord, recovered: RecoveredSession | undefined): SavedSession | undefined {
  const saved = recovered?.saved;
  return saved && record.epoch <= saved.epoch && record.nextPacketId !== undefined ? saved : undefined;
}

/** Converts the in-flight messages of a session handed over by a peer. */
export function recoveredFrom(kept: readonly QoS2SnapshotEntry[]): RecoveredSession {
  const session = emptyState();
  applyState(session, { kept });
  return session;
}

function emptyState(): RecoveredSession {
  return { outbound: new Map(), done: [], replayed: [], inbound: new Map(), contents: new Map() };
}

function applyState(session: RecoveredSession, { kept }: Pick<SessionState, 'kept'>): void {
  for (const { kind, packetId, at, content, subscription } of kept) {
    if (kind === 'inbound') {
      session.inbound.set(packetId, at);
      if (content === undefined) session.contents.delete(packetId);
      else session.contents.set(packetId, content);
    } else if (kind === 'done') {
      const decoded = fromLoggedPosition(at);
      if (decoded.kind === 'restoredAssignment') session.replayed.push({ at: decoded.at, subscription });
      else session.done.push(decoded.at ?? at);
    } else session.outbound.set(packetId, { packetId, at, stage: kind, subscription });
  }
}

function sameAt(one: StoredAt | undefined, other: StoredAt): boolean {
  return one?.shard === other.shard && one.offset === other.offset;
}
