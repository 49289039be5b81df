// Adopts the sessions of a stopped broker. Each remaining broker adopts a share of them.
//
//   - The client id and the broker list determine which broker adopts a session. After a delay, any broker may adopt
//     any remaining session. This is safe, because only the session record decides ownership.
//   - If a client reconnects first, the broker it connects to adopts its session immediately. Clients that were
//     connected get a grace period in which to reconnect. If another broker adopted such a session first, the session
//     would have to migrate again.
//   - The stopped broker's session log is deleted when no record names that broker. To detect this, all records are
//     scanned at the start, and again after peers have adopted sessions.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { chosenFor } from '@robustmq/stdx/rendezvous-hash';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import type { LowWatermarks } from '../../cluster/low-watermarks.js';
import { capOffsets, refersToLostMessages } from '../../session/load-sessions.js';
import type { Session } from '../../session/session.js';
import { type SessionHolder, STANDALONE_EPOCH } from '../../session/session-record.js';
import { isFenced } from '../../session/session-record-writer.js';
import type { OwnedSession, SessionStore, StoredSession } from '../../session/session-store.js';
import type { IndexCheckpoints } from '../index-checkpoints.js';
import type { SessionLogManager } from '../session-log-manager.js';
import type { SessionRegistry } from '../session-registry.js';
import type { LogEndCatchUp } from './log-end-catch-up.js';
import { SessionPrefetch, type SessionPrefetchDeps } from './session-prefetch.js';
import type { SessionReceiver, StoppedBrokerState } from './session-receiver.js';

export interface OrphanSessionAdoptionDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly cluster: ClusterFacade;
  readonly registry: Pick<SessionRegistry, 'withLock' | 'get'>;
  readonly receiver: SessionReceiver;
  readonly catchUp: LogEndCatchUp;
  readonly checkpoints: Pick<IndexCheckpoints, 'load'>;
  readonly store: Pick<SessionStore, 'ownedBy' | 'read' | 'readWithSubscriptions' | 'readMany' | 'write'>;
  readonly cursors: SessionPrefetchDeps['cursors'];
  readonly consumerOf: SessionPrefetchDeps['consumerOf'];
  readonly sessionLogs: Pick<SessionLogManager, 'recover' | 'remove' | 'endsNow'>;
  readonly lowWatermarks: Pick<LowWatermarks, 'of' | 'forget'>;
  /** Called after sessions were adopted, because they may have queued messages. */
  readonly onAdopted: () => void;
  /** Called after a session was adopted because its client connected to this broker. */
  readonly onReturned: () => void;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

/** Sessions adopted concurrently: enough to keep storage and the metadata service busy. */
const CONCURRENCY = 64;
/** A client reconnects about a second after losing its connection. A large fleet takes longer. */
const GRACE_MS = 2000;
const GRACE_MS_MAX = 15_000;
const POLL_MS = 250;
/**
 * The retry delay is short at first, because clients are waiting, and brokers that start together finish their shares
 * quickly.
 */
const RETRY_MS = { first: 50, longest: 500 };
/** How long each broker adopts only its own share. */
const OWN_MS = 1300;
/** Before all records are scanned again, this many sessions from the peers' shares are checked as a sample. */
const SAMPLE_SIZE = 16;

/** A snapshot of the state that a stopped broker left. */
interface OrphanedState extends StoppedBrokerState {
  /** The stopped broker's sessions, by client id. */
  readonly held: ReadonlyMap<string, OwnedSession>;
  readonly prepared: SessionPrefetch;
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
  taken = 0;

  constructor(deps: OrphanSessionAdoptionDeps) {
    this.#deps = deps;
  }

