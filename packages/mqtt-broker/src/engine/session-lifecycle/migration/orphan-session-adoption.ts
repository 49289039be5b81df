// Adopts the sessions of a stopped broker. Each remaining broker adopts a share of them.
//
//   - The client id and the broker list determine which broker adopts a session. A broker adopts a peer's share only
//     if that share stops shrinking. This is safe, because only the session record decides ownership.
//   - A broker whose memory is exhausted adopts only expired sessions, which end at once, and those without which it
//     cannot start. The messages of the remaining sessions stay in the log.
//   - If a client reconnects first, the broker it connects to adopts its session immediately. Clients that were
//     connected get a grace period in which to reconnect. If another broker adopted such a session first, the session
//     would have to migrate again.
//   - The stopped broker's session log is deleted when no record names that broker. To detect this, the records are
//     scanned at the start, and again after peers have adopted sessions. The metadata omits those of running brokers.

import { setMaxListeners } from 'node:events';
import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { ageOf, type Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn, pause } from '@robustmq/stdx/pause';
import { chosenFor } from '@robustmq/stdx/rendezvous-hash';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { ClusterFacade } from '../../../cluster/cluster-facade.js';
import type { LowWatermarks } from '../../../cluster/low-watermarks.js';
import type { LimitViolationReporter } from '../../../limits/limit-violation-reporter.js';
import { capOffsets, refersToLostMessages } from '../../../sessions/state/load-sessions.js';
import { OPERATIONS_MAX } from '../../../sessions/state/meta-write-batcher.js';
import type { Session } from '../../../sessions/state/session.js';
import { remainingMs, type SessionExpiryDeps } from '../../../sessions/state/session-expiry.js';
import { type SessionHolder, STANDALONE_EPOCH } from '../../../sessions/state/session-record.js';
import { isFenced } from '../../../sessions/state/session-record-writer.js';
import type { OwnedSession, SessionStore, StoredSession } from '../../../sessions/state/session-store.js';
import type { TransferRecovery } from '../../../share-groups/coordinator/transfer-recovery.js';
import type { IndexCheckpoints } from '../index-checkpoints.js';
import type { SessionLogManager } from '../session-log-manager.js';
import type { SessionRegistry } from '../session-registry.js';
import type { LogEndCatchUp } from './log-end-catch-up.js';
import { OrphanSessionReader, type OrphanSessionReaderDeps } from './orphan-session-reader.js';
import type { SessionReceiver, StoppedBrokerState } from './session-receiver.js';

export interface OrphanSessionAdoptionDeps extends SessionExpiryDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly cluster: ClusterFacade;
  readonly limitReporter: Pick<LimitViolationReporter, 'lacksMemory'>;
  readonly registry: Pick<SessionRegistry, 'withLock' | 'get'>;
  readonly receiver: SessionReceiver;
  readonly catchUp: LogEndCatchUp;
  readonly checkpoints: Pick<IndexCheckpoints, 'load'>;
  readonly store: Pick<
    SessionStore,
    'groupByOwner' | 'read' | 'readWithSubscriptions' | 'readMany' | 'write' | 'writeWaitedMs'
  >;
  readonly cursors: OrphanSessionReaderDeps['cursors'];
  readonly consumerOf: OrphanSessionReaderDeps['consumerOf'];
  readonly sessionLogs: Pick<SessionLogManager, 'recover' | 'remove' | 'endsNow'>;
  readonly transfers: Pick<TransferRecovery, 'inherit'>;
  readonly lowWatermarks: Pick<LowWatermarks, 'of' | 'forget'>;
  /** Called after sessions were adopted, because they may have queued messages. */
  readonly onAdopted: () => void;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

