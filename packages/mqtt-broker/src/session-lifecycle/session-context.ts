// Gives the components of one session access to the broker.
//
// This is a small object with methods rather than a set of closures, because per-session closures would dominate the
// memory of an offline session.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { ClientIdentity } from '../access/authorizer.js';
import { isBridge } from '../access/bridge-client-id.js';
import type { CurrentRights } from '../access/permission-recheck.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import type { DurableDelivery, DurableDeliveryDeps } from '../delivery/durable-delivery.js';
import type { DurableInflightDeps } from '../delivery/durable-inflight.js';
import type { OfflineIndex } from '../delivery/offline-index.js';
import type { QueueBudget } from '../delivery/queue-budget.js';
import type { ResolvedEngineOptions } from '../engine-api/engine-options.js';
import type { DispatchedOffsets } from '../log/dispatched-offsets.js';
import type { LogPositionsDeps, OfflineIndexView } from '../log/log-positions.js';
import type { StoredAt } from '../log/message-position.js';
import type { MessageReader } from '../log/message-reader.js';
import type { MessageShards } from '../log/message-shards.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import type { PendingRetained } from '../retained/pending-retained.js';
import type { CursorCommitter } from '../session/cursor-committer.js';
import { placesOfSession } from '../session/queued-offsets.js';
import type { SessionToWrite } from '../session/record-writer.js';
import type { Session } from '../session/session.js';
import type { SessionIndex } from '../session/session-index.js';
import type { SessionLog } from '../session/session-log.js';
import type { SessionStore } from '../session/session-store.js';
import type { Qos2Sessions } from './qos2-sessions.js';

/** The broker components that sessions depend on. */
export interface SessionFactoryDeps {
  readonly options: ResolvedEngineOptions;
  readonly clock: Clock;
  readonly stats: DeliveryStats;
  readonly queueBudget: QueueBudget;
  readonly store: SessionStore;
  readonly reader: MessageReader;
  readonly sessionLog: SessionLog;
  readonly handshakes: Qos2Sessions;
  readonly shards: MessageShards;
  readonly handedOut: DispatchedOffsets;
  readonly index: SessionIndex;
  readonly awayPlaces: OfflineIndex;
  readonly rights: CurrentRights;
  readonly owedRetained: PendingRetained;
  readonly cursors: CursorCommitter;
  readonly onRoom: (session: Session) => void;
  /** Called when a peer has taken ownership of the session. */
  readonly onFenced: (session: SessionToWrite) => void;
}

export class SessionContext implements DurableDeliveryDeps, LogPositionsDeps {
  readonly #broker: SessionFactoryDeps;
  readonly session: Session;

  constructor(broker: SessionFactoryDeps, session: Session) {
    this.#broker = broker;
    this.session = session;
  }

  get clientId(): string {
    return this.session.clientId;
  }

  get clock(): Clock {
    return this.#broker.clock;
  }

  get consumer(): string {
    return consumerOf(this.#broker.options.tenant, this.clientId);
  }

  generation(): number | undefined {
    return this.session.holder?.since;
  }

  get options(): DurableDeliveryDeps['options'] {
    const { options } = this.#broker;
    // A bridge manages its own window, because it leaves messages unacknowledged while later messages overtake them.
    return isBridge(this.clientId) ? { inflightMax: 65_535, queuedBytesMax: options.queuedBytesMax } : options;
  }

  get stats(): DurableDeliveryDeps['stats'] {
    return this.#broker.stats;
  }

  get reader(): DurableDeliveryDeps['reader'] {
    return this.#broker.reader;
  }

  note(...[step, outcome]: Parameters<DurableInflightDeps['note']>): void {
    this.#broker.handshakes.begin(this.session);
    this.#broker.sessionLog.note(this.session, step, outcome);
  }

  termsFor(message: OutgoingMessage, at: StoredAt): ReturnType<DurableDeliveryDeps['termsFor']> {
    return this.session.termsFor(message, at, this.#broker.index);
  }

  groupTermsFor(message: OutgoingMessage): ReturnType<DurableDeliveryDeps['groupTermsFor']> {
    return this.session.groupTermsFor(message);
  }

  replayTermsFor(message: OutgoingMessage): ReturnType<DurableDeliveryDeps['replayTermsFor']> {
    return this.session.replayTermsFor(message);
  }

  mayRead(client: ClientIdentity, topicName: string): boolean {
    return this.#broker.rights.mayRead(client, topicName) === 'allow';
  }

  isPerhapsSent(at: StoredAt): boolean {
    return this.session.isPerhapsSent(at);
  }

  onRoom(): void {
    this.#broker.onRoom(this.session);
  }

  onRetainedTaken(): void {
    this.#broker.owedRetained.settle(this.session);
  }

  onProgress(shard: number): void {
    this.#broker.cursors.moved(this.#delivery, shard);
  }

  get #delivery(): DurableDelivery {
    assert(this.session.durable, 'who reads the log outlives its connection');
    return this.session.durable;
  }

  // The dependencies of the session's cursors.

  get log(): LogPositionsDeps {
    return this;
  }

  endOf(shard: number): number {
    return this.#broker.handedOut.endOf(shard);
  }

  ends(): readonly number[] {
    return this.#broker.handedOut.ends();
  }

  get retired(): ReadonlySet<number> {
    return this.#broker.shards.retired;
  }

  get places(): OfflineIndexView {
    const { awayPlaces, index } = this.#broker;
    return awayPlaces.of((noted) => placesOfSession(this.session, index, noted));
  }
}

/** Returns the consumer group that stores a session's cursors. */
export function consumerOf(tenant: string, clientId: string): string {
  return `mqtt/${tenant}/sessions/${clientId}`;
}
