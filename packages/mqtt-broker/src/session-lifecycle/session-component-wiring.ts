// Wires up the components that take part in the session lifecycle: subscriptions, cursors, pending writes and publisher
// backpressure. Each component depends only on earlier ones. The sessions themselves are created last
// (session-registry.ts).

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import { ChurnMap } from '@robustmq/stdx/churn-map';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { PortionedLoop } from '@robustmq/stdx/time-sliced-loop';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { isBridge } from '../access/bridge-client-id.js';
import type { CurrentPermissions } from '../access/permission-recheck.js';
import type { JoinedCluster } from '../cluster/cluster-handle.js';
import { ExclusiveSubscriptionLocks } from '../cluster/exclusive-subscription-locks.js';
import type { MigrationKnowledge } from '../cluster/filter-announcer.js';
import { DELAYED_SHARD } from '../delivery/delivery-interfaces.js';
import type { PersistentSessionDelivery } from '../delivery/persistent-session-delivery.js';
import type { SessionPort } from '../delivery/session-connection-interface.js';
import type { ResolvedEngineOptions } from '../engine-api/engine-options.js';
import type { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import type { MessageShards } from '../log/open-message-shards.js';
import type { ReplacedBrokerCheck } from '../metadata/replaced-broker-check.js';
import type { MessagePipeline } from '../pipeline/message-pipeline-wiring.js';
import type { SubscriptionRequest } from '../protocol/packets.js';
import type { Qos2SessionLog } from '../session/qos2-session-log.js';
import type { LinkToClient, Session } from '../session/session.js';
import type { SessionStore } from '../session/session-store.js';
import { RecordCleanup } from '../session/stale-record-cleanup.js';
import { FROM_NOW_ON } from '../session/subscription-record.js';
import { HandoverRecord } from '../shared-subscriptions/coordinator-handover-record.js';
import { ForwardedMessageDelivery } from '../shared-subscriptions/forwarded-message-delivery.js';
import { GroupCoordinator } from '../shared-subscriptions/group-coordinator.js';
import { PersistedGroups } from '../shared-subscriptions/stored-group-names.js';
import { Subscriptions } from '../subscribe/subscribe-handler.js';
import { SubscriptionRecheck } from '../subscribe/subscription-reauthorization.js';
import { WillPublisher } from '../will/will-publisher.js';
import { BacklogScan } from './backlog-scan.js';
import { IndexCheckpoints } from './index-checkpoints.js';
import { PendingWrites } from './migration/await-pending-writes.js';
import { CatchUp } from './migration/log-end-catch-up.js';
import { Qos2SessionTracker } from './qos2-session-tracker.js';
import type { SessionLogManager } from './session-log-manager.js';
import { UnreleasedPackets } from './unreleased-qos2.js';

export interface SessionServicesDeps {
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
  readonly options: ResolvedEngineOptions;
  readonly store: SessionStore;
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly shards: MessageShards;
  readonly messages: MessagePipeline;
  readonly sessionLog: Qos2SessionLog;
  readonly ownership: ReplacedBrokerCheck;
  readonly reached: LimitViolationReporter;
  readonly rights: CurrentPermissions;
  readonly meta: MetaClient;
  readonly logs: SessionLogManager;
  readonly cluster: JoinedCluster;
}

export class SessionServices {
  readonly deps: SessionServicesDeps;
  /** The sessions of this broker by client id. Only the registry adds and removes them. */
  readonly sessions = new ChurnMap<string, Session>();
  readonly handshakes = new Qos2SessionTracker();
  readonly unreleased: UnreleasedPackets;
  /** The record of messages that share groups have dispatched ahead of their cursors. */
  readonly ahead: HandoverRecord;
  readonly catchUp: CatchUp;
  readonly backlogScan: BacklogScan;
  readonly checkpoints: IndexCheckpoints;
  readonly forwarded: ForwardedMessageDelivery;
  readonly groups: GroupCoordinator;
  readonly exclusive: ExclusiveSubscriptionLocks;
  readonly subscriptions: Subscriptions;
  readonly recheck: SubscriptionRecheck;
  readonly recordCleanup: RecordCleanup;
  readonly pendingWrites: PendingWrites;
  readonly wills: WillPublisher;

  constructor(deps: SessionServicesDeps) {
    const { options, clock, logger, messages, shards, cluster, store, meta, sessionLog } = deps;
    const { tenant } = options;
    const { others, lowWatermarks } = cluster;
    this.deps = deps;
    this.unreleased = new UnreleasedPackets(sessionLog, {
      clock,
      sessions: () => this.handshakes.sessions(),
      starts: shards.starts,
      endOf: (shard) => (shard === DELAYED_SHARD ? messages.delayedStore.end : messages.path.settledEnds()[shard]),
    });
    this.ahead = new HandoverRecord(others.fencedMeta(meta), { ...options, logger });
    this.catchUp = new CatchUp({ clock, messages, endsNow: deps.logs.endsNow });
    this.backlogScan = this.#newBacklogScan();
    const readers = { sessions: () => this.sessions.values(), groups: () => this.groups.owners() };
    this.checkpoints = new IndexCheckpoints({ ...deps, ...readers });
    const sessionOf = (clientId: string) => this.sessions.get(clientId);
    this.forwarded = new ForwardedMessageDelivery({ clock, stats: messages.stats, lowWatermarks, sessionOf });
    this.groups = this.#newGroups();
    this.exclusive = new ExclusiveSubscriptionLocks({
      meta: others.meta,
      tenant,
      clock,
      logger,
      others,
      isStored: isStoredIn(store),
    });
    this.subscriptions = new Subscriptions({
      ...deps,
      ...messages,
      sinceFor: (session, requests) => this.#sinceFor(session, requests),
      groups: this.groups,
      announcer: others.announcer,
      exclusive: this.exclusive,
      onGranting: (port) => this.recheck.granting(port),
    });
    this.recheck = new SubscriptionRecheck({
      ...deps,
      ...messages,
      events: deps.reached.events,
      subscriptions: this.subscriptions,
      sessions: () => this.sessions.values(),
      onCapacity: (session) => {
        this.groups.connected(session); // a previously denied topic may now be allowed
        this.onCapacity(session);
      },
    });
    this.recordCleanup = new RecordCleanup(clock, logger);
    this.pendingWrites = new PendingWrites(clock, logger);
    this.wills = new WillPublisher({
      ...deps,
      ...messages,
      tenant,
      publishPath: messages.path,
      onSent: (clientId, stored) => this.pendingWrites.add(clientId, stored),
    });
  }

  #newBacklogScan(): BacklogScan {
    const { clock, messages } = this.deps;
    const searched = new PortionedLoop<PersistentSessionDelivery>(clock, {
      items: () => this.deliveries(),
      visit: (delivery) => delivery.onSearched(),
    });
    return new BacklogScan({ ...this.deps, ...messages, onFinished: () => searched.begin() });
  }

  #newGroups(): GroupCoordinator {
    const { options, messages, meta, cluster } = this.deps;
    const { others, lowWatermarks } = cluster;
    return new GroupCoordinator({
      ...this.deps,
      ...messages,
      others,
      lowWatermarks,
      forwarded: this.forwarded,
      persisted: new PersistedGroups(others.fencedMeta(meta), options.tenant),
      ahead: this.ahead,
      checkpoints: this.checkpoints,
      ends: () => messages.dispatched.ends(),
      knownEnds: () => messages.dispatched.knownEnds(),
      catchUp: () => this.catchUp.all(),
      onTaken: () => void this.backlogScan.run(), // logs its own failures
    });
  }

  /** Yields the deliveries of all persistent sessions. */
  *deliveries(): Generator<PersistentSessionDelivery> {
    for (const { durable } of this.sessions.values()) if (durable !== undefined) yield durable;
  }

  /** Returns the offsets up to which a snapshot of the session log covers this broker's appends. */
  logEnds(): { readonly ends: readonly number[]; readonly delayedEnd: number } {
    const { path, delayedStore } = this.deps.messages;
    return { ends: path.settledEnds(), delayedEnd: delayedStore.end };
  }

  /** Called when a session has free capacity or a connection again. */
  onCapacity(session: Session): void {
    this.deps.messages.onCapacity(session);
    this.forwarded.onCapacity(session);
  }

  /**
   * Confirms ownership before a session is resumed without a record write. Returns undefined if no peer can have
   * adopted the session. Otherwise appends to the session log. That append fails if this broker is fenced.
   */
  confirmOwnership({ clientId, epoch }: Session): Promise<void> | undefined {
    const { cluster, sessionLog } = this.deps;
    if (!cluster.others.mayBeOffTheList) return undefined;
    return sessionLog.appendState({ kind: 'state', clientId, epoch, kept: [] });
  }

  /** Prefetches permissions before a client resumes its session. Returns undefined if there is nothing to wait for. */
  beforeReturn(session: Session, port: SessionPort): Promise<void> | undefined {
    assert(session.link === undefined, 'the precheck must run before the client attaches');
    return this.recheck.precheck(session, port);
  }

  /** Called once CONNACK is queued, so that the session may send. */
  onStarted(session: Session): void {
    const { index, pendingRetained, retainedOnSubscribe } = this.deps.messages;
    assert(session.link !== undefined, 'an online session must have a connection');
    index.recordLink(session); // no packet may precede CONNACK [MQTT-3.2.0-1]
    void retainedOnSubscribe.send(session, pendingRetained.started(session));
    this.groups.connected(session);
    this.onCapacity(session);
  }

  /** Called when the client has closed its connection while its packets are still being processed. */
  onLeaving(session: Session): void {
    this.groups.connected(session);
    this.forwarded.onDisconnected(session);
  }

  /** Called when a session outlives its connection. Commits its cursors. */
  async onDetached(session: Session, link: LinkToClient): Promise<void> {
    assert(session.link === undefined, 'an offline session must have no connection');
    const { index, changed, replays, cursors } = this.deps.messages;
    index.recordLink(session);
    this.#recordUnanswered(link);
    this.onLeaving(session);
    void changed.onDisconnected(session);
    if (session.lifetime === 'durable') await replays.commit(session);
    if (session.durable !== undefined) await cursors.commit(session.durable);
  }

  #recordUnanswered(link: LinkToClient): void {
    if (!link.acks.isClear) this.pendingWrites.add(link.session.clientId, this.deps.messages.settled());
  }

  /**
   * Removes an ended session from all indexes and deletes its stored state. Returns undefined if there is nothing to
   * wait for.
   */
  onEnded(session: Session, link: LinkToClient | undefined): Promise<void> | undefined {
    assert(session.state === 'ended', 'only an ended session can be removed');
    if (link !== undefined) this.#recordUnanswered(link);
    this.forwarded.onDisconnected(session);
    if (session.subscriptionCount > 0 || session.hasRecord || session.durable !== undefined)
      return this.#remove(session);
    this.deps.messages.retainedReader.forget(session);
    return undefined;
  }

  async #remove(session: Session): Promise<void> {
    const { retainedReader, cursors } = this.deps.messages;
    await this.subscriptions.withdrawAll(session);
    retainedReader.forget(session);
    try {
      if (session.hasRecord) await this.recordCleanup.remove(session.writer);
    } finally {
      if (session.durable !== undefined) await cursors.forget(session.durable);
    }
  }

  /** Removes a session that a peer owns from all local indexes. Its stored state remains. */
  onReleased(session: Session, others: MigrationKnowledge): void {
    assert(session.state === 'ended', 'a released session must have ended locally');
    const { retainedReader, cursors } = this.deps.messages;
    session.writer.close();
    this.subscriptions.release(session, others);
    retainedReader.forget(session);
    if (session.durable !== undefined) cursors.release(session.durable);
  }

  /**
   * Returns the start offsets of a new subscription. They keep the subscription from receiving earlier messages, even
   * if the session or this broker lags. A session with QoS 0 subscriptions always needs start offsets. For such a
   * session, a peer may forward a message at QoS 0 after this broker has already read it from the log. A bridge
   * always needs them, because they mark where a replay of the same filter must end. In a stream, they also limit a
   * rewind.
   */
  #sinceFor(session: Session, requests: readonly SubscriptionRequest[]): ReadonlyMap<number, number> {
    const { clientId, durable, beginnings, subscriptionsAtQoS0 } = session;
    if (durable === undefined) return FROM_NOW_ON;
    const { messages, shards } = this.deps;
    const isNeeded = subscriptionsAtQoS0 > 0 || isBridge(clientId);
    const since = new Map<number, number>();
    // The cursors that a restart would load. They are never ahead of the current cursors.
    const places = messages.cursors.committedOf(durable) ?? beginnings;
    for (const [shard, end] of messages.dispatched.knownEnds().entries()) {
      const lowest = shards.trimmed.has(shard) ? places : beginnings; // a rewind lowers the cursor in a stream
      if (isNeeded || (lowest[shard] ?? 0) < end) since.set(shard, end);
    }
    // Without an entry, a rewind could not tell this subscription from one that an earlier version stored.
    for (const { topicFilter } of shards.streams.isEmpty ? [] : requests)
      for (const { shard } of shards.streams.overlapping(topicFilter.replace(/^\$exclusive\//, '')))
        since.set(shard, messages.dispatched.knownEndOf(shard));
    return since.size === 0 ? FROM_NOW_ON : since;
  }
}

/** Returns a function that checks whether a client's stored session subscribes to an exclusive filter. */
function isStoredIn(store: SessionStore) {
  return async (clientId: string, filter: string): Promise<boolean> => {
    const kept = await store.readWithSubscriptions(clientId);
    return kept?.subscriptions.some(({ topicFilter }) => topicFilter === `$exclusive/${filter}`) === true;
  };
}
