// The state machine of a session. `Session.phase` changes only here, as session-transitions.ts decides. This class also
// owns what goes with a phase: the timers, the ownership of the session, and the record writes.
//
// After startup, every transition runs under the client lock, so that a client id has one live connection.
// [MQTT-3.1.4-3] A method expects its caller to hold the lock, unless it says that it takes the lock. `connecting` and
// `migrating` never outlast the lock.
//
// After close() no will, expiry or deferred-write timer runs or is set, because a peer may own the sessions by then.
// Retries stop too. The WillPublisher must be closed first.

import { setMaxListeners } from 'node:events';
import { MetaError } from '@robustmq/meta-raft/internal';
import { assert } from '@robustmq/stdx/assert';
import { ChurnSet } from '@robustmq/stdx/churn-map';
import { ageOf, type Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn, pause } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { retry } from '@robustmq/stdx/retry';
import { SERVE_GRACE_MS } from '../../cluster/broker-membership.js';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import type { MigrationKnowledge } from '../../cluster/filter-announcer.js';
import type { HandoverOutcome } from '../../cluster/session-takeover.js';
import type { ConnectTicket } from '../../cluster/takeover-decisions.js';
import { SESSION_NEVER_EXPIRES } from '../../protocol/packets.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import type { PresenceReporter } from '../../publishing/presence/presence-reporter.js';
import type { WillPublisher } from '../../publishing/will/will-publisher.js';
import type { CursorCommitter } from '../../sessions/state/cursor-committer.js';
import { DeferredOfflineWrites, writeDelayFor } from '../../sessions/state/deferred-offline-writes.js';
import { ExpiryTimers, setOfflineExpiries, warnIfClockIsBehind } from '../../sessions/state/expiry-timers.js';
import { isOutcomeUnknown } from '../../sessions/state/meta-write-batcher.js';
import type { Qos2SessionLog } from '../../sessions/state/qos2-session-log.js';
import { isClustered } from '../../sessions/state/record-ownership.js';
import type { LinkToClient, Session, SessionPhase } from '../../sessions/state/session.js';
import { remainingMs, type SessionExpiryDeps } from '../../sessions/state/session-expiry.js';
import { holderFor, type SessionRecord, STANDALONE_EPOCH } from '../../sessions/state/session-record.js';
import { isTransient, type SessionToWrite } from '../../sessions/state/session-record-writer.js';
import type { StaleRecordCleanup } from '../../sessions/state/stale-record-cleanup.js';
import type { DiscardCause } from '../../storage/losses/discard.js';
import type { AttachRequest, DetachReason } from '../contract/engine-contract.js';
import type { ClientIdTakeover, NewOwner } from './client-id-takeover.js';
import type { PendingWrites } from './migration/pending-writes.js';
import { resumeOrDiscard } from './resume-or-discard.js';
import type { SessionRegistry } from './session-registry.js';
import type { SessionRewinder } from './session-rewinder.js';
import type { SessionRouting } from './session-routing.js';
import {
  type Acknowledged,
  afterDisconnect,
  afterFailedChange,
  TRANSITIONS,
  type Transition,
} from './session-transitions.js';
import { ShutdownWills } from './shutdown-wills.js';
import { isOutOfSpace, UnstoredWills } from './unstored-wills.js';

/** Sessions taken offline concurrently at startup. After a crash, each connected client needs a metadata write. */
const STARTUP_CONCURRENCY = 256;
/** Retry delay for ending a session whose record could not be deleted. */
const END_RETRY_MS = 5000;
const CLAIM_RETRY_MS = 500;
/**
 * How far to advance the session epoch after a failed handover, so that it exceeds the epochs that the requester may
 * have used. It applies if the requester has not reported them.
 */
const RECEIVER_EPOCHS = 3;

interface SessionLifecycleDeps extends SessionExpiryDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly cluster: Pick<ClusterFacade, 'epoch' | 'tickets' | 'mayBeEvicted'>;
  readonly registry: SessionRegistry;
  readonly routing: Pick<SessionRouting, 'onLeaving' | 'onUnlinked' | 'onDetached' | 'onEnded' | 'onReleased'>;
  readonly wills: WillPublisher;
  /** Undefined while presence is off. */
  readonly presence?: PresenceReporter | undefined;
  readonly takeover: ClientIdTakeover;
  readonly rewinder: Pick<SessionRewinder, 'complete'>;
  readonly cursors: Pick<CursorCommitter, 'resume'>;
  readonly sessionLog: Pick<Qos2SessionLog, 'appendState'>;
  readonly recordCleanup: StaleRecordCleanup;
  readonly pendingWrites: PendingWrites;
  /** Runs `remove` once a crash would leave a record of the session's queue. */
  readonly whileDeleting: (session: Session, cause: DiscardCause, remove: () => Promise<void>) => Promise<void>;
  /** Called while the session still has its queue. */
  readonly onDeleting: (session: Session, cause: DiscardCause) => void;
  readonly onReleasing: (session: Session, peers: MigrationKnowledge) => void;
}