  /** Starts adopting the sessions of all stopped brokers. */
  check(): void {
    for (const { epoch } of this.#deps.cluster.ended) void this.run(epoch);
  }

  /** Resolves when no session record names the stopped broker and its state is deleted. Never rejects. */
  run(epoch: number): Promise<void> {
    if (epoch === this.#deps.cluster.epoch) return Promise.resolve(); // this broker continues that instance
    const running = this.#running.get(epoch) ?? this.#run(epoch).finally(() => this.#running.delete(epoch));
    this.#running.set(epoch, running);
    return running;
  }

  /**
   * Adopts the session of a connecting client from a stopped broker. Returns undefined if a peer adopted it first.
   * Requires the client lock. Errors: MetaError, StorageError.
   */
  async adopt(clientId: string, epoch: number): Promise<Session | undefined> {
    const session = await this.#takeFound(clientId, epoch);
    if (session !== undefined) this.#deps.onReturned();
    return session;
  }

  /**
   * Like `adopt()`, but uses only prefetched records, and returns undefined if the record was not prefetched. `holder`
   * is the epoch of the session's last owner, if known.
   */
  async adoptPrepared(clientId: string, holder?: number): Promise<Session | undefined> {
    for (const { epoch } of this.#deps.cluster.ended) {
      if (epoch !== holder && this.#clients.get(epoch)?.has(clientId) !== true) continue;
      const session = await this.#takePrepared(clientId, epoch);
      if (session === undefined) continue;
      this.#deps.onReturned();
      return session;
    }
    return undefined;
  }

  async #takeFound(clientId: string, epoch: number): Promise<Session | undefined> {
    const session = await this.#takePrepared(clientId, epoch);
    if (session !== undefined) return session;
    const stored = await this.#deps.store.readWithSubscriptions(clientId);
    return stored && (await this.#take(stored, epoch));
  }

  async #takePrepared(clientId: string, epoch: number): Promise<Session | undefined> {
    const { prepared } = await this.#orphanedBy(epoch);
    const found = await prepared.take(clientId);
    return found && (await this.#take(found.stored, epoch, found.places));
  }

  /** `places` is undefined if the cursors have not been read yet. */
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

  /** Adopts the sessions that need no grace period: the client was already offline, or a will is due. */
  async #takeOffline(epoch: number): Promise<void> {
    const { clock } = this.#deps;
    const { signal } = this.#ended;
    const peerShares = await this.#takeShare(epoch, clientsOf(await this.#orphanedBy(epoch), 'away'), 'own');
    const peersFromMs = clock.now() + OWN_MS;
    while (!signal.aborted && clock.now() < peersFromMs) {
      if (!(await this.#hasOrphans(peerShares, epoch))) return;
      await pause(clock, POLL_MS, signal);
    }
    await this.#takeShare(epoch, peerShares, 'all');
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
   * Returns whether the grace period applies. It does not while a broker is joining, because that broker must know all
   * sessions.
   */
  #mayWait(beganMs: number): boolean {
    const { clock, cluster } = this.#deps;
    return clock.now() - beganMs < GRACE_MS_MAX && cluster.listed.every(({ state }) => state !== 'joining');
  }

  /** Adopts the remaining sessions, starting with this broker's share. */
  async #takeRemaining(epoch: number, beganMs: number): Promise<void> {
    const { clock } = this.#deps;
    const { signal } = this.#ended;
    let peerShares: readonly string[] = [];
    let takenAtScan = -1;
    let peersFromMs = Number.POSITIVE_INFINITY;
    for (let round = 0; !signal.aborted; round++) {
      if (!this.#mayWait(beganMs)) peersFromMs = Math.min(peersFromMs, clock.now() + OWN_MS);
      const part = clock.now() < peersFromMs ? 'own' : 'all';
      if (part === 'all' || !(await this.#hasOrphans(peerShares, epoch))) {
        // If nothing was adopted since the last scan, this scan is only a poll and reports no progress.
        const found = await this.#find(epoch, this.taken > takenAtScan ? this.#deps.onProgress : undefined);
        takenAtScan = this.taken;
        if (found.length === 0) return;
        peerShares = await this.#takeShare(epoch, found, part);
      }
      await pause(clock, Math.min(RETRY_MS.first * 2 ** round, RETRY_MS.longest), signal);
    }
  }

  async #forget(epoch: number): Promise<void> {
    const { cluster, sessionLogs, lowWatermarks, onAdopted } = this.#deps;
    onAdopted(); // for sessions adopted on CONNECT
    this.#clients.delete(epoch); // first, so that no lookup reads the state deleted below
    if (epoch !== STANDALONE_EPOCH) {
      await sessionLogs.remove(epoch); // the single-broker log is never deleted
      await lowWatermarks.forget(epoch);
      await cluster.forget(epoch);
    }
    this.#orphaned.delete(epoch); // last, or a late client would reload everything
  }

  /** Returns the client ids whose records name the stopped broker. */
  async #find(epoch: number, onProgress: OrphanSessionAdoptionDeps['onProgress']): Promise<string[]> {
    const { held } = await this.#orphanedBy(epoch);
    return held.size === 0 ? [] : [...(await this.#ownedBy(epoch, onProgress)).keys()];
  }

  #ownedBy(epoch: number, onProgress?: OrphanSessionAdoptionDeps['onProgress']): Promise<Map<string, OwnedSession>> {
    return this.#deps.store.ownedBy((holder) => this.#isOrphanOf(holder, epoch), onProgress);
  }

  /** Returns whether the stopped broker still owns sessions, judging by the first few client ids. */
  async #hasOrphans(clientIds: readonly string[], epoch: number): Promise<boolean> {
    const kept = await Promise.all(clientIds.slice(0, SAMPLE_SIZE).map((clientId) => this.#deps.store.read(clientId)));
    return kept.some((one) => one !== undefined && this.#isOrphanOf(one.record.holder, epoch));
  }

  /** Adopts this broker's share of the sessions, or all of them. Returns the client ids left to peers. */
  async #takeShare(epoch: number, found: readonly string[], part: 'own' | 'all'): Promise<readonly string[]> {
    const { cluster, registry } = this.#deps;
    const brokers = cluster.listed.map((broker) => broker.epoch);
    const isMine = (clientId: string) => part === 'all' || chosenFor(clientId, brokers) === cluster.epoch;
    const mine = found.filter(isMine);
    const { signal } = this.#ended;
    const { prepared } = await this.#orphanedBy(epoch);
    prepared.expect(mine);
    for (let i = 0; i < mine.length && !signal.aborted; i += CONCURRENCY) {
      const some = mine.slice(i, i + CONCURRENCY);
      await Promise.all(some.map((clientId) => registry.withLock(clientId, () => this.#takeAbsent(clientId, epoch))));
    }
    this.#deps.onAdopted();
    return found.filter((clientId) => !isMine(clientId));
  }

  async #takeAbsent(clientId: string, epoch: number): Promise<void> {
    // else CONNECT adopted it
    if (this.#deps.registry.get(clientId) === undefined) await this.#takeFound(clientId, epoch);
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
    const { clock, cluster, sessionLogs, lowWatermarks, catchUp, store, cursors, consumerOf } = this.#deps;
    const held = await this.#ownedBy(epoch, this.#deps.onProgress);
    this.#clients.set(epoch, held); // can only shrink: the stopped broker writes nothing
    const lostAtMs = cluster.ended.find((instance) => instance.epoch === epoch)?.lostAtMs;
    const prepared = new SessionPrefetch({ store, cursors, consumerOf }, ({ record }) =>
      this.#isOrphanOf(record.holder, epoch),
    );
    const orphaned = {
      lostAtMs,
      recovered: new Map(),
      lowWatermark: [],
      checkpoint: undefined,
      ends: [],
      held,
      prepared,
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
    prepared.expect(clientsOf(orphaned, 'connected'));
    void prepared.readAhead(this.#ended.signal);
    const within = lowWatermark.map((offset, shard) => Math.min(offset, ends[shard] ?? offset));
    return { ...orphaned, recovered: sessions, lowWatermark: within, checkpoint, ends, takenMs: clock.now() };
  }
}

function clientsOf({ held }: Pick<OrphanedState, 'held'>, where: OwnedSession['client']): string[] {
  return Array.from(held).flatMap(([clientId, { client }]) => (client === where ? [clientId] : []));
}