/** Sessions adopted concurrently. They fill several transactions, because the first of a batch may be almost empty. */
const BATCH_SIZE = 4 * OPERATIONS_MAX;
/** While writes are queued for this long, a small batch leaves the metadata service to the connecting clients. */
const BUSY = { waitedMs: 1000, batchSize: 64 };
/** A client reconnects about a second after losing its connection. A large fleet takes longer. */
const GRACE_MS = 2000;
const GRACE_MS_MAX = 15_000;
const POLL_MS = 250;
/** The interval between the scans of a broker whose memory is exhausted. */
const LOW_MEMORY_SCAN_MS = 60_000;
/**
 * The retry delay is short at first, because clients are waiting, and brokers that start together finish their shares
 * quickly.
 */
const RETRY_MS = { first: 50, longest: 500 };
/** How long the peers may show no progress. It grows with their shares, because the sample is then coarser. */
const STALL = { msMin: 1300, msPerSession: 0.5 };
/** The peers' progress is sampled at this many sessions across their shares, and as many at the end. */
const SAMPLE_SIZE = 16;

/** The sessions of stopped brokers, by broker epoch and client id. */
type OwnedSessions = Map<number, Map<string, OwnedSession>>;

/** A snapshot of the state that a stopped broker left. */
interface OrphanedState extends StoppedBrokerState {
  /** The stopped broker's sessions, by client id. */
  readonly held: ReadonlyMap<string, OwnedSession>;
  readonly reader: OrphanSessionReader;
  /** The log end offsets of the message shards after the broker stopped. A higher offset refers to a lost message. */
  readonly ends: readonly number[];
  /** When this broker last adopted a session of the stopped broker. */
  takenMs: number;
}

export class OrphanSessionAdoption {
  readonly #deps: OrphanSessionAdoptionDeps;
  readonly #orphaned = new Map<number, Promise<OrphanedState>>();
  /** The sessions of each stopped broker, by broker epoch. Set as soon as they have been read. */
  readonly #clients = new Map<number, ReadonlyMap<string, OwnedSession>>();
  readonly #running = new Map<number, Promise<void>>();
  readonly #ended = new AbortController();
  /** The number of sessions that this broker has adopted, by the epoch of a stopped broker. */
  readonly #takenOf = new Map<number, number>();
  readonly #scans = new SerialQueue();
  /** The scan of the session records that has not started yet. All stopped brokers share it. */
  #nextScan: { readonly owned: OwnedSessions; readonly done: Promise<void> } | undefined;
  /** The value of `taken` at the start of the last scan. */
  #takenAtScan = -1;
  #sharesInProgress = 0;
  #isStarted = false;
  taken = 0;