/** The peer's response: `taken` if it owns the session. `unsent` and `fenced` mean that nothing could be sent. */
export type TransferOutcome = HandoverOutcome | { readonly is: 'unsent' | 'fenced' };

/** The wall times from which the will of an adopted session may have been due. See StoppedBrokerState. */
interface AdoptionTimes {
  readonly adoptionBeganMs?: number;
  readonly willsLeftAtMs?: number | undefined;
}

/** What a failed CONNECT must restore. */
interface Rollback {
  readonly from: SessionPhase;
  /** Undefined for a new session. */
  readonly before: SessionRecord | undefined;
  /** Whether the CONNECT wrote no record, and only withdrew the deferred write. */
  readonly keepsRecord: boolean;
}

export class SessionLifecycle {
  readonly #deps: SessionLifecycleDeps;
  readonly #registry: SessionRegistry;
  readonly #wills: WillPublisher;
  readonly #refusals: RateLimitedLog;
  readonly #failures: RateLimitedLog;
  readonly #doubts: RateLimitedLog;
  readonly #offlineWrites: DeferredOfflineWrites<Session>;
  /** The expiry intervals of the sessions that have expired, but cannot be deleted yet. */
  readonly #elapsedSeconds = new WeakMap<Session, number>();
  /** Why each session was ending when the deletion of its record got no response. */
  readonly #uncertainEnds = new WeakMap<Session, DiscardCause>();
  /** When each connection was lost whose will a shutdown has deferred or left, on the monotonic clock. */
  readonly #deferredSinceMs = new WeakMap<Session, number>();
  readonly #expiries: ExpiryTimers<Session>;
  readonly #closed = new AbortController();
  /** Not listeners of #closed, because Node searches those on each addition. */
  readonly #waits = new ChurnSet<(reason: unknown) => void>();
  readonly unstoredWills: UnstoredWills;
  readonly shutdownWills: ShutdownWills;
  online = 0;
  onlineMost = 0;
  expired = 0;

