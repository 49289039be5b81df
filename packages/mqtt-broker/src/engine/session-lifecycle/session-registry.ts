// The sessions of this broker by client id, and the client lock that serializes all steps for one client id. Only
// session-lifecycle.ts adds and removes sessions.

import { assert } from '@robustmq/stdx/assert';
import { ChurnMap } from '@robustmq/stdx/churn-map';
import { clientKind } from '../../access/client-kinds.js';
import type { SessionTicket } from '../../cluster/takeover-decisions.js';
import type { DeferredCalls } from '../../limits/deferred-calls.js';
import type { QuotaTable } from '../../limits/quota-table.js';
import type { PersistentSessionDelivery } from '../../sessions/delivery/persistent-session-delivery.js';
import { ClientLock } from '../../sessions/state/client-lock.js';
import type { Session } from '../../sessions/state/session.js';

export class SessionRegistry {
  readonly #sessions = new ChurnMap<string, Session>();
  readonly #clientLock: ClientLock;
  readonly #bridgeIds = new Set<string>();
  readonly #quotas: QuotaTable | undefined;
  /** Number of persistent sessions. */
  durable = 0;
  /** Called while the session still has its subscriptions and its queue. */
  onRemoving = (_session: Session): void => {};

  constructor(deferredCalls: DeferredCalls, quotas?: QuotaTable) {
    this.#clientLock = new ClientLock(deferredCalls);
    this.#quotas = quotas;
    if (quotas !== undefined) quotas.sessions = () => this.#clientSessions();
  }

  *#clientSessions(): Generator<Session> {
    for (const session of this.#sessions.values()) if (!this.#bridgeIds.has(session.clientId)) yield session;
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

  /** Returns the client ids of the bridge sessions without scanning the fleet. */
  bridgeIds(): string[] {
    return [...this.#bridgeIds];
  }

  /** Yields the deliveries of all persistent sessions. */
  *deliveries(): Generator<PersistentSessionDelivery> {
    for (const { durable } of this.#sessions.values()) if (durable !== undefined) yield durable;
  }

  /** Returns the ticket of the latest CONNECT that was attached to this client's local session. */
  ticketOf(clientId: string): SessionTicket | undefined {
    const session = this.#sessions.get(clientId);
    return (
      session && { number: session.ticket, sinceMs: session.connectMs, isOpen: session.link?.port.isLeaving === false }
    );
  }

  /** Returns when the client connected, or undefined if it is offline. */
  connectMsOf(clientId: string): number | undefined {
    const session = this.#sessions.get(clientId);
    return session?.link === undefined ? undefined : session.connectMs;
  }

  add(session: Session): void {
    assert(!this.#sessions.has(session.clientId), 'a client must have only one session');
    this.#sessions.set(session.clientId, session);
    if (session.lifetime === 'durable' && clientKind(session.clientId).name === 'bridge')
      this.#bridgeIds.add(session.clientId);
    if (session.lifetime === 'durable') this.durable++;
  }

  /** Counts a session in the quotas of its current user and claims. */
  recount(session: Session): void {
    if (!this.#bridgeIds.has(session.clientId)) this.#quotas?.countSession(session);
  }

  remove(session: Session): void {
    assert(this.#sessions.get(session.clientId) === session, 'an old session must not remove a newer one');
    this.onRemoving(session);
    this.#sessions.delete(session.clientId);
    this.#bridgeIds.delete(session.clientId);
    this.#quotas?.forgetSession(session);
    if (session.lifetime === 'durable') this.durable--;
  }

  /** Runs a step under the client lock, after all pending steps for that client. */
  withLock<T>(clientId: string, step: () => Promise<T>): Promise<T> {
    return this.#clientLock.take(clientId, step);
  }

  /** Resolves when the pending steps of all clients have settled. */
  settled(): Promise<void> {
    return this.#clientLock.settled();
  }
}
