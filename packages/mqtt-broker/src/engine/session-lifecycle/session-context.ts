// Gives the components of one session access to the broker.
//
// This is a small object with methods rather than a set of closures, because per-session closures would dominate the
// memory of an offline session.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { ClientIdentity } from '../../access/authorizer.js';
import { clientKind } from '../../access/client-kinds.js';
import type { CurrentPermissions } from '../../access/policy-permissions.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { UndeliveredRetainedTracker } from '../../publishing/retained/delivery/undelivered-retained-tracker.js';
import type { ReplaySubscriptions } from '../../publishing/streams/replay-subscriptions.js';
import type { Assignment, DeadLetterWriter, GroupAssignment } from '../../sessions/delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../../sessions/delivery/delivery-stats.js';
import type { DurableInflightDeps } from '../../sessions/delivery/durable-inflight.js';
import type { InflightMemory } from '../../sessions/delivery/inflight-allowance.js';
import type { OfflineIndex } from '../../sessions/delivery/offline-index.js';
import type {
  PersistentSessionDelivery,
  PersistentSessionDeliveryDeps,
} from '../../sessions/delivery/persistent-session-delivery.js';
import { fromLoggedPosition } from '../../sessions/delivery/qos2-log-position-codec.js';
import type { QueueMemoryBudget } from '../../sessions/delivery/queue-memory-budget.js';
import { ReplayedOffsets } from '../../sessions/delivery/replayed-offsets.js';
import type { CursorCommitter } from '../../sessions/state/cursor-committer.js';
import type { Qos2SessionLog } from '../../sessions/state/qos2-session-log.js';
import { queuedOffsetsOfSession } from '../../sessions/state/queued-offsets.js';
import type { Session } from '../../sessions/state/session.js';
import type { SessionToWrite } from '../../sessions/state/session-record-writer.js';
import type { SessionStore } from '../../sessions/state/session-store.js';
import type { SessionIndex } from '../../sessions/state/subscription-index-types.js';
import type { ShareDispatcher } from '../../share-groups/dispatch/share-dispatcher.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import type { DispatchedOffsets } from '../../storage/log/dispatched-offsets.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { MessageShards } from '../../storage/log/message-shards.js';
import type { ShardReader } from '../../storage/log/shard-reader.js';
import type { LogPositionsDeps, OfflineIndexView } from '../../storage/log/unread-offset-tracker.js';
import type { ResolvedEngineOptions } from '../contract/engine-options.js';
import type { Qos2SessionTracker } from './qos2-session-tracker.js';

/** The broker components that sessions depend on. */
export interface SessionFactoryDeps {
  readonly options: ResolvedEngineOptions;
  readonly clock: Clock;
  readonly stats: DeliveryStats;
  readonly queueBudget: QueueMemoryBudget;
  readonly inflightMemory: InflightMemory;
  readonly store: SessionStore;
  readonly reader: CachedPageReader;
  readonly sessionLog: Qos2SessionLog;
  readonly qos2Tracker: Qos2SessionTracker;
  readonly shards: MessageShards;
  readonly dispatched: DispatchedOffsets;
  readonly index: SessionIndex;
  readonly offlineIndex: OfflineIndex;
  readonly permissions: CurrentPermissions;
  readonly pendingRetained: UndeliveredRetainedTracker;
  readonly cursors: CursorCommitter;
  readonly shareDispatcher: Pick<ShareDispatcher, 'deadLetterWriter'>;
  readonly replays: Pick<ReplaySubscriptions, 'mustReadBefore' | 'readersOf'>;
  /** Returns whether all brokers have the feature `namedHandshakes`. */
  readonly namesHandshakes: () => boolean;
  readonly onCapacity: (session: Session) => void;
  /** Called when a peer has taken ownership of the session. */
  readonly onFenced: (session: SessionToWrite) => void;
}

export class SessionContext implements PersistentSessionDeliveryDeps, LogPositionsDeps {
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

  get options(): PersistentSessionDeliveryDeps['options'] {
    const { options } = this.#broker;
    if (!clientKind(this.clientId).limitsOwnInflight) return options;
    return { inflightMax: 65_535, queuedBytesMax: Math.max(options.queuedBytesMax, 16 * 1024 * 1024) };
  }