  constructor(deps: SessionLifecycleDeps) {
    const { clock, logger, registry } = deps;
    this.#deps = deps;
    this.#registry = registry;
    this.#wills = deps.wills;
    setMaxListeners(0, this.#closed.signal); // one for each session whose claim is retried
    this.#refusals = new RateLimitedLog(clock, logger, { level: 'warn' });
    this.#failures = new RateLimitedLog(clock, logger, { level: 'error' });
    this.#doubts = new RateLimitedLog(clock, logger, { level: 'warn' });
    this.#expiries = new ExpiryTimers(clock, {
      sessions: () => registry.values(),
      onDue: (session) => this.#onExpired(session),
      remainingMs: (session) =>
        session.phase === 'offline' && session.offlineSinceMs !== undefined
          ? remainingMs(session, this.#markOffline(session, -SERVE_GRACE_MS), deps)
          : undefined,
    });
    this.unstoredWills = new UnstoredWills(clock, this.#closed.signal);
    this.shutdownWills = new ShutdownWills(clock, logger);
    this.#offlineWrites = new DeferredOfflineWrites(clock, (session) => this.#writeRecord(session));
  }

  get isClosed(): boolean {
    return this.#closed.signal.aborted;
  }

  /** For a wait under a client lock that may never end, because close() needs that lock. Errors: MetaError. */
  async unlessClosed(pending: Promise<void>): Promise<void> {
    this.#closed.signal.throwIfAborted();
    let abort = (_reason: unknown): void => {};
    await new Promise<void>((resolve, reject) => {
      abort = reject;
      this.#waits.add(abort);
      pending.then(resolve, reject);
    }).finally(() => this.#waits.delete(abort));
  }

  #move(session: Session, transition: Transition): void {
    const { from, to }: { from: readonly SessionPhase[]; to: SessionPhase } = TRANSITIONS[transition];
    assert(from.includes(session.phase), 'a transition must start in one of its source phases', session.phase);
    this.#stopTimers(session);
    if (session.phase === 'new') this.#registry.add(session);
    if (session.phase === 'new' || to === 'connecting') this.#registry.recount(session);
    session.phase = to;
    if (to !== 'connected') this.unstoredWills.delete(session);
    if (to !== 'ended') return;
    this.#registry.remove(session);
    const { tickets } = this.#deps.cluster;
    tickets.highest = Math.max(tickets.highest, session.epoch); // the last epoch may be ahead of the clock
  }

  // Startup and shutdown.

  /** Registers a session loaded at startup, which needs no lock. Its timers wait for startTimers(). */
  restored(session: Session, record: SessionRecord): void {
    session.restoreFrom(record);
    this.#move(session, 'restore');
  }

  /** Takes over a restored session that a broker of a former cluster owned. Errors: MetaError. */
  claimAsStandalone(session: Session): Promise<void> {
    session.holder = session.holder && { broker: STANDALONE_EPOCH, since: session.holder.since };
    return session.writer.save();
  }

  /** Sets the timers of all restored sessions. Takes the client locks. */
  async startTimers(onProgress?: (text: string) => void): Promise<void> {
    const { clock, logger } = this.#deps;
    warnIfClockIsBehind(this.#registry.values(), { nowMs: clock.wallTime(), logger });
    const remaining = await setOfflineExpiries(this.#expiries, this.#registry.values(), this.#deps);
    for (let i = 0; i < remaining.length; i += STARTUP_CONCURRENCY) {
      if (i > 0) await nextTurn(clock); // sessions without a will need no I/O, and would block Raft and the probes
      onProgress?.(`scheduling wills and session expiry, ${i} of ${remaining.length} sessions so far`);
      await Promise.all(remaining.slice(i, i + STARTUP_CONCURRENCY).map((session) => this.#startRestored(session)));
    }
  }

  /** A client that is recorded as connected counts as disconnected from now. */
  async #startRestored(session: Session): Promise<void> {
    const wasConnected = session.offlineSinceMs === undefined;
    const offlineMs = this.#markOffline(session, 0);
    const hadWill = session.will !== undefined;
    await this.#registry.withLock(session.clientId, () => this.#setTimers(session, offlineMs));
    if (wasConnected && !hadWill)
      this.#offlineWrites.add(session, 'soon'); // deferred, because after a crash this may be every client
    else if (wasConnected || hadWill !== (session.will !== undefined)) await this.#writeRecord(session);
  }

  /** Closes all connections and stops all timers, which resume after the next start. Takes the client locks. */
  async close(): Promise<void> {
    this.#closed.abort(new MetaError('UNAVAILABLE', 'the broker stopped before it could write the session record'));
    for (const abort of this.#waits) abort(this.#closed.signal.reason);
    this.#expiries.close();
    for (const session of this.#registry.values()) {
      session.delivery.detach(); // first, so that wills published below are queued in the log
      this.#stopTimers(session);
    }
    const left: Promise<void>[] = []; // concurrent, or many clients would exceed the shutdown timeout
    for (const { link } of this.#registry.values()) {
      if (link === undefined) continue;
      link.port.disconnect(ReasonCode.serverShuttingDown, 'operator');
      left.push(
        this.detach(link, { kind: 'lost', cause: 'the broker is closing', reasonCode: ReasonCode.serverShuttingDown }),
      );
    }
    await Promise.all(left);
    await this.#registry.settled();
    await this.#offlineWrites.close();
    for (const session of this.#registry.values()) if (session.hasRecord) session.writer.close();
  }

  // Connecting.

  /**
   * Frees a client id for a new connection, on this broker or on a peer: closes the old connection, and discards the
   * session unless it can be resumed. Returns the session to resume, if any. A delayed will is cancelled if the new
   * connection is admitted (MQTT5 §3.1.3.2.2), and becomes due otherwise. Errors: as for discard().
   */
  async takeOver(session: Session, owner: NewOwner): Promise<Session | undefined> {
    if (await this.vacate(session, owner)) return session;
    await this.#discardFor(session, owner);
    return undefined;
  }

  /**
   * The first step of takeOver(): closes the old connection, and writes no record. Returns whether `owner` can resume
   * the session.
   */
  async vacate(session: Session, owner: NewOwner): Promise<boolean> {
    const { takeover } = this.#deps;
    const next = resumeOrDiscard(session, owner, this.#wills, this.#refusals);
    const { link } = session;
    const deferredSinceMs = this.#deferredSinceMs.get(session);
    this.#deferredSinceMs.delete(session);
    if (deferredSinceMs !== undefined) {
      this.#wills.onPostponed(session, this.#deps.clock.now() - deferredSinceMs);
      // A will that was left is due now, because the new owner would take it for a delayed one, and cancel it.
      if (session.phase === 'offline' && session.offlineSinceMs === undefined) await this.#resumeTimers(session);
    }
    if (link !== undefined) {
      const drained = takeover.lastPackets(link);
      const reason = (drained && (await drained)) ?? takeover.report(link, owner);
      const left = this.#unlink(link, reason); // first, so that the connection's own detach is a no-op
      link.port.disconnect(ReasonCode.sessionTakenOver, 'client');
      await left; // no write: the new connection or the session's end writes next
    }
    return session.phase !== 'ended' && next === 'resume' && !isOver(session);
  }

  /** The second step of takeOver(), for a session that `owner` cannot resume. Errors: as for discard(). */
  async #discardFor(session: Session, owner: NewOwner): Promise<void> {
    if (session.phase === 'ended') return;
    const isOwner = session.username === undefined || session.username === owner.username;
    await this.discard(session, isOwner ? 'cleanStart' : 'takeover'); // [MQTT-3.1.2-4]
  }

  /**
   * Assigns the session to a CONNECT, and confirms ownership. The record is written with a new epoch, which fences any
   * previous owner, unless the stored record still suffices. Returns undefined if there is nothing to wait for. The
   * caller must then call admit(). `isWanted` and the errors are those of SessionRecordWriter.save().
   */
  connect(session: Session, request: AttachRequest, isWanted: (() => boolean) | undefined): Promise<void> | undefined {
    const { username, loginPermissions } = request.port;
    const { will } = request.connect;
    const from = session.phase;
    const before = from === 'new' ? undefined : session.record();
    if (session.username !== username) session.isTransferable = undefined;
    session.username = username;
    session.loginPermissions = loginPermissions;
    this.#move(session, 'connect');
    session.expirySeconds = request.sessionExpirySeconds;
    session.requestedExpirySeconds =
      session.expirySeconds === this.#deps.sessionExpirySecondsMax
        ? (request.connect.properties?.sessionExpiryInterval ?? SESSION_NEVER_EXPIRES)
        : undefined;
    session.offlineSinceMs = undefined;
    session.nextPacketId = session.durable?.nextRangeStart;
    if (session.born === 0) session.born = this.#nextEpoch();
    session.epoch = Math.max(session.epoch + 1, session.born);
    session.holder ??= holderFor(this.#deps.cluster.epoch, session.epoch);
    assert(Number.isSafeInteger(session.epoch), 'the epoch must be a safe integer');
    this.#wills.replace(session, will && { will, username, epoch: session.epoch }, request.port);
    const keepsRecord = this.#offlineWrites.withdraw(session) && before !== undefined && isSufficient(before, session);
    const needsRecord = session.lifetime === 'durable' || will !== undefined || session.hasRecord;
    if (!needsRecord) return undefined;
    const claimed = keepsRecord ? this.#checkNotEvicted(session) : this.#claim(session, isWanted);
    return claimed && this.#awaitClaim(session, claimed, { from, before, keepsRecord });
  }

  /** A clean session has a record only for its will, so it can do without one while the disk is full. */
  #claim(session: Session, isWanted: (() => boolean) | undefined): Promise<void> {
    const saved = session.writer.save(isWanted);
    if (session.lifetime === 'durable') return saved;
    return saved.catch(async (error: unknown) => {
      if (!isOutOfSpace(error)) throw error;
      // An earlier will would report this client as offline, after a restart or once there is space.
      await session.writer.removeEarlier();
      this.#wills.supersedeAll(session.clientId);
      this.unstoredWills.add(session);
    });
  }

  /**
   * Confirms ownership before a session is resumed without a record write. Returns undefined if no peer can have
   * adopted the session. Otherwise appends to the session log. That append fails if this broker is fenced.
   */
  #checkNotEvicted({ clientId, epoch }: Session): Promise<void> | undefined {
    const { cluster, sessionLog } = this.#deps;
    return cluster.mayBeEvicted ? sessionLog.appendState({ kind: 'state', clientId, epoch, kept: [] }) : undefined;
  }

  /** On failure, rolls the session back. The client is refused and retries. */
  async #awaitClaim(session: Session, claimed: Promise<void>, { from, before, keepsRecord }: Rollback): Promise<void> {
    let isOwned = from !== 'unconfirmed';
    try {
      await claimed;
      isOwned = true;
      this.#resumeCursors(session);
      if (session.rewind?.pending !== undefined) await this.#deps.rewinder.complete(session);
    } catch (error) {
      if (before === undefined) {
        this.#move(session, 'delete');
        // The cleanup retries the deletion. The client gets the original error.
        if (isOutcomeUnknown(error)) this.#deps.recordCleanup.remove(session.writer).catch(() => {});
      } else {
        session.restoreFrom({ ...before, epoch: session.epoch, holder: session.holder }); // both may be stored already
        this.#registry.recount(session);
        this.#move(session, isOwned ? 'own' : 'doubt');
        await this.#setTimers(session, this.#markOffline(session, 0));
        if (keepsRecord) this.#deferOfflineWrite(session); // otherwise the record writer repairs the record
      }
      throw error;
    }
  }

  /** Completes connect() by giving the session its connection. */
  admit(link: LinkToClient, ticket: ConnectTicket): void {
    const { session } = link;
    this.#move(session, 'admit');
    this.#wills.expedite(session.clientId);
    session.link = link;
    session.ticket = ticket.number;
    session.connectMs = Math.floor(ticket.sinceMs);
    this.#deps.presence?.connected(session.clientId);
    this.online++;
    this.onlineMost = Math.max(this.onlineMost, this.online);
  }

  // Disconnecting.

  /** Called when a connection has closed. Takes the client lock. */
  detach(link: LinkToClient, reason: DetachReason, beforeDetach?: () => void): Promise<void> {
    const { takeover, clock } = this.#deps;
    const { session } = link;
    takeover.onEnded(link, reason);
    const detach = () =>
      this.#registry.withLock(session.clientId, () => {
        if (session.link === link) beforeDetach?.();
        return this.disconnect(link, reason);
      });
    // Only a stored will that is due can be left to the next start.
    if (reason.kind !== 'lost' || !link.isStarted || session.will === undefined || this.unstoredWills.has(session))
      return detach();
    const lostAtMs = link.port.lostAtMs ?? clock.now();
    const deferred = this.shutdownWills.defer((turn) => {
      if (turn === 'left') return this.#registry.withLock(session.clientId, () => this.#leaveWill(link, reason));
      this.#deferredSinceMs.delete(session);
      if (turn === 'prompt') return detach();
      if (session.link === link) this.#wills.onPostponed(session, clock.now() - lostAtMs);
      return detach().then(() => this.#deps.pendingWrites.settled(session.clientId)); // a slow will outlasts detach()
    });
    if (deferred === undefined) return detach();
    this.#deferredSinceMs.set(session, lostAtMs);
    this.#deps.routing.onLeaving(session); // share groups must not assign messages to it while it waits
    return deferred;
  }

  /** Detaches a connection at shutdown, but leaves the record as a crash would: connected, and with its will. */
  async #leaveWill(link: LinkToClient, reason: DetachReason): Promise<void> {
    if (link.session.link !== link) return; // already taken over
    this.#dropLink(link, reason);
    await this.#deps.routing.onDetached(link.session);
  }

  #dropLink(link: LinkToClient, reason: DetachReason): void {
    const { session } = link;
    this.#move(session, 'disconnect');
    link.retire();
    session.link = undefined;
    this.#deps.routing.onUnlinked(link);
    this.#deps.presence?.disconnected(session.clientId, reason);
    this.online--;
    session.delivery.detach();
  }

  /** Detaches a connection from its session, and writes the record. */
  async disconnect(link: LinkToClient, reason: DetachReason): Promise<void> {
    const { session } = link;
    if (session.link !== link) return; // already taken over
    const { will, expirySeconds } = session;
    await this.#unlink(link, reason);
    const isOnlyOffline = session.phase !== 'ended' && will === undefined && session.expirySeconds === expirySeconds;
    if (isOnlyOffline && !this.isClosed) this.#deferOfflineWrite(session);
    else await this.#writeRecord(session);
  }

  /** Detaches a connection from its session. If the session continues, the caller must write its record. */
  async #unlink(link: LinkToClient, reason: DetachReason): Promise<void> {
    const { session } = link;
    const { lostAtMs } = link.port;
    if (lostAtMs !== undefined) this.#wills.onPostponed(session, this.#deps.clock.now() - lostAtMs);
    const next = afterDisconnect({
      acknowledged: acknowledgedOn(link),
      version: link.port.version,
      reason,
      awaitsFirstSuback: link.port.hasUndecidedSubscribe === true && session.isUnused,
    });
    if (next.will === 'discard') this.#wills.discard(session);
    this.#dropLink(link, reason);
    if (reason.kind === 'disconnect' && reason.sessionExpirySeconds !== undefined) {
      session.expirySeconds = reason.sessionExpirySeconds;
      session.requestedExpirySeconds = undefined;
    }
    if (next.session === 'end' || isOver(session)) {
      await this.#expire(session, link);
      return;
    }
    await this.#deps.routing.onDetached(session);
    session.offlineSinceMs = this.#deps.clock.wallTime();
    await this.#setTimers(session, 0);
  }