  constructor(deps: OrphanSessionAdoptionDeps) {
    this.#deps = deps;
    setMaxListeners(0, this.#ended.signal); // one for each stopped broker
  }

  /** An estimate of the sessions that no broker has adopted yet. It assumes that the peers keep pace. */
  get pending(): number {
    const { ended, listed } = this.#deps.cluster;
    const leftOf = (epoch: number) =>
      (this.#clients.get(epoch)?.size ?? 0) - (this.#takenOf.get(epoch) ?? 0) * listed.length;
    return ended.reduce((sum, { epoch }) => sum + Math.max(0, leftOf(epoch)), 0);
  }

  /** Starts adopting. Resolves when the sessions that name no known broker are adopted. Never rejects. */
  start(): Promise<void> {
    this.#isStarted = true;
    this.check();
    return this.#runOnce(STANDALONE_EPOCH);
  }

  /** Starts adopting the sessions of all stopped brokers. */
  check(): void {
    if (this.#isStarted) for (const { epoch } of this.#deps.cluster.ended) void this.#runOnce(epoch);
  }

  /** Resolves when no session record names the stopped broker and its state is deleted. Never rejects. */
  #runOnce(epoch: number): Promise<void> {
    if (epoch === this.#deps.cluster.epoch) return Promise.resolve(); // this broker continues that instance
    const running = this.#running.get(epoch) ?? this.#run(epoch).finally(() => this.#running.delete(epoch));
    this.#running.set(epoch, running);
    return running;
  }

  /**
   * Adopts one session from a stopped broker. Returns undefined if a peer adopted it first.
   * Requires the client lock. Errors: MetaError, StorageError.
   */
  async adopt(clientId: string, epoch: number): Promise<Session | undefined> {
    const session = await this.#takeBatched(clientId, epoch);
    if (session !== undefined) return session;
    const stored = await this.#deps.store.readWithSubscriptions(clientId);
    return stored && (await this.#take(stored, epoch));
  }

  /**
   * Like `adopt()`, but returns undefined unless the session is known to belong to a stopped broker, and can be read
   * in a batch. `holder` is the epoch of the session's last owner, if known.
   */
  async adoptKnown(clientId: string, holder?: number): Promise<Session | undefined> {
    for (const { epoch } of this.#deps.cluster.ended) {
      if (epoch !== holder && this.#clients.get(epoch)?.has(clientId) !== true) continue;
      const session = await this.#takeBatched(clientId, epoch);
      if (session !== undefined) return session;
    }
    return undefined;
  }

  /**
   * Adopts a session ahead of its turn, regardless of memory. Returns undefined if no stopped broker owns it. Takes the
   * client lock. Errors: MetaError, StorageError.
   */
  async adoptNow(clientId: string): Promise<Session | undefined> {
    const { cluster, registry, store } = this.#deps;
    if (cluster.ended.length === 0 || this.hasNothingOf(clientId)) return undefined;
    const owner = (await store.read(clientId))?.record.holder?.broker;
    const stopped = () => cluster.ended.find(({ epoch }) => epoch === owner);
    if (owner === undefined || !stopped()) return registry.get(clientId);
    return await registry.withLock(
      clientId,
      async () => registry.get(clientId) ?? (stopped() && this.adopt(clientId, owner)),
    );
  }

  async #takeBatched(clientId: string, epoch: number): Promise<Session | undefined> {
    const { reader } = await this.#orphanedBy(epoch);
    const found = await reader.read(clientId);
    return found && (await this.#take(found.stored, epoch, found.cursors));
  }

  /** `cursors` is undefined if the cursors have not been read yet. */
  async #take(stored: StoredSession, epoch: number, cursors?: readonly number[]): Promise<Session | undefined> {
    assert(epoch !== this.#deps.cluster.epoch, 'a broker must not adopt its own sessions');
    if (!this.#isOrphanOf(stored.record.holder, epoch)) return undefined;
    const orphaned = await this.#orphanedBy(epoch);
    const session = refersToLostMessages(stored, orphaned.ends)
      ? await this.#takeLowered(stored, orphaned)
      : await this.#deps.receiver.adopt(stored, orphaned, cursors);
    if (session === undefined) return undefined;
    orphaned.takenMs = this.#deps.clock.now();
    this.taken++;
    this.#takenOf.set(epoch, (this.#takenOf.get(epoch) ?? 0) + 1);
    this.#deps.onProgress?.(`taking over the sessions of stopped brokers, ${this.taken} so far`);
    return session;
  }

  /** Adopts a session that refers to messages that storage lost while no broker was running (load-sessions.ts). */
  async #takeLowered(session: StoredSession, orphaned: OrphanedState): Promise<Session | undefined> {
    const { store, receiver } = this.#deps;
    const lowered = await capOffsets(store, { session, ends: orphaned.ends }).catch((error: unknown) => {
      if (!isFenced(error)) throw error; // fenced: a peer adopted it first
    });
    return lowered ? await receiver.adopt(lowered, orphaned) : undefined;
  }

  /**
   * Returns the epoch of the broker instance whose session log records the in-flight packets for sessions of this
   * owner.
   */
  instanceOf(holder: SessionHolder | undefined): number {
    return holder !== undefined && this.#deps.cluster.isRemembered(holder.broker) ? holder.broker : STANDALONE_EPOCH;
  }

  /** Returns true if it is certain that no stopped broker owned a session of this client. */
  hasNothingOf(clientId: string): boolean {
    const { cluster } = this.#deps;
    return !cluster.isSettling && cluster.ended.every(({ epoch }) => this.#clients.get(epoch)?.has(clientId) === false);
  }

  close(): void {
    this.#ended.abort();
  }

  async #run(epoch: number): Promise<void> {
    const { clock, logger } = this.#deps;
    const { signal } = this.#ended;
    const beganMs = clock.now();
    const adopt = async (): Promise<void> => {
      await this.#takeOffline(epoch);
      await this.#awaitClients(epoch, beganMs);
      await this.#takeRemaining(epoch, beganMs);
      if (!signal.aborted) await this.#forget(epoch);
    };
    const onRetry = (error: unknown): void => {
      this.#orphaned.delete(epoch); // reload on retry
      logger.warn(
        { epoch, error: errorMessage(error) },
        'sessions of a stopped broker could not be taken over; retrying',
      );
    };
    await retryUntilAborted(adopt, { clock, delays: RETRY_MS.longest, signal, onRetry });
  }

  /** Adopts the sessions that need no grace period: first those with a will, then those of offline clients. */
  async #takeOffline(epoch: number): Promise<void> {
    for (const client of ['will', 'away'] as const) {
      const peerShares = await this.#takeShare(epoch, clientsOf(await this.#orphanedBy(epoch), client));
      if ((await this.#awaitPeers(epoch, peerShares)) === 'stalled') await this.#takeStalled(epoch, peerShares);
    }
  }

  /**
   * Waits for the stopped broker's clients to reconnect, so that each session is adopted where its client connects.
   * Resolves when no client has reconnected for a while.
   */
  async #awaitClients(epoch: number, beganMs: number): Promise<void> {
    const { clock } = this.#deps;
    const orphaned = await this.#orphanedBy(epoch);
    if (clientsOf(orphaned, 'connected').length === 0) return;
    const isReconnecting = () => this.#mayWait(beganMs) && clock.now() - orphaned.takenMs < GRACE_MS;
    while (!this.#ended.signal.aborted && isReconnecting()) await pause(clock, POLL_MS, this.#ended.signal);
  }

  /**
   * Returns whether the grace period applies. It does not while a broker is joining, because its clients cannot
   * reconnect yet.
   */
  #mayWait(beganMs: number): boolean {
    const { clock, cluster } = this.#deps;
    return clock.now() - beganMs < GRACE_MS_MAX && cluster.listed.every(({ state }) => state !== 'joining');
  }

  /** Adopts the remaining sessions, starting with this broker's share. */
  async #takeRemaining(epoch: number, beganMs: number): Promise<void> {
    const { clock } = this.#deps;
    const { signal } = this.#ended;
    for (let round = 0; !signal.aborted; round++) {
      const found = await this.#find(epoch);
      if (found.length === 0) return;
      const peerShares = await this.#takeShare(epoch, found);
      const peers = await this.#awaitPeers(epoch, peerShares, () => this.#mayWait(beganMs));
      if (peers === 'stalled') await this.#takeStalled(epoch, peerShares);
      await pause(clock, Math.min(RETRY_MS.first * 2 ** round, RETRY_MS.longest), signal);
      const nextScanMs = clock.now() + LOW_MEMORY_SCAN_MS;
      while (this.#isNeeded(epoch) && this.#lacksMemory(epoch) && clock.now() < nextScanMs)
        await pause(clock, RETRY_MS.longest, signal);
    }
  }

  /** Waits while the peers adopt their shares, or may be in their grace period. */
  async #awaitPeers(epoch: number, shares: readonly string[], isInGrace = () => false): Promise<'done' | 'stalled'> {
    const { clock, store } = this.#deps;
    const { signal } = this.#ended;
    const stride = Math.ceil(shares.length / SAMPLE_SIZE);
    const stallMs = STALL.msMin + shares.length * STALL.msPerSession;
    let sample = shares.filter((_, i) => i % stride === 0 || i >= shares.length - SAMPLE_SIZE);
    let progressMs = clock.now();
    for (let round = 0; !signal.aborted; round++) {
      const stored = await Promise.all(sample.map((clientId) => store.read(clientId)));
      const left = sample.filter((_, i) => stored[i] !== undefined && this.#isOrphanOf(stored[i].record.holder, epoch));
      if (left.length === 0) break;
      if (left.length < sample.length || isInGrace()) progressMs = clock.now();
      else if (clock.now() - progressMs >= stallMs) return 'stalled';
      sample = left;
      await pause(clock, Math.min(RETRY_MS.first * 2 ** round, Math.max(POLL_MS, stallMs / SAMPLE_SIZE)), signal);
    }
    return 'done';
  }

  /** Adopts the rest of the peers' shares from the end, so that a peer that is merely slow conflicts only once. */
  async #takeStalled(epoch: number, peerShares: readonly string[]): Promise<void> {
    const left = new Set(await this.#find(epoch));
    await this.#takeShare(epoch, peerShares.filter((clientId) => left.has(clientId)).reverse(), {
      includesPeerShares: true,
    });
  }

  async #forget(epoch: number): Promise<void> {
    const { cluster, sessionLogs, lowWatermarks, onAdopted } = this.#deps;
    onAdopted(); // for sessions adopted on CONNECT
    this.#clients.delete(epoch); // first, so that no lookup reads the state deleted below
    if (epoch !== STANDALONE_EPOCH) {
      await this.#deps.transfers.inherit(epoch);
      await sessionLogs.remove(epoch); // the single-broker log is never deleted
      await lowWatermarks.forget(epoch);
      await cluster.forget(epoch);
    }
    this.#takenOf.delete(epoch);
    this.#orphaned.delete(epoch); // last, or a late client would reload everything
  }

  /** Returns the client ids whose records name the stopped broker. */
  async #find(epoch: number): Promise<string[]> {
    const { held } = await this.#orphanedBy(epoch);
    const isForgotten = epoch !== STANDALONE_EPOCH && !this.#deps.cluster.isRemembered(epoch); // by a peer
    return held.size === 0 || isForgotten ? [] : [...(await this.#ownedBy(epoch)).keys()];
  }

  async #ownedBy(epoch: number): Promise<ReadonlyMap<string, OwnedSession>> {
    this.#nextScan ??= this.#queueScan(new Map());
    const { owned, done } = this.#nextScan;
    const sessions = owned.get(epoch) ?? new Map<string, OwnedSession>();
    owned.set(epoch, sessions);
    await done;
    return sessions;
  }

  #queueScan(owned: OwnedSessions) {
    const { cluster, store, onProgress } = this.#deps;
    const listOf = (holder: SessionHolder | undefined) =>
      holder !== undefined && cluster.isListed(holder.broker) ? undefined : owned.get(this.instanceOf(holder));
    const done = this.#scans.run(async () => {
      await undefined; // the other stopped brokers join this scan
      this.#nextScan = undefined;
      // If nothing was adopted since the last scan, this scan is only a poll and reports no progress.
      const report = this.taken > this.#takenAtScan ? onProgress : undefined;
      this.#takenAtScan = this.taken;
      const running = cluster.listed.map(({ epoch }) => epoch);
      await store.groupByOwner(listOf, report, running);
    });
    return { owned, done };
  }

  /** Adopts this broker's share of the sessions, or all of them. Returns the client ids left to peers. */
  async #takeShare(
    epoch: number,
    found: readonly string[],
    { includesPeerShares = false } = {},
  ): Promise<readonly string[]> {
    const { cluster, store, onAdopted } = this.#deps;
    const peerShares: string[] = [];
    this.#sharesInProgress++;
    try {
      for (let next = 0; next < found.length && !this.#ended.signal.aborted; ) {
        // Shares are computed per batch, because brokers join one after another when a cluster restarts.
        const brokers = cluster.listed.map((broker) => broker.epoch);
        const size = store.writeWaitedMs > BUSY.waitedMs ? BUSY.batchSize : BATCH_SIZE;
        const batch: string[] = [];
        while (next < found.length && batch.length < size) {
          const clientId = at(found, next++);
          (includesPeerShares || chosenFor(clientId, brokers) === cluster.epoch ? batch : peerShares).push(clientId);
        }
        await this.#takeBatch(epoch, batch);
      }
    } finally {
      if (--this.#sharesInProgress === 0 && found.length > 0) onAdopted();
    }
    return peerShares;
  }

  #isNeeded(epoch: number): boolean {
    return !this.#ended.signal.aborted && (epoch === STANDALONE_EPOCH || this.#deps.cluster.isRemembered(epoch));
  }

  #lacksMemory(epoch: number): boolean {
    const who = () => ({ refused: 'sessions of a stopped broker' });
    return (
      epoch !== STANDALONE_EPOCH && this.#deps.limitReporter.lacksMemory('sessions of a stopped broker', 'client', who)
    );
  }

  async #expiredAmong(epoch: number, clientIds: readonly string[]): Promise<string[]> {
    const { clock } = this.#deps;
    const { held, lostAtMs, adoptionBeganMs } = await this.#orphanedBy(epoch);
    await nextTurn(clock); // a run of empty batches must not block the event loop
    return clientIds.filter((clientId) => {
      const { expirySeconds = 0, offlineSinceMs = lostAtMs ?? adoptionBeganMs } = held.get(clientId) ?? {};
      return remainingMs({ expirySeconds, offlineSinceMs }, Math.max(0, ageOf(clock, offlineSinceMs)), this.#deps) <= 0;
    });
  }

  async #takeBatch(epoch: number, clientIds: readonly string[]): Promise<void> {
    const { registry } = this.#deps;
    const batch = this.#lacksMemory(epoch) ? await this.#expiredAmong(epoch, clientIds) : clientIds;
    if (!this.#isNeeded(epoch)) return;
    const take = async (clientId: string) => registry.get(clientId) ?? (await this.adopt(clientId, epoch));
    await Promise.all(batch.map((clientId) => registry.withLock(clientId, () => take(clientId))));
  }

  #isOrphanOf(holder: SessionHolder | undefined, epoch: number): boolean {
    if (holder !== undefined && this.#deps.cluster.isListed(holder.broker)) return false;
    return this.instanceOf(holder) === epoch;
  }

  /** Returns the stopped broker's state, which is read once for all its sessions. */
  #orphanedBy(epoch: number): Promise<OrphanedState> {
    const known = this.#orphaned.get(epoch) ?? this.#read(epoch);
    this.#orphaned.set(epoch, known);
    known.catch(() => this.#orphaned.delete(epoch)); // the caller gets the error
    return known;
  }

  async #read(epoch: number): Promise<OrphanedState> {
    const { clock, cluster, sessionLogs, lowWatermarks, catchUp } = this.#deps;
    const adoptionBeganMs = clock.wallTime();
    const held = await this.#ownedBy(epoch);
    this.#clients.set(epoch, held); // can only shrink: the stopped broker writes nothing
    const stopped = cluster.ended.find((instance) => instance.epoch === epoch);
    const orphaned = {
      lostAtMs: stopped?.lostAtMs,
      willsLeftAtMs: stopped?.willsLeftAtMs,
      adoptionBeganMs,
      recovered: new Map(),
      lowWatermark: [],
      checkpoint: undefined,
      ends: [],
      held,
      reader: new OrphanSessionReader(this.#deps, ({ record }) => this.#isOrphanOf(record.holder, epoch)),
      takenMs: clock.now(),
    };
    if (held.size === 0) return orphaned;
    const [{ sessions }, lowWatermark, ends, checkpoint] = await Promise.all([
      sessionLogs.recover(epoch, (clientId) => held.get(clientId)?.since),
      lowWatermarks.of(epoch),
      sessionLogs.endsNow(),
      this.#deps.checkpoints.load(epoch),
    ]);
    await catchUp.to(ends);
    const within = lowWatermark.map((offset, shard) => Math.min(offset, ends[shard] ?? offset));
    return { ...orphaned, recovered: sessions, lowWatermark: within, checkpoint, ends, takenMs: clock.now() };
  }
}

function clientsOf({ held }: Pick<OrphanedState, 'held'>, where: OwnedSession['client']): string[] {
  const clientIds: string[] = [];
  for (const [clientId, { client }] of held) if (client === where) clientIds.push(clientId);
  return clientIds;
}
