// Holds the sessions of this broker and manages their lifecycle: claim, resume, go offline, end. `attach()` is the
// session-related part of CONNECT.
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
import type { ChurnMap } from '@robustmq/stdx/churn-map';
import { ageOf } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';
import { SERVE_GRACE_MS } from '../cluster/broker-membership.js';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import type { MigrationKnowledge } from '../cluster/filter-announcer.js';
import type { ConnectTicket, HandOverSession, PeerSessionRequest } from '../cluster/session-takeover.js';
import type { AttachOutcome, AttachRequest, DetachReason, LinkToSession } from '../engine-api/engine-contract.js';
import { CLOSED_BEFORE_CONNACK } from '../engine-api/engine-contract.js';
import { wireProfile } from '../protocol/encode.js';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import { ClientLock } from '../session/client-id-lock.js';
import { DeferredOfflineWrites, writeDelayFor } from '../session/deferred-offline-writes.js';
import { ExpiryTimers, remainingMs, setOfflineExpiries, warnIfClockIsBehind } from '../session/expiry-timers.js';
import { isOutcomeUnknown } from '../session/meta-write-batcher.js';
import type { LinkToClient, Session } from '../session/session.js';
import { holderFor, type SessionRecord } from '../session/session-record.js';
import { isFenced, isTransient, type SessionToWrite } from '../session/session-record-writer.js';
import { addressOf } from '../transport/transport.js';
import type { WillPublisher } from '../will/will-publisher.js';
import { ClientIdTakeover } from './client-id-takeover.js';
import { checkIsNewest, checkIsWaiting, checkSessionLimit } from './connect-checks.js';
import { handOverSession, logHandoverFailure } from './migration/session-sender.js';
import { resumeOrDiscard } from './resume-or-discard.js';
import type { SessionServices, SessionServicesDeps } from './session-component-wiring.js';
import { SessionEpochs } from './session-epochs.js';
import { SessionFactory } from './session-factory.js';
import { deleteRecord, isOver, isSame, lifetimeOf, type NewOwner, saveIfStored } from './session-lifetime-rules.js';
import { type LinkOwner, type SessionLinkDeps, SessionPacketHandler } from './session-packet-handler.js';
import { completeRewind } from './session-rewind.js';

/** Sessions taken offline concurrently at startup. After a crash, each connected client needs a metadata write. */
const STARTUP_CONCURRENCY = 256;
/** Retry delay for ending a session whose record could not be deleted. */
const END_RETRY_MS = 5000;

/** Finds sessions on peers (session-fetcher.ts). */
export interface RemoteSessions {
  /** Attaches a client whose session may be on a peer. Requires the client lock. */
  attach(request: AttachRequest): Promise<AttachOutcome>;
  /** Determines the session's owner, which is the broker that can write its record. */
  locate(session: Session): void;
}

/** The sessions of one broker, by client id. */
export class SessionRegistry implements LinkOwner {
  readonly factory: SessionFactory;
  /** Set after construction and before clients connect, because it depends on this registry. */
  remote!: RemoteSessions;
  readonly #deps: SessionServicesDeps;
  readonly #services: SessionServices;
  readonly #wills: WillPublisher;
  readonly #others: ClusterFacade;
  readonly #linkDeps: SessionLinkDeps;
  readonly #refusals: LimitedLog;
  readonly #takeovers: ClientIdTakeover;
  readonly #failures: LimitedLog;
  readonly #sessions: ChurnMap<string, Session>;
  /** Sessions that a peer may still own. This broker must not run their timers. */
  readonly #arriving = new Set<Session>();
  readonly #clientLock = new ClientLock();
  readonly #offlineWrites: DeferredOfflineWrites<Session>;
  readonly #epochs: SessionEpochs;
  readonly #expiries: ExpiryTimers<Session>;
  #state: 'open' | 'closed' = 'open';
  /** Number of persistent sessions. */
  durable = 0;
  online = 0;
  onlineMost = 0;
  expired = 0;