  // Moving between brokers.

  /** Registers a session from another broker. connect(), adopt() or resolveOwner() must follow, or release(). */
  receive(session: Session, record: SessionRecord): void {
    // Choose an epoch above all that the session has used. The record's epoch may be too low, because not every
    // reconnect is written (see isSufficient()). This broker's session log may also contain higher epochs from an
    // earlier attempt to adopt the session.
    const epoch = Math.max(record.epoch + 1, this.#nextEpoch());
    session.restoreFrom({ ...record, epoch, holder: { broker: this.#deps.cluster.epoch, since: epoch } });
    this.#move(session, 'receive');
    this.#wills.resumeLate(session, () => this.#onWillDone(session));
  }

  /**
   * Claims a received session of a broker that stopped at `lostAtMs`. `onClaimed` is called once the record names this
   * broker. Errors: SESSION_FENCED, MetaError. The caller must then release the session.
   */
  async adopt(
    session: Session,
    lostAtMs: number,
    onClaimed: () => void,
    { adoptionBeganMs = lostAtMs, willsLeftAtMs = Number.POSITIVE_INFINITY }: AdoptionTimes = {},
  ): Promise<void> {
    const { will, offlineSinceMs = lostAtMs } = session;
    this.#wills.onAdopted(session, Math.min(offlineSinceMs, willsLeftAtMs), adoptionBeganMs);
    // If there is no will, the record keeps showing the client as connected. Marking it as offline is deferred, because
    // most clients reconnect soon and then need no such write.
    if (will !== undefined) session.offlineSinceMs = offlineSinceMs;
    if (session.offlineSinceMs === undefined) session.nextPacketId = session.durable?.nextRangeStart;
    await this.#saveWithRetries(session);
    this.#own(session);
    onClaimed();
    const isStoredAsConnected = session.offlineSinceMs === undefined;
    session.offlineSinceMs = offlineSinceMs;
    await this.#resumeTimers(session);
    if (session.will !== will) await this.#writeRecord(session);
    else if (isStoredAsConnected) this.#deferOfflineWrite(session);
  }

  /** A write whose response was lost may have made this broker the owner, and then no peer would adopt the session. */
  async #saveWithRetries({ writer }: Session): Promise<void> {
    const { signal } = this.#closed;
    await retry(() => writer.save(), {
      clock: this.#deps.clock,
      delays: CLAIM_RETRY_MS,
      isRetryable: isTransient,
      signal,
    });
  }

  /**
   * Ends a vacated session that its client replaces on a peer. Returns false if `mayMove` refuses the client. The session
   * then remains, because only its record lets the will survive a crash. Errors: as for discard().
   */
  async discardForPeer(session: Session, owner: NewOwner, mayMove: () => Promise<boolean>): Promise<boolean> {
    if (session.phase !== 'ended') await this.#wills.publish(session, () => this.#onWillDone(session));
    const isAdmitted = await mayMove();
    await (isAdmitted ? this.#discardFor(session, owner) : this.#writeRecord(session));
    return isAdmitted;
  }

  /**
   * Hands a session to the broker with the epoch `requester`, unless `mayMove` refuses its client. `transfer` sends it.
   * Neither may reject.
   */
  async handOver(
    session: Session,
    requester: number,
    transfer: () => Promise<TransferOutcome>,
    mayMove: () => Promise<boolean>,
  ): Promise<void> {
    const from = session.phase;
    this.#move(session, 'handOver'); // cancels a delayed will, because the client has reconnected [MQTT-3.1.3-9]
    let outcome: TransferOutcome = { is: 'unsent' };
    if (await mayMove()) {
      this.#wills.persistDue(session);
      this.#offlineWrites.withdraw(session); // the record must not change while the peer writes it
      outcome = await transfer();
    } else session.offlineSinceMs = undefined; // the refusal must not count toward its expiry and its Will Delay Interval
    switch (outcome.is) {
      case 'taken':
        return this.release(session, { haveFilters: true });
      case 'fenced':
        return this.release(session);
      case 'unsent':
        if (from === 'unconfirmed') this.#move(session, 'doubt');
        else this.#own(session);
        break;
      default:
        if ((await this.#takeBack(session, requester, outcome)) !== 'owned') return;
    }
    await this.#resumeTimers(session);
    await this.#writeRecord(session); // the record may still show it connected, with a will
  }

  /** Rewrites the record of a session that was sent but not taken, so that a late claim by the requester fails. */
  async #takeBack(session: Session, requester: number, { is, epoch }: HandoverOutcome): Promise<'owned' | 'not owned'> {
    session.epoch = Math.max(session.epoch + RECEIVER_EPOCHS, this.#nextEpoch());
    // The requester may have written the record first.
    if (is === 'returned') session.writer.invalidate({ broker: requester, epoch: epoch ?? Number.MAX_VALUE });
    try {
      await session.writer.save();
    } catch (error) {
      if (afterFailedChange('take-back', error) === 'release') this.release(session);
      else {
        const fields = { clientId: session.clientId, error: errorMessage(error) };
        this.#doubts.log(fields, 'the owner of a session that a peer requested is not known yet');
        this.#move(session, 'doubt');
        void this.resolveOwner(session);
      }
      return 'not owned';
    }
    this.#own(session);
    return 'owned';
  }

  /**
   * Finds the owner of an unconfirmed session by writing its record until the outcome is known. Returns `owned` if it
   * is this broker. Takes the client lock for each attempt, so that the client can connect in between. Never rejects.
   */
  async resolveOwner(session: Session): Promise<'owned' | 'not owned'> {
    for (;;) {
      const outcome = await this.#registry.withLock(session.clientId, () => this.#tryToClaim(session));
      if (outcome !== 'unknown') return outcome;
      await pause(this.#deps.clock, CLAIM_RETRY_MS, this.#closed.signal);
      if (this.isClosed) return 'not owned';
    }
  }

  async #tryToClaim(session: Session): Promise<'owned' | 'not owned' | 'unknown'> {
    // A peer, possibly the sender, wrote the record first. Without a record, the session has simply ended.
    if (session.phase === 'ended') return session.hasRecord ? 'not owned' : 'owned';
    if (session.phase !== 'unconfirmed') return 'owned'; // its client has connected meanwhile
    const { will } = session;
    try {
      await session.writer.save();
    } catch (error) {
      if (afterFailedChange('claim', error) === 'release') this.release(session);
      else if (!this.isClosed) return 'unknown';
      // At shutdown the record may name this broker, so the messages are kept until a peer adopts the session.
      return 'not owned';
    }
    this.#own(session);
    await this.#resumeTimers(session);
    if (session.will !== will) await this.#writeRecord(session);
    return 'owned';
  }

  #own(session: Session): void {
    this.#move(session, 'own');
    this.#resumeCursors(session);
  }

  /** After a handover that did not complete, this broker commits the cursors again. */
  #resumeCursors({ durable }: Session): void {
    if (durable?.cursorState === 'suspended') this.#deps.cursors.resume(durable);
  }

  /**
   * Called when a record write was rejected, because a peer or a newer session has the record. Takes the lock. The
   * record writer has already closed any connection, so a session that is still connected is left to its detach().
   */
  fenced(writing: SessionToWrite): void {
    const session = this.#registry.get(writing.clientId);
    if (session !== writing) return; // already removed
    void this.#registry.withLock(session.clientId, async () => {
      if (session.phase !== 'ended' && session.phase !== 'connected') this.release(session);
    });
  }

  /** Removes a session that a peer owns, or whose record is gone. Its stored state remains. */
  release(session: Session, peers: MigrationKnowledge = { haveFilters: false }): void {
    const cause = this.#uncertainEnds.get(session);
    if (cause !== undefined && session.writer.isFoundRemoved) this.#recordDiscards(session, cause);
    else this.#deps.onReleasing(session, peers);
    this.#move(session, 'release');
    this.#wills.onMoved(session.clientId, session);
    this.#offlineWrites.withdraw(session);
    session.delivery.end();
    this.#deps.routing.onReleased(session, peers);
  }

  // Ending.

  /**
   * Ends the session of an offline client on an operator's request. An `unconfirmed` session ends only once
   * resolveOwner() has found that this broker owns it. Takes the client lock, and calls `beforeEnd` unless a CONNECT
   * or another end came first.
   */
  expireNow(session: Session, beforeEnd?: () => void): Promise<void> {
    return this.#registry.withLock(session.clientId, async () => {
      if (session.phase === 'connected' || session.phase === 'ended') return;
      beforeEnd?.();
      session.expirySeconds = 0;
      session.offlineSinceMs = this.#deps.clock.wallTime(); // an adoption may have put it in the future
      await this.#resumeTimers(session);
    });
  }