  get inflightMemory(): InflightMemory | undefined {
    return clientKind(this.clientId).limitsOwnInflight ? undefined : this.#broker.inflightMemory;
  }

  get copier(): PersistentSessionDeliveryDeps['copier'] {
    return this.#broker.queueBudget.copier;
  }

  get stats(): PersistentSessionDeliveryDeps['stats'] {
    return this.#broker.stats;
  }

  get reader(): PersistentSessionDeliveryDeps['reader'] {
    return this.#broker.reader;
  }

  logStep(...[step, outcome]: Parameters<DurableInflightDeps['logStep']>): void {
    this.#broker.qos2Tracker.begin(this.session);
    const replayedAt = step.kind === 'replayed' ? fromLoggedPosition(step.at).at : undefined;
    if (replayedAt !== undefined) {
      this.session.replayed ??= new ReplayedOffsets();
      this.session.replayed.add({ at: replayedAt, subscription: step.subscription });
    }
    const isUnnamed = step.kind === 'replaysChanged' && !this.#broker.namesHandshakes();
    this.#broker.sessionLog.appendStep(this.session, isUnnamed ? { ...step, subscription: undefined } : step, outcome);
  }

  subscriptionOf(assignment: Assignment): number | undefined {
    if (assignment.kind === 'group') return assignment.source && this.session.numberInGroup(assignment);
    return this.#broker.namesHandshakes() ? assignment.owner.progress?.subscription : undefined;
  }

  grantFor(message: OutgoingMessage, at: StoredAt): ReturnType<PersistentSessionDeliveryDeps['grantFor']> {
    return this.session.grantFor(message, at, this.#broker.index);
  }

  fewFilters(): readonly string[] | undefined {
    return this.session.fewFilters();
  }

  groupGrantFor(message: OutgoingMessage, number?: number): ReturnType<PersistentSessionDeliveryDeps['groupGrantFor']> {
    return this.session.groupGrantFor(message, number);
  }

  replayGrantFor(
    message: OutgoingMessage,
    number?: number,
  ): ReturnType<PersistentSessionDeliveryDeps['replayGrantFor']> {
    return this.session.replayGrantFor(message, number);
  }

  deadLetterWriter(assignment: GroupAssignment): DeadLetterWriter | undefined {
    return this.#broker.shareDispatcher.deadLetterWriter(this.session, assignment);
  }

  mayRead(client: ClientIdentity, topicName: string): boolean {
    return this.#broker.permissions.mayRead(client, topicName) === 'allow';
  }

  mayHaveBeenSent(at: StoredAt): boolean {
    return this.session.mayHaveBeenSent(at);
  }

  isReplayBefore(at: StoredAt): boolean {
    return this.#broker.replays.mustReadBefore(this.session, at);
  }

  replayReaders(): Iterable<ShardReader> {
    return this.#broker.replays.readersOf(this.session);
  }

  onCapacity(): void {
    this.#broker.onCapacity(this.session);
  }

  onRetainedTaken(): void {
    this.#broker.pendingRetained.clearCompletedMarks(this.session);
  }

  onProgress(shard: number): void {
    this.#broker.cursors.moved(this.#delivery, shard);
  }

  get #delivery(): PersistentSessionDelivery {
    assert(this.session.durable, 'a log reader must be a persistent session');
    return this.session.durable;
  }

  // The dependencies of the session's cursors.

  get log(): LogPositionsDeps {
    return this;
  }

  endOf(shard: number): number {
    return this.#broker.dispatched.endOf(shard);
  }

  ends(): readonly number[] {
    return this.#broker.dispatched.ends();
  }

  get importedEnd(): number {
    return this.session.imported?.end ?? 0;
  }

  get order(): LogPositionsDeps['order'] {
    return this.#broker.shards;
  }

  get places(): OfflineIndexView {
    const { offlineIndex, index } = this.#broker;
    return offlineIndex.of((indexed) => queuedOffsetsOfSession(this.session, index, indexed));
  }
}

/** Returns the consumer group that stores a session's cursors. */
export function consumerOf(tenant: string, clientId: string): string {
  return `mqtt/${tenant}/sessions/${clientId}`;
}
