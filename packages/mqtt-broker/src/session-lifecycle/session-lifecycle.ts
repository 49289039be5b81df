// The lifecycle of a session: claim, resume, go offline, end.
//
// All steps for a client id are serialized by the client lock, so that a client id has one live connection. The old
// connection is sent 0x8E before the new one is attached. [MQTT-3.1.4-3]
//
// Ending a session publishes its will and then removes its subscriptions, record, cursors and timers. If the will
// cannot be stored or the record cannot be deleted yet, this broker does not resume the session. Another broker may
// still find the record and adopt the session. In that case, all queued messages are still there.
//
// If the connection of a new session closes before CONNACK is sent, the session ends. Session Present is valid only for
// a client that knows about the session. [MQTT-3.2.2-4] resume-or-discard.ts handles the same case after a crash.
//
// After close() no timer runs or is set, because a peer may own the sessions by then.

import { assert } from '@robustmq/stdx/assert';
import { ageOf, type Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';
import { SERVE_GRACE_MS } from '../cluster/broker-membership.js';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import type { MigrationKnowledge } from '../cluster/filter-announcer.js';
import type { ConnectTicket, HandoverOutcome } from '../cluster/session-takeover.js';
import type { AttachRequest, DetachReason } from '../engine-api/engine-contract.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { CursorCommitter } from '../session/cursor-committer.js';
import { DeferredOfflineWrites, writeDelayFor } from '../session/deferred-offline-writes.js';
import { ExpiryTimers, remainingMs, setOfflineExpiries, warnIfClockIsBehind } from '../session/expiry-timers.js';
import { isOutcomeUnknown } from '../session/meta-write-batcher.js';
import type { Qos2SessionLog } from '../session/qos2-session-log.js';
import type { LinkToClient, Session } from '../session/session.js';
import { holderFor, type SessionRecord } from '../session/session-record.js';
import { isFenced, isTransient, type SessionToWrite } from '../session/session-record-writer.js';
import type { StaleRecordCleanup } from '../session/stale-record-cleanup.js';
import type { WillPublisher } from '../will/will-publisher.js';
import type { ClientIdTakeover, NewOwner } from './client-id-takeover.js';
import type { PendingWrites } from './migration/pending-writes.js';
import { resumeOrDiscard } from './resume-or-discard.js';
import type { SessionRegistry } from './session-registry.js';
import type { SessionRewinder } from './session-rewinder.js';
import type { SessionRouting } from './session-routing.js';

/** Sessions taken offline concurrently at startup. After a crash, each connected client needs a metadata write. */
const STARTUP_CONCURRENCY = 256;
/** Retry delay for ending a session whose record could not be deleted. */
const END_RETRY_MS = 5000;

/**
 * How far to advance the session epoch after a failed handover, so that it exceeds the epochs that the requester may
 * have used. A requester that runs an older version uses up to two: one when the session arrives, and one for the
 * connection.
 */
const RECEIVER_EPOCHS = 3;

interface SessionLifecycleDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly cluster: Pick<ClusterFacade, 'epoch' | 'tickets' | 'mayBeEvicted'>;
  readonly registry: SessionRegistry;
  readonly routing: SessionRouting;
  readonly wills: WillPublisher;
  readonly takeover: ClientIdTakeover;
  readonly rewinder: SessionRewinder;
  readonly cursors: Pick<CursorCommitter, 'resume'>;
  readonly sessionLog: Pick<Qos2SessionLog, 'appendState'>;
  readonly recordCleanup: StaleRecordCleanup;
  readonly pendingWrites: PendingWrites;
}

/** The peer's response to a transfer. `unsent` and `fenced` mean that the session could not be sent. */
export type TransferOutcome = HandoverOutcome | { readonly is: 'unsent' | 'fenced' };

export class SessionLifecycle {
  readonly #deps: SessionLifecycleDeps;
  readonly #registry: SessionRegistry;
  readonly #wills: WillPublisher;
  readonly #refusals: LimitedLog;
  readonly #failures: LimitedLog;
  /** Sessions that a peer may still own. This broker must not run their timers. */
  readonly #arriving = new Set<Session>();
  readonly #offlineWrites: DeferredOfflineWrites<Session>;
  readonly #expiries: ExpiryTimers<Session>;
  #state: 'open' | 'closed' = 'open';
  online = 0;
  onlineMost = 0;
  expired = 0;