  #onExpired(session: Session): Promise<void> {
    return this.#registry.withLock(session.clientId, async () => {
      if (!canExpire(session)) return;
      if (session.expirySeconds > 0) this.expired++; // else it had already ended
      await this.#expire(session, undefined);
    });
  }

  /** Called when a pending will has been published or dropped. */
  async #onWillDone(session: Session): Promise<void> {
    if (this.isClosed) return; // left to the next start; the producer id deduplicates the will
    await this.#registry.withLock(session.clientId, () =>
      canExpire(session) && isOver(session) && session.will === undefined && session.lateWills === undefined
        ? this.#expire(session, undefined)
        : this.#writeRecord(session),
    );
  }

  /** Publishes the will, deletes the record and then removes the session. `link` is the connection that just closed. */
  async #expire(session: Session, link: LinkToClient | undefined): Promise<void> {
    this.#move(session, 'expire');
    // [MQTT-3.1.2-8]
    const will = session.will && (await this.#wills.publish(session, () => this.#onWillDone(session)));
    const awaits = will === 'waits' || session.lateWills !== undefined ? 'will' : await this.#deleteRecord(session);
    if (awaits === 'nothing') {
      await this.#erase(session, 'sessionExpired');
      return;
    }
    if (session.lifetime === 'transient') session.delivery.end();
    if (link !== undefined) await this.#deps.routing.onDetached(session);
    if (!isOver(session)) this.#elapsedSeconds.set(session, session.expirySeconds);
    session.expirySeconds = 0; // so that it is also expired after a restart
    this.#markOffline(session, 0);
    if (awaits === 'will') await this.#writeRecord(session);
    else this.#expiries.set(session, END_RETRY_MS);
  }

  /** Must precede all other cleanup, because a peer that finds the record would resume the session. */
  async #deleteRecord(session: Session): Promise<'nothing' | 'metadata'> {
    if (session.lifetime === 'transient' || !session.hasRecord) return 'nothing';
    try {
      await this.#removeRecord(session, 'sessionExpired');
    } catch (error) {
      const fields = { clientId: session.clientId, error: errorMessage(error) };
      this.#refusals.log(fields, 'the end of a session could not be recorded; retrying');
      if (isTransient(error)) this.#uncertainEnds.set(session, 'sessionExpired');
      if (afterFailedChange('expire', error) === 'keep') return 'metadata';
    }
    return 'nothing';
  }

  /**
   * Ends a session that is replaced by a new one, whether or not its will can be published. Errors: MetaError. After an
   * error, the session remains, because a broker that finds its record would resume it. [MQTT-3.1.2-4]
   */
  async discard(session: Session, cause: DiscardCause = 'sessionEnded'): Promise<void> {
    await this.#wills.publish(session, () => this.#onWillDone(session));
    if (session.durable !== undefined && session.hasRecord)
      await this.#removeRecord(session, cause).catch((error: unknown) => {
        const next = afterFailedChange('discard', error);
        if (next === 'release') this.release(session); // its cursors belong to a peer
        if (next !== 'keep') return;
        this.#uncertainEnds.set(session, cause);
        void this.#writeRecord(session); // its will, and perhaps its connection, is gone
        throw error;
      });
    if (session.phase !== 'ended') await this.#erase(session, cause);
  }

  #removeRecord(session: Session, cause: DiscardCause): Promise<void> {
    const hasEnded = isOver(session) && !this.#elapsedSeconds.has(session);
    return this.#deps.whileDeleting(session, hasEnded ? 'sessionEnded' : cause, () => session.writer.remove());
  }

  #recordDiscards(session: Session, cause: DiscardCause): void {
    const elapsedSeconds = this.#elapsedSeconds.get(session);
    if (elapsedSeconds === undefined) this.#deps.onDeleting(session, isOver(session) ? 'sessionEnded' : cause);
    else {
      session.expirySeconds = elapsedSeconds; // tells whether the server's limit has ended it
      this.#deps.onDeleting(session, 'sessionExpired');
    }
  }

  /** Removes a session and deletes its remaining stored state. */
  async #erase(session: Session, cause: DiscardCause): Promise<void> {
    this.#recordDiscards(session, cause);
    this.#move(session, 'delete');
    session.delivery.end();
    try {
      const removed = this.#deps.routing.onEnded(session);
      if (removed !== undefined) await removed;
    } catch (error) {
      const { clientId } = session;
      this.#deps.logger.error({ clientId, error: errorMessage(error) }, 'an ended session could not be removed');
    }
  }

  // Timers.

  /** Schedules the will and the expiry, or expires the session. `offlineMs` have already elapsed. */
  async #setTimers(session: Session, offlineMs: number): Promise<void> {
    if (session.phase === 'unconfirmed') return; // resolveOwner() sets them
    assert(canExpire(session), 'only an offline session can have timers'); // `ending`: it expires again below
    const leftMs = remainingMs(session, offlineMs, this.#deps);
    if (session.lifetime === 'transient' || leftMs <= 0) {
      await this.#expire(session, undefined);
      return;
    }
    this.#wills.resumeLate(session, () => this.#onWillDone(session));
    await this.#wills.connectionLost(session, offlineMs, () => this.#onWillDone(session));
    this.#expiries.set(session, leftMs);
  }

  /** A disconnect time that comes from an adoption may be up to SERVE_GRACE_MS in the future. */
  #resumeTimers(session: Session): Promise<void> {
    return this.#setTimers(session, this.#markOffline(session, -SERVE_GRACE_MS));
  }

  /**
   * Records the disconnect time unless it is known. Returns the time since then, but at least `minMs`, because the wall
   * clock may have moved back.
   */
  #markOffline(session: Session, minMs: number): number {
    session.offlineSinceMs ??= this.#deps.clock.wallTime();
    return Math.max(minMs, ageOf(this.#deps.clock, session.offlineSinceMs));
  }

  #stopTimers(session: Session): void {
    this.#expiries.cancel(session);
    this.#wills.cancelDelay(session);
  }

  // The session record.

  /** Returns whether the record still shows an offline client as connected. */
  isStoredAsConnected(clientId: string): boolean {
    return this.#offlineWrites.has(this.#registry.get(clientId));
  }

  /** Writes the record of an offline session now, in place of a deferred write. Errors: SESSION_FENCED, MetaError. */
  saveOffline(session: Session): Promise<void> {
    this.#offlineWrites.withdraw(session);
    return session.writer.save();
  }

  /** Schedules the write that marks the client as offline. */
  #deferOfflineWrite(session: Session): void {
    if (session.phase !== 'ended' && !this.isClosed)
      this.#offlineWrites.add(session, writeDelayFor(session.expirySeconds));
  }

  /** A failure is logged, and the next change retries the write. */
  async #writeRecord(session: Session): Promise<void> {
    const { durable, phase } = session;
    // A session with nothing in flight keeps its range of packet ids through a restart.
    if (phase === 'offline' && durable?.holdsPacketIds === false) session.nextPacketId = durable.nextPacketId;
    await session.writeChanges({ error: (fields, message) => this.#failures.log(fields, message) });
  }

  /**
   * Returns an epoch above all that this broker knows. Epochs increase across the sessions of a client id, although
   * nothing is stored for an ended session, so that their wills, QoS 2 handshakes and records can be told apart. The
   * counter is shared with the peers, because a client's next session may start on another broker.
   */
  #nextEpoch(): number {
    const { clock, cluster } = this.#deps;
    cluster.tickets.highest = Math.max(cluster.tickets.highest + 1, Math.floor(clock.wallTime()));
    return cluster.tickets.highest;
  }
}