  constructor(services: SessionServices) {
    const { deps, wills, sessions } = services;
    const { messages } = deps;
    this.#deps = deps;
    this.#services = services;
    this.#wills = wills;
    this.#sessions = sessions;
    this.#others = deps.cluster.others;
    this.factory = new SessionFactory({
      ...deps,
      ...messages,
      handshakes: services.handshakes,
      onCapacity: (session) => services.onCapacity(session),
      onFenced: (writing) => this.fenced(writing),
    });
    const { subscriptions, unreleased, handshakes } = services;
    const parts = { subscriptions, unreleased, handshakes, services: services, sessions: this };
    this.#linkDeps = { ...deps, ...messages, publishPath: messages.path, ...parts };
    this.#refusals = new LimitedLog(deps.clock, deps.logger, { level: 'warn' });
    this.#expiries = new ExpiryTimers(deps.clock, {
      sessions: () => this.values(),
      onDue: (session) => this.#onExpired(session),
    });
    this.#offlineWrites = new DeferredOfflineWrites(deps.clock, (session) => this.writeRecord(session));
    this.#takeovers = new ClientIdTakeover(deps);
    this.#failures = new LimitedLog(deps.clock, deps.logger, { level: 'error' });
    this.#epochs = new SessionEpochs(deps.clock, this.#others.tickets);
  }

  get isClosed(): boolean {
    return this.#state === 'closed';
  }

  get size(): number {
    return this.#sessions.size;
  }

  values(): IterableIterator<Session> {
    return this.#sessions.values();
  }

  get(clientId: string): Session | undefined {
    return this.#sessions.get(clientId);
  }

  drawTicket(): ConnectTicket {
    return this.#others.takeover.allocateTicket();
  }

  async attach(request: AttachRequest): Promise<AttachOutcome> {
    const { connect, ticket } = request;
    const { clientId } = connect;
    this.#others.takeover.begin(clientId, ticket);
    try {
      return await this.#clientLock.take(clientId, () => this.#attachLocked(request));
    } finally {
      this.#others.takeover.end(clientId, ticket);
    }
  }

  /**
   * Attaches the client. If the client has disconnected meanwhile, it is detached again before the lock is released.
   * Its next CONNECT then finds a valid record.
   */
  async #attachLocked(request: AttachRequest): Promise<AttachOutcome> {
    checkIsWaiting(request);
    const outcome = await this.remote.attach(request);
    const link = this.get(request.connect.clientId)?.link;
    if (link !== undefined && !request.isWaiting()) await this.#depart(link, CLOSED_BEFORE_CONNACK);
    return outcome;
  }

  detach(link: LinkToClient, reason: DetachReason): Promise<void> {
    this.#takeovers.onEnded(link, reason);
    return this.#clientLock.take(link.session.clientId, () => this.#depart(link, reason));
  }

  async #depart(link: LinkToClient, reason: DetachReason): Promise<void> {
    const { session } = link;
    if (session.link !== link) return; // already taken over
    const { will, expirySeconds } = session;
    await this.#leave(link, reason);
    const isOnlyOffline = session.state === 'open' && will === undefined && session.expirySeconds === expirySeconds;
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
    assert(!this.#sessions.has(session.clientId), 'a client must have only one session');
    // Choose an epoch above all that the session has used. The record's epoch may be too low, because not every
    // reconnect is written (see isSame()). This broker's session log may also contain higher epochs from an earlier
    // attempt to adopt the session.
    const epoch = Math.max(record.epoch + 1, this.#epochs.next());
    session.restoreFrom({ ...record, epoch, holder: { broker: this.#others.epoch, since: epoch } });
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
    if (session.durable?.cursorState === 'lent') this.#deps.messages.cursors.resume(session.durable);
  }

  /** Runs a step under the client lock, after all pending steps for that client. */
  withLock<T>(clientId: string, step: () => Promise<T>): Promise<T> {
    return this.#clientLock.take(clientId, step);
  }

  /** Hands a session to the peer that its client has connected to (see HandOverSession). Never rejects. */
  async handOver(request: PeerSessionRequest, hand: Parameters<HandOverSession>[1]): Promise<void> {
    const { clientId } = request;
    const onFailed = (error: unknown) => logHandoverFailure(this.#deps.logger, clientId, error);
    await this.withLock(clientId, () => this.#handOver(request, hand)).catch(onFailed);
  }

  async #handOver(request: PeerSessionRequest, hand: Parameters<HandOverSession>[1]): Promise<void> {
    const { clientId, cleanStart, username, asker } = request;
    if (this.#state === 'closed') return; // a peer adopts the session after this broker stops
    const next = resumeOrDiscard(this.get(clientId), { cleanStart, username }, this.#wills, this.#refusals);
    await this.#takeOver({ clientId, username, address: 'another node' });
    const session = await this.#findSession(clientId, next);
    if (session !== undefined) this.#wills.cancelDelay(session); // the client has reconnected [MQTT-3.1.3-9]
    await this.#services.pendingWrites.settled(clientId); // preserves the client's publish order
    if (session === undefined) {
      await hand(undefined);
      return;
    }
    session.expiryTimer?.cancel();
    session.expiresAtMs = undefined;
    this.#wills.persistDue(session);
    this.#offlineWrites.withdraw(session); // the record must not change while the peer writes it
    const above = () => this.#epochs.next();
    const outcome = await handOverSession(session, { hand, asker, above }, this.#deps);
    if (outcome === 'taken' || outcome === 'gone') {
      this.release(session, outcome === 'taken' ? 'know' : 'may not know');
    } else if (outcome === 'unknown') {
      this.#arriving.add(session);
      this.remote.locate(session);
    } else {
      if (outcome === 'kept') this.arrived(session);
      await this.resumeTimers(session);
      await this.writeRecord(session); // the record may still show it connected, with a will
    }
  }

  /** Called when a record write was rejected because a peer owns the session or a new session replaced it. */
  fenced(writing: SessionToWrite): void {
    const session = this.#sessions.get(writing.clientId);
    if (session !== writing) return; // already removed
    void this.withLock(session.clientId, async () => {
      if (session.state === 'open' && session.link === undefined) this.release(session);
    });
  }

  /** Releases a session that a peer owns. */
  release(session: Session, others: MigrationKnowledge = 'may not know'): void {
    assert(session.link === undefined, 'a migrating session must be disconnected');
    this.#offlineWrites.withdraw(session);
    session.expiryTimer?.cancel();
    session.expiresAtMs = undefined;
    this.#wills.cancelDelay(session);
    session.state = 'ended';
    this.#remove(session);
    session.delivery.end();
    this.#services.onReleased(session, others);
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
    warnIfClockIsBehind(this.#sessions.values(), { nowMs: clock.wallTime(), logger });
    const others = setOfflineExpiries(this.#expiries, this.#sessions.values(), clock);
    for (let i = 0; i < others.length; i += STARTUP_CONCURRENCY) {
      onProgress?.(`scheduling wills and session expiry, ${i} of ${others.length} sessions so far`);
      await Promise.all(others.slice(i, i + STARTUP_CONCURRENCY).map((session) => this.#startTimer(session)));
    }
  }

  async #startTimer(session: Session): Promise<void> {
    const since = session.offlineSinceMs;
    session.offlineSinceMs ??= this.#deps.clock.wallTime();
    const offlineMs = Math.max(0, ageOf(this.#deps.clock, session.offlineSinceMs)); // the clock may have moved back
    const hadWill = session.will !== undefined;
    await this.#clientLock.take(session.clientId, () => this.#goOffline(session, offlineMs));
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
    for (const session of this.#sessions.values()) {
      session.delivery.detach(); // first, so that wills published below are queued in the log
      session.expiryTimer?.cancel();
      this.#wills.cancelDelay(session);
    }
    const left: Promise<void>[] = []; // concurrent, or many clients would exceed the shutdown timeout
    for (const session of this.#sessions.values()) {
      const { link } = session;
      if (link === undefined) continue;
      link.port.disconnect(ReasonCode.serverShuttingDown);
      left.push(this.detach(link, { kind: 'lost', cause: 'the broker is closing' }));
    }
    await Promise.all(left);
    await this.#clientLock.settled();
    await this.#offlineWrites.close();
    for (const session of this.#sessions.values()) if (session.hasRecord) session.writer.close();
  }

  /** Returns the ticket of the latest CONNECT that was attached to this client's local session. */
  ticketOf(clientId: string): ConnectTicket | undefined {
    const session = this.#sessions.get(clientId);
    return session && { number: session.ticket, sinceMs: session.connectMs };
  }

  /** Returns whether the session record still shows the offline client as connected. */
  isStoredAsConnected(clientId: string): boolean {
    return this.#offlineWrites.has(this.#sessions.get(clientId));
  }

  /** Attaches a client whose session is local or does not exist. Requires the client lock. */
  async attachLocal(request: AttachRequest): Promise<AttachOutcome> {
    if (this.#state === 'closed') throw new MqttError('ENGINE_CLOSED', 'the broker is closing');
    const { port, connect } = request;
    const { clientId, cleanStart } = connect;
    checkIsNewest(this.#sessions.get(clientId), request);
    const client = { cleanStart, username: port.username };
    const next = resumeOrDiscard(this.get(clientId), client, this.#wills, this.#refusals);
    const isLocal = this.#sessions.get(clientId)?.link !== undefined;
    if (isLocal) await this.#takeOver({ clientId, username: port.username, address: addressOf(port.peer) });
    const found = this.#sessions.has(clientId) ? await this.#findSession(clientId, next) : undefined;
    const session = found ?? this.#create(clientId, lifetimeOf(request));
    const before = found?.record();
    const isStoredAsConnected = this.#offlineWrites.withdraw(session);
    this.#beginConnection(session, request);
    const record = isStoredAsConnected && isSame(before, session) ? 'stays' : 'changes';
    const isWanted = isLocal ? undefined : request.isWaiting; // a takeover must always be written
    const claimed = record === 'stays' ? this.#services.confirmOwnership(session) : saveIfStored(session, isWanted);
    if (claimed !== undefined) await this.#claim(claimed, session, { before, record });
    const asked = found && this.#services.beforeReturn(found, port);
    if (asked !== undefined) await asked;
    return { sessionPresent: found !== undefined, link: this.#connect(session, request) };
  }

  /** Returns the session to resume, if any. Discards a session that cannot be resumed. */
  async #findSession(clientId: string, next: 'resume' | 'discard'): Promise<Session | undefined> {
    const known = this.#sessions.get(clientId);
    if (known === undefined || (next === 'resume' && !isOver(known))) return known;
    await this.discard(known); // [MQTT-3.1.2-4]
    return undefined;
  }

  /** Assigns the session to the new connection, in memory only. */
  #beginConnection(session: Session, { port, connect: { will }, sessionExpirySeconds }: AttachRequest): void {
    session.expiryTimer?.cancel();
    session.expiresAtMs = undefined; // the connection may outlast the old expiry
    this.#wills.cancelDelay(session);
    session.username = port.username;
    session.expirySeconds = sessionExpirySeconds;
    session.offlineSinceMs = undefined;
    if (session.born === 0) session.born = this.#epochs.next();
    session.epoch = Math.max(session.epoch + 1, session.born);
    session.holder ??= holderFor(this.#others.epoch, session.epoch);
    assert(Number.isSafeInteger(session.epoch), 'the epoch must be a safe integer');
    this.#wills.replace(session, will && { will, username: port.username, epoch: session.epoch });
    this.#add(session);
  }

  #connect(session: Session, { port, connect, ticket }: AttachRequest): LinkToSession {
    assert(session.state === 'open', 'an ended session must not be connected');
    assert(this.#sessions.get(session.clientId) === session, 'a connected session must be registered');
    assert(session.link === undefined, 'a client id must have only one connection');
    const link = new SessionPacketHandler(session, { port, profile: wireProfile(connect) }, this.#linkDeps);
    session.link = link;
    session.ticket = ticket.number;
    session.connectMs = Math.floor(ticket.sinceMs);
    this.online++;
    this.onlineMost = Math.max(this.onlineMost, this.online);
    assert(this.online <= this.size, 'online sessions must not exceed the total');
    this.#services.recheck.recheck(session);
    return link;
  }

  #create(clientId: string, lifetime: Session['lifetime']): Session {
    const sessions = this.durable + this.#others.remoteSessions;
    const { reached, options } = this.#deps;
    if (lifetime === 'durable') checkSessionLimit(reached, { clientId, sessions, bound: options.sessionsMax });
    return this.factory.create(clientId, lifetime);
  }

  #add(session: Session): void {
    if (this.#sessions.get(session.clientId) === session) return;
    assert(session.state === 'open', 'an ended session must not restart');
    assert(!this.#sessions.has(session.clientId), 'a client must have only one session');
    this.#sessions.set(session.clientId, session);
    if (session.lifetime === 'durable') this.durable++;
    assert(this.durable <= this.size, 'persistent sessions must not exceed the total');
  }

  #remove(session: Session): void {
    assert(this.#sessions.get(session.clientId) === session, 'an old session must not remove a newer one');
    this.#sessions.delete(session.clientId);
    this.#arriving.delete(session);
    this.#epochs.recordEpoch(session.epoch);
    if (session.lifetime === 'durable') this.durable--;
    assert(this.durable >= 0, 'a session must end only once');
  }

  /**
   * Closes the client's local connection. A delayed will is cancelled if the new connection is admitted (MQTT5
   * §3.1.3.2.2), and becomes due otherwise.
   */
  async #takeOver(owner: NewOwner): Promise<void> {
    const link = this.#sessions.get(owner.clientId)?.link;
    if (link === undefined) return;
    const served = this.#takeovers.lastPackets(link);
    const reason = (served && (await served)) ?? this.#takeovers.report(link, owner);
    const left = this.#leave(link, reason); // first, so that the connection's own detach is a no-op
    link.port.disconnect(ReasonCode.sessionTakenOver);
    await left; // no write: the new connection or the session's end writes next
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
      if (session.rewind?.pending !== undefined) await completeRewind(session, this.#services);
    } catch (error) {
      // Roll the session back. The client is refused and retries.
      if (before === undefined) {
        this.#remove(session);
        session.state = 'ended';
        // RecordCleanup retries the deletion. The client gets the original error.
        if (isOutcomeUnknown(error)) this.#services.recordCleanup.remove(session.writer).catch(() => {});
      } else {
        const { epoch, holder } = session; // may have been written already
        const offlineSinceMs = before.offlineSinceMs ?? this.#deps.clock.wallTime();
        session.restoreFrom({ ...before, epoch, holder, offlineSinceMs });
        await this.#goOffline(session, Math.max(0, ageOf(this.#deps.clock, offlineSinceMs)));
        // If the claim tried to change the record, the record writer repairs it. Otherwise schedule the offline write.
        if (record === 'stays' && session.state === 'open') this.deferOfflineWrite(session);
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
    await this.#services.onDetached(session, link);
    session.offlineSinceMs = this.#deps.clock.wallTime();
    await this.#goOffline(session, 0);
  }

  /** Schedules the will and the session expiry. `offlineMs` have already elapsed. */
  async #goOffline(session: Session, offlineMs: number): Promise<void> {
    assert(session.link === undefined, 'an offline session must have no connection');
    assert(session.state === 'open', 'an offline session must be open');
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
    void this.#clientLock.take(session.clientId, async () => {
      if (session.link !== undefined || session.state !== 'open') return;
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
    if (session.state === 'ended') return;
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
    if (link !== undefined) await this.#services.onDetached(session, link);
    session.expirySeconds = 0; // so that it is also expired after a restart
    session.offlineSinceMs ??= this.#deps.clock.wallTime();
    if (awaits === 'will') await this.writeRecord(session);
    else this.#expiries.set(session, END_RETRY_MS);
  }

  /** Called when a pending will has been published or dropped. */
  #onWillDone(session: Session): void {
    if (this.#state === 'closed') return; // left to the next start; the producer id deduplicates the will
    void this.#clientLock.take(session.clientId, () =>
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
    if (session.state === 'ended') return;
    assert(session.link === undefined, 'a session must end after its connection');
    session.expiryTimer?.cancel();
    session.state = 'ended';
    this.#remove(session);
    session.delivery.end();
    try {
      const removed = this.#services.onEnded(session, link);
      if (removed !== undefined) await removed;
    } catch (error) {
      const { clientId } = session;
      this.#deps.logger.error({ clientId, error: errorMessage(error) }, 'an ended session could not be removed');
    }
  }
}