  constructor(deps: SessionLifecycleDeps) {
    const { clock, logger, registry } = deps;
    this.#deps = deps;
    this.#registry = registry;
    this.#wills = deps.wills;
    this.#refusals = new LimitedLog(clock, logger, { level: 'warn' });
    this.#failures = new LimitedLog(clock, logger, { level: 'error' });
    this.#expiries = new ExpiryTimers(clock, {
      sessions: () => registry.values(),
      onDue: (session) => this.#onExpired(session),
    });
    this.#offlineWrites = new DeferredOfflineWrites(clock, (session) => this.writeRecord(session));
  }

  get isClosed(): boolean {
    return this.#state === 'closed';
  }

  detach(link: LinkToClient, reason: DetachReason): Promise<void> {
    this.#deps.takeover.onEnded(link, reason);
    return this.#registry.withLock(link.session.clientId, () => this.disconnect(link, reason));
  }

  async disconnect(link: LinkToClient, reason: DetachReason): Promise<void> {
    const { session } = link;
    if (session.link !== link) return; // already taken over
    const { will, expirySeconds } = session;
    await this.#leave(link, reason);
    const isOnlyOffline = session.phase === 'open' && will === undefined && session.expirySeconds === expirySeconds;
    if (isOnlyOffline && this.#state === 'open') this.deferOfflineWrite(session);
    else await this.writeRecord(session);
  }

  /** Schedules a deferred write that marks the client as offline. Until then the record shows it as connected. */
  deferOfflineWrite(session: Session): void {
    if (this.#state === 'open') this.#offlineWrites.add(session, writeDelayFor(session.expirySeconds));
  }

  /** Writes the record of an offline session now, in place of a deferred write. Errors: SESSION_FENCED, MetaError. */
  saveOffline(session: Session): Promise<void> {
    this.#offlineWrites.withdraw(session);
    return session.writer.save();
  }

  /** Registers a session loaded at startup. Its subscriptions are active, but its timers are not set yet. */
  restored(session: Session, record: SessionRecord): void {
    session.restoreFrom(record);
    this.#add(session);
  }

  /** Registers a session from another broker. Requires the client lock, and that the client has no local session. */
  receive(session: Session, record: SessionRecord): void {
    // Choose an epoch above all that the session has used. The record's epoch may be too low, because not every
    // reconnect is written (see isSame()). This broker's session log may also contain higher epochs from an earlier
    // attempt to adopt the session.
    const epoch = Math.max(record.epoch + 1, this.#nextEpoch());
    session.restoreFrom({ ...record, epoch, holder: { broker: this.#deps.cluster.epoch, since: epoch } });
    this.#add(session);
    this.#arriving.add(session);
    this.#wills.resumeLate(session, () => this.#onWillDone(session));
  }

  isArriving(session: Session): boolean {
    return this.#arriving.has(session);
  }

  /** Called once the record of a received session names this broker. */
  arrived(session: Session): void {
    this.#arriving.delete(session);
    // The handover did not complete, so this broker commits the cursors again.
    if (session.durable?.cursorState === 'lent') this.#deps.cursors.resume(session.durable);
  }

  /** Hands a session to the broker `requester`. Returns `unresolved` if the owner is unknown afterwards. */
  async handOver(
    session: Session,
    requester: number,
    transfer: () => Promise<TransferOutcome>,
  ): Promise<'resolved' | 'unresolved'> {
    this.#wills.cancelDelay(session); // the client has reconnected [MQTT-3.1.3-9]
    await this.#deps.pendingWrites.settled(session.clientId); // preserves the client's publish order
    session.expiryTimer?.cancel();
    session.expiresAtMs = undefined;
    this.#wills.persistDue(session);
    this.#offlineWrites.withdraw(session); // the record must not change while the peer writes it
    const outcome = await transfer();
    if (outcome.is === 'taken' || outcome.is === 'fenced') {
      this.release(session, outcome.is === 'taken' ? 'know' : 'may not know');
      return 'resolved';
    }
    if (outcome.is !== 'unsent') {
      session.epoch = Math.max(session.epoch + RECEIVER_EPOCHS, this.#nextEpoch());
      // The requester may have written the record first.
      if (outcome.is === 'returned')
        session.writer.doubt({ broker: requester, epoch: outcome.epoch ?? Number.MAX_VALUE });
      try {
        await session.writer.save(); // a late claim by the requester now fails
      } catch (error) {
        if (isFenced(error)) {
          this.release(session);
          return 'resolved';
        }
        const fields = { clientId: session.clientId, error: errorMessage(error) };
        this.#deps.logger.warn(fields, 'the owner of a session that a peer requested is not known yet');
        this.#arriving.add(session);
        return 'unresolved';
      }
      this.arrived(session);
    }
    await this.resumeTimers(session);
    await this.writeRecord(session); // the record may still show it connected, with a will
    return 'resolved';
  }

  /** Called when a record write was rejected because a peer owns the session or a new session replaced it. */
  fenced(writing: SessionToWrite): void {
    const session = this.#registry.get(writing.clientId);
    if (session !== writing) return; // already removed
    void this.#registry.withLock(session.clientId, async () => {
      if (session.phase === 'open' && session.link === undefined) this.release(session);
    });
  }

  /** Releases a session that a peer owns. */
  release(session: Session, peers: MigrationKnowledge = 'may not know'): void {
    assert(session.link === undefined, 'a migrating session must be disconnected');
    this.#offlineWrites.withdraw(session);
    session.expiryTimer?.cancel();
    session.expiresAtMs = undefined;
    this.#wills.cancelDelay(session);
    session.phase = 'ended';
    this.#remove(session);
    session.delivery.end();
    this.#deps.routing.onReleased(session, peers);
  }

  /** Sets the timers of a session that a peer owned or may have owned. Requires the client lock. */
  async resumeTimers(session: Session): Promise<void> {
    session.offlineSinceMs ??= this.#deps.clock.wallTime();
    // The wall clock may have moved backwards.
    await this.#goOffline(session, Math.max(-SERVE_GRACE_MS, ageOf(this.#deps.clock, session.offlineSinceMs)));
  }

  /** Sets the timers of all sessions at startup. Clients recorded as connected count as disconnected from now. */
  async startTimers(onProgress?: (text: string) => void): Promise<void> {
    const { clock, logger } = this.#deps;
    warnIfClockIsBehind(this.#registry.values(), { nowMs: clock.wallTime(), logger });
    const remaining = setOfflineExpiries(this.#expiries, this.#registry.values(), clock);
    for (let i = 0; i < remaining.length; i += STARTUP_CONCURRENCY) {
      onProgress?.(`scheduling wills and session expiry, ${i} of ${remaining.length} sessions so far`);
      await Promise.all(remaining.slice(i, i + STARTUP_CONCURRENCY).map((session) => this.#startTimer(session)));
    }
  }

  async #startTimer(session: Session): Promise<void> {
    const since = session.offlineSinceMs;
    session.offlineSinceMs ??= this.#deps.clock.wallTime();
    const offlineMs = Math.max(0, ageOf(this.#deps.clock, session.offlineSinceMs)); // the clock may have moved back
    const hadWill = session.will !== undefined;
    await this.#registry.withLock(session.clientId, () => this.#goOffline(session, offlineMs));
    const wasConnected = since === undefined;
    if (wasConnected && !hadWill)
      this.#offlineWrites.add(session, 'soon'); // deferred, because after a crash this may be every client
    else if (wasConnected || hadWill !== (session.will !== undefined)) await this.writeRecord(session);
  }

  /** Closes all connections and stops the session timers. Sessions and timers resume after the next start. */
  async close(): Promise<void> {
    this.#state = 'closed';
    this.#wills.close();
    this.#expiries.close();
    for (const session of this.#registry.values()) {
      session.delivery.detach(); // first, so that wills published below are queued in the log
      session.expiryTimer?.cancel();
      this.#wills.cancelDelay(session);
    }
    const left: Promise<void>[] = []; // concurrent, or many clients would exceed the shutdown timeout
    for (const session of this.#registry.values()) {
      const { link } = session;
      if (link === undefined) continue;
      link.port.disconnect(ReasonCode.serverShuttingDown);
      left.push(this.detach(link, { kind: 'lost', cause: 'the broker is closing' }));
    }
    await Promise.all(left);
    await this.#registry.settled();
    await this.#offlineWrites.close();
    for (const session of this.#registry.values()) if (session.hasRecord) session.writer.close();
  }

  /** Returns whether the session record still shows the offline client as connected. */
  isStoredAsConnected(clientId: string): boolean {
    return this.#offlineWrites.has(this.#registry.get(clientId));
  }

  /**
   * Assigns the session to a CONNECT and confirms ownership, which must precede CONNACK. Returns undefined if there is
   * nothing to wait for. Errors: those of SessionRecordWriter.save().
   */
  connect(session: Session, request: AttachRequest, isWanted: (() => boolean) | undefined): Promise<void> | undefined {
    const before = this.#registry.get(session.clientId) === session ? session.record() : undefined;
    const isStoredAsConnected = this.#offlineWrites.withdraw(session);
    this.#beginConnection(session, request);
    const record = isStoredAsConnected && isSame(before, session) ? 'stays' : 'changes';
    const claimed = record === 'stays' ? this.#checkNotEvicted(session) : saveIfStored(session, isWanted);
    return claimed && this.#claim(claimed, session, { before, record });
  }

  /**
   * Confirms ownership before a session is resumed without a record write. Returns undefined if no peer can have
   * adopted the session. Otherwise appends to the session log. That append fails if this broker is fenced.
   */
  #checkNotEvicted({ clientId, epoch }: Session): Promise<void> | undefined {
    const { cluster, sessionLog } = this.#deps;
    return cluster.mayBeEvicted ? sessionLog.appendState({ kind: 'state', clientId, epoch, kept: [] }) : undefined;
  }

  /** Assigns the session to the new connection, in memory only. */
  #beginConnection(session: Session, { port, connect: { will }, sessionExpirySeconds }: AttachRequest): void {
    session.expiryTimer?.cancel();
    session.expiresAtMs = undefined; // the connection may outlast the old expiry
    this.#wills.cancelDelay(session);
    session.username = port.username;
    session.expirySeconds = sessionExpirySeconds;
    session.offlineSinceMs = undefined;
    if (session.born === 0) session.born = this.#nextEpoch();
    session.epoch = Math.max(session.epoch + 1, session.born);
    session.holder ??= holderFor(this.#deps.cluster.epoch, session.epoch);
    assert(Number.isSafeInteger(session.epoch), 'the epoch must be a safe integer');
    this.#wills.replace(session, will && { will, username: port.username, epoch: session.epoch });
    this.#add(session);
  }

  admit(link: LinkToClient, ticket: ConnectTicket): void {
    const { session } = link;
    assert(this.#registry.get(session.clientId) === session, 'a connected session must be registered');
    assert(session.link === undefined, 'a client id must have only one connection');
    session.link = link;
    session.ticket = ticket.number;
    session.connectMs = Math.floor(ticket.sinceMs);
    this.online++;
    this.onlineMost = Math.max(this.onlineMost, this.online);
    assert(this.online <= this.#registry.size, 'online sessions must not exceed the total');
  }

  #add(session: Session): void {
    if (this.#registry.get(session.clientId) !== session) this.#registry.add(session);
  }

  #remove(session: Session): void {
    const { tickets } = this.#deps.cluster;
    this.#registry.remove(session);
    this.#arriving.delete(session);
    tickets.highest = Math.max(tickets.highest, session.epoch); // the last epoch may be ahead of the clock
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

  /**
   * Frees a client id for a new connection, on this broker or on a peer: closes the old connection, and discards the
   * session unless it can be resumed. Returns the session to resume, if any. A delayed will is cancelled if the new
   * connection is admitted (MQTT5 §3.1.3.2.2), and becomes due otherwise. Errors: as for discard().
   */
  async takeOver(session: Session, owner: NewOwner): Promise<Session | undefined> {
    const { takeover } = this.#deps;
    const next = resumeOrDiscard(session, owner, this.#wills, this.#refusals);
    const { link } = session;
    if (link !== undefined) {
      const drained = takeover.lastPackets(link);
      const reason = (drained && (await drained)) ?? takeover.report(link, owner);
      const left = this.#leave(link, reason); // first, so that the connection's own detach is a no-op
      link.port.disconnect(ReasonCode.sessionTakenOver);
      await left; // no write: the new connection or the session's end writes next
    }
    if (session.phase === 'ended') return undefined;
    if (next === 'resume' && !isOver(session)) return session;
    await this.discard(session); // [MQTT-3.1.2-4]
    return undefined;
  }

  /**
   * Waits until ownership is confirmed, which must precede CONNACK. On failure, rolls a resumed session back to
   * `before`.
   */
  async #claim(
    claimed: Promise<void>,
    session: Session,
    { before, record }: { readonly before: SessionRecord | undefined; readonly record: 'stays' | 'changes' },
  ): Promise<void> {
    try {
      await claimed;
      this.arrived(session);
      if (session.rewind?.pending !== undefined) await this.#deps.rewinder.complete(session);
    } catch (error) {
      // Roll the session back. The client is refused and retries.
      if (before === undefined) {
        this.#remove(session);
        session.phase = 'ended';
        // StaleRecordCleanup retries the deletion. The client gets the original error.
        if (isOutcomeUnknown(error)) this.#deps.recordCleanup.remove(session.writer).catch(() => {});
      } else {
        const { epoch, holder } = session; // may have been written already
        const offlineSinceMs = before.offlineSinceMs ?? this.#deps.clock.wallTime();
        session.restoreFrom({ ...before, epoch, holder, offlineSinceMs });
        await this.#goOffline(session, Math.max(0, ageOf(this.#deps.clock, offlineSinceMs)));
        // If the claim tried to change the record, the record writer repairs it. Otherwise schedule the offline write.
        if (record === 'stays' && session.phase === 'open') this.deferOfflineWrite(session);
      }
      throw error;
    }
  }

  /** Detaches a connection from its session. If the session continues, the caller must write its record. */
  async #leave(link: LinkToClient, reason: DetachReason): Promise<void> {
    const { session } = link;
    assert(session.link === link, 'a connection must be retired only once');
    // A new session ends if its client never received CONNACK. Otherwise the client's next CONNACK would have Session
    // Present set, and the client would assume that its previous session still exists.
    const isUntold = !link.isStarted && session.epoch === session.born;
    if (isUntold || (!link.isStarted && link.port.version !== 5)) this.#wills.discard(session); // MQTT3 §3.1.2.5
    link.retire();
    session.link = undefined;
    this.online--;
    assert(this.online >= 0, 'the online count must not be negative');
    session.delivery.detach();
    if (reason.kind === 'disconnect') {
      session.expirySeconds = reason.sessionExpirySeconds ?? session.expirySeconds;
      if (reason.keepsWill === 'no') this.#wills.discard(session); // [MQTT-3.14.4-3]
    }
    if (session.lifetime === 'transient' || session.expirySeconds === 0 || isUntold) {
      await this.#end(session, link);
      return;
    }
    await this.#deps.routing.onDetached(session, link);
    session.offlineSinceMs = this.#deps.clock.wallTime();
    await this.#goOffline(session, 0);
  }

  /** Schedules the will and the session expiry. `offlineMs` have already elapsed. */
  async #goOffline(session: Session, offlineMs: number): Promise<void> {
    assert(session.link === undefined, 'an offline session must have no connection');
    assert(session.phase === 'open', 'an offline session must be open');
    if (this.#arriving.has(session)) return; // a peer may own it: see resolveUnadmitted()
    const leftMs = remainingMs(session, offlineMs);
    if (session.lifetime === 'transient' || leftMs <= 0) {
      await this.#end(session, undefined);
      return;
    }
    this.#wills.resumeLate(session, () => this.#onWillDone(session));
    await this.#wills.connectionLost(session, offlineMs, () => this.#onWillDone(session));
    this.#expiries.set(session, leftMs);
  }

  #onExpired(session: Session): void {
    void this.#registry.withLock(session.clientId, async () => {
      if (session.link !== undefined || session.phase !== 'open') return;
      if (session.expirySeconds > 0) this.expired++; // else it had already ended
      await this.#end(session, undefined);
    });
  }

  /** Writes the session record. A failure is logged, and the next change retries the write. */
  async writeRecord(session: Session): Promise<void> {
    await session.writeChanges({ error: (fields, message) => this.#failures.say(fields, message) });
  }

  /** Ends an expired session. It is erased after its will is published and its record is deleted. */
  async #end(session: Session, link: LinkToClient | undefined): Promise<void> {
    if (session.phase === 'ended') return;
    assert(session.link === undefined, 'an expired session must have no connection');
    session.expiryTimer?.cancel();
    // [MQTT-3.1.2-8]
    const will = session.will && (await this.#wills.publish(session, () => this.#onWillDone(session)));
    const awaits =
      will === 'waits' || session.lateWills !== undefined ? 'will' : await deleteRecord(session, this.#refusals);
    if (awaits === 'nothing') {
      await this.#erase(session, link);
      return;
    }
    if (session.lifetime === 'transient') session.delivery.end();
    if (link !== undefined) await this.#deps.routing.onDetached(session, link);
    session.expirySeconds = 0; // so that it is also expired after a restart
    session.offlineSinceMs ??= this.#deps.clock.wallTime();
    if (awaits === 'will') await this.writeRecord(session);
    else this.#expiries.set(session, END_RETRY_MS);
  }

  /** Called when a pending will has been published or dropped. */
  #onWillDone(session: Session): void {
    if (this.#state === 'closed') return; // left to the next start; the producer id deduplicates the will
    void this.#registry.withLock(session.clientId, () =>
      isOver(session) && session.will === undefined && session.lateWills === undefined
        ? this.#end(session, undefined)
        : this.writeRecord(session),
    );
  }

  /**
   * Ends a session that is replaced by a new one, whether or not its will can be published. Errors: MetaError. After an
   * error, the session remains, because a broker that finds its record would resume it. [MQTT-3.1.2-4]
   */
  async discard(session: Session): Promise<void> {
    await this.#wills.publish(session, () => this.#onWillDone(session));
    if (session.durable !== undefined && session.hasRecord)
      await session.writer.remove().catch((error: unknown) => {
        if (isFenced(error)) this.release(session); // its cursors belong to a peer
        if (!isTransient(error)) return; // a peer owns the record, or it is unreadable
        void this.writeRecord(session); // its will, and perhaps its connection, is gone
        throw error;
      });
    await this.#erase(session, undefined);
  }

  async #erase(session: Session, link: LinkToClient | undefined): Promise<void> {
    if (session.phase === 'ended') return;
    assert(session.link === undefined, 'a session must end after its connection');
    session.expiryTimer?.cancel();
    session.phase = 'ended';
    this.#remove(session);
    session.delivery.end();
    try {
      const removed = this.#deps.routing.onEnded(session, link);
      if (removed !== undefined) await removed;
    } catch (error) {
      const { clientId } = session;
      this.#deps.logger.error({ clientId, error: errorMessage(error) }, 'an ended session could not be removed');
    }
  }
}

/**
 * Writes the session record with its new epoch, which fences any previous owner. Returns undefined if the session needs
 * no record. Errors: those of SessionRecordWriter.save().
 */
function saveIfStored(session: Session, isWanted: (() => boolean) | undefined): Promise<void> | undefined {
  const isWorthKeeping = session.lifetime === 'durable' || session.will !== undefined || session.hasRecord;
  return isWorthKeeping ? session.writer.save(isWanted) : undefined;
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
 * Each connection has a new session epoch, but that epoch must be stored only if there is a will.
 */
function isSame(
  before: SessionRecord | undefined,
  { username, expirySeconds, will, lateWills, rewind }: Session,
): boolean {
  if (rewind?.pending !== undefined) return false;
  const hasNoWill = will === undefined && lateWills === before?.lateWills;
  return hasNoWill && before?.username === username && before?.expirySeconds === expirySeconds;
}

/**
 * Deletes the session record. This must precede all other cleanup, because a peer that finds the record would resume
 * the session.
 */
async function deleteRecord(session: Session, refusals: LimitedLog): Promise<'nothing' | 'metadata'> {
  if (session.lifetime === 'transient' || !session.hasRecord) return 'nothing';
  try {
    await session.writer.remove();
  } catch (error) {
    const fields = { clientId: session.clientId, error: errorMessage(error) };
    refusals.say(fields, 'the end of a session could not be recorded; retrying');
    // If fenced, a peer owns the session and fenced() releases it.
    if (isTransient(error) || isFenced(error)) return 'metadata';
  }
  return 'nothing';
}