function acknowledgedOn({ isStarted, session }: LinkToClient): Acknowledged {
  if (isStarted) return 'connection';
  return session.epoch === session.born ? 'nothing' : 'earlier-connection';
}

function canExpire({ phase }: Session): boolean {
  return phase === 'offline' || phase === 'ending';
}

/**
 * True if the session ends as soon as its will is published: no client is connected, and the session does not outlive
 * its connection.
 */
export function isOver({ link, lifetime, expirySeconds }: Session): boolean {
  return link === undefined && (lifetime === 'transient' || expirySeconds === 0);
}

/**
 * Returns whether the stored record is still sufficient for recovery after a reconnect, so that no write is needed.
 * Each connection has a new session epoch, but that epoch must be stored only if there is a will, or to outdate what a
 * standalone broker has saved before its restart.
 */
function isSufficient(before: SessionRecord, session: Session): boolean {
  const { username, loginPermissions, expirySeconds, will, lateWills, rewind } = session;
  if (rewind?.pending !== undefined || before.loginPermissions !== loginPermissions) return false;
  if (before.requestedExpirySeconds !== session.requestedExpirySeconds) return false;
  const isFirstSinceRestart = session.ticket === 0 && !isClustered(before);
  if (isFirstSinceRestart || before.nextPacketId !== session.nextPacketId) return false;
  const hasNoWill = will === undefined && lateWills === before.lateWills;
  return hasNoWill && before.username === username && before.expirySeconds === expirySeconds;
}
