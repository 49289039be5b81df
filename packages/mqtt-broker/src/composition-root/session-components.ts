// The components that hold sessions and their subscriptions, and recover them.

import { RateLimitedLog, withCountedFailures } from '@robustmq/stdx/rate-limited-log';
import { allSupport } from '../cluster/broker-list.js';
import { ExclusiveSubscriptionLocks } from '../cluster/exclusive-subscription-locks.js';
import { ClientIdTakeover } from '../engine/session-lifecycle/client-id-takeover.js';
import { PendingWrites } from '../engine/session-lifecycle/migration/pending-writes.js';
import { Qos2SessionTracker } from '../engine/session-lifecycle/qos2-session-tracker.js';
import { saveInflight } from '../engine/session-lifecycle/save-inflight.js';
import { SessionFactory } from '../engine/session-lifecycle/session-factory.js';
import { SessionLifecycle } from '../engine/session-lifecycle/session-lifecycle.js';
import { SessionRecovery } from '../engine/session-lifecycle/session-recovery.js';
import { SessionRewinder } from '../engine/session-lifecycle/session-rewinder.js';
import { SessionRouting } from '../engine/session-lifecycle/session-routing.js';
import { startOffsetsFor } from '../engine/session-lifecycle/subscription-start-offsets.js';
import { UnreleasedPackets } from '../engine/session-lifecycle/unreleased-packets.js';
import { ActiveSubscriptions } from '../engine/subscribe/active-subscriptions.js';
import { hasExclusive } from '../engine/subscribe/exclusive-prefix.js';
import { SubscribeHandler } from '../engine/subscribe/subscribe-handler.js';
import { SubscriptionGranter } from '../engine/subscribe/subscription-granter.js';
import { SubscriptionRecheck } from '../engine/subscribe/subscription-recheck.js';
import type { SubscriptionRequest } from '../protocol/packets.js';
import { WillPublisher } from '../publishing/will/will-publisher.js';
import { DELAYED_SHARD } from '../sessions/delivery/delivery-interfaces.js';
import { createInflightMemory } from '../sessions/delivery/inflight-allowance.js';
import { Qos2SessionLog } from '../sessions/state/qos2-session-log.js';
import type { Session } from '../sessions/state/session.js';
import { StaleRecordCleanup } from '../sessions/state/stale-record-cleanup.js';
import { RemoteWorkers } from '../share-groups/queues/remote-workers.js';
import type { DeliveryComponents } from './delivery-components.js';
import type { EngineContext } from './engine-context.js';
import type { StoredState } from './load-stored-state.js';
import type { PublishingComponents } from './publishing-components.js';
import type { QueueComponents } from './queue-components.js';

export interface SessionComponents {
  readonly sessionLog: Qos2SessionLog;
  readonly qos2Tracker: Qos2SessionTracker;
  readonly unreleased: UnreleasedPackets;
  readonly exclusive: ExclusiveSubscriptionLocks;
  readonly subscriptions: ActiveSubscriptions;
  readonly subscribeHandler: SubscribeHandler;
  readonly recordCleanup: StaleRecordCleanup;
  readonly pendingWrites: PendingWrites;
  readonly routing: SessionRouting;
  readonly recheck: SubscriptionRecheck;
  readonly wills: WillPublisher;
  readonly rewinder: SessionRewinder;
  readonly lifecycle: SessionLifecycle;
  readonly factory: SessionFactory;
  readonly recovery: SessionRecovery;
  readonly snapshotIfDue: (entriesMax?: number) => Promise<void>;
  readonly saveInflight: () => Promise<void>;
}

/** No callback may refer to `recoveredState`: it would keep every recovered session record in memory. */
export function createSessionComponents(
  deps: EngineContext & DeliveryComponents & PublishingComponents & QueueComponents,
  recoveredState: StoredState['recoveredState'],
): SessionComponents {
  const { options, storage, clock, onProgress, permissions, events, limitReporter, cluster, retained } = deps;
  const logger = withCountedFailures(clock, deps.logger);
  const { delayedStore, shards, sessionStore, lowWatermarks, dispatched, reader, cursors, registry, index } = deps;
  const { stats, queueBudget, offlineIndex, inboxes, shareDispatcher, changedSubscriptions, dispatcher, replays } =
    deps;
  const { pendingRetained, retainedReader, retainedOnSubscribe, publishPath, presence } = deps;
  const { hasAbandonedAppend, logSize, checkpoints, groupCoordinator, retention, deletions, queues } = deps;
  const { tenant } = options;

  // The log of QoS 2 handshakes.
  const sessionLog = new Qos2SessionLog(
    {
      storage,
      clock,
      logger,
      transferred: deps.transferred,
      entriesMax: options.sessionLogEntriesMax,
      messageBytes: () => logSize().bytes,
    },
    recoveredState,
  );
  // The sessions that have QoS 2 state.
  const qos2Tracker = new Qos2SessionTracker();
  // The QoS 2 packets that await their PUBREL.
  const unreleased = new UnreleasedPackets(sessionLog, {
    clock,
    sessions: () => qos2Tracker.sessions(),
    starts: shards.starts,
    endOf: (shard) => (shard === DELAYED_SHARD ? delayedStore.end : publishPath.settledEnds()[shard]),
  });
  // The offsets up to which a snapshot of sessionLog is complete.
  const logEnds = () => ({ ends: publishPath.settledEnds(), delayedEnd: delayedStore.end });
  // The locks of `$exclusive/` filters. An `owner` is a client id and its session epoch. release() frees a lock, and
  // leave() keeps it for a session that moves to a peer.
  const exclusive = new ExclusiveSubscriptionLocks({
    meta: cluster.meta,
    clientRequests: deps.clientRequests,
    tenant,
    clock,
    logger,
    cluster,
    isStored: async (clientId, filter) => hasExclusive(await sessionStore.readWithSubscriptions(clientId), filter),
  });
  // The offsets at which new subscriptions start.
  const sinceFor = (session: Session, requests: readonly SubscriptionRequest[]) =>
    startOffsetsFor(session, requests, { shards, cursors, dispatched });
  // The subscriptions of all sessions.
  const subscriptions = new ActiveSubscriptions({
    options,
    clock,
    logger,
    limitReporter,
    index,
    retainedReader,
    knownEnds: () => dispatched.knownEnds(),
    pendingStarts: deps.pendingStarts,
    sequencers: deps.sequencers,
    sinceFor,
    groupCoordinator,
    replays,
    announcer: cluster.announcer,
    changedSubscriptions,
    exclusive,
    onInvalid: (session, subscription, why) => deletions.onInvalidSubscription(session, subscription, why),
    onRestarted: (replay) => deletions.onReplayRestarted(replay),
    onEnding: (session, ended, cause) => deletions.beforeSubscriptionsEnd(session, ended, cause),
  });
  const remoteWorkers = new RemoteWorkers({ sharePolicies: deps.sharePolicies, inboxes, options });
  // Grants or refuses one filter.
  const granter = new SubscriptionGranter({
    options,
    limitReporter,
    subscriptions,
    retained,
    queues,
    remoteWorkers,
    replays,
    changedSubscriptions,
    whyNotMember: (port, topicFilter) => permissions.acl?.whyNotMember(port, topicFilter),
  });
  // Handles SUBSCRIBE and UNSUBSCRIBE.
  const subscribeHandler = new SubscribeHandler({
    options,
    clock,
    logger,
    granter,
    subscriptions,
    pendingStarts: deps.pendingStarts,
    retained,
    retainedOnSubscribe,
    pendingRetained,
    remoteWorkers,
    exclusive,
    sinceFor,
    onGranting: (port) => recheck.granting(port), // created below
  });
  // Retries the deletion of an ended session's record.
  const recordCleanup = new StaleRecordCleanup(clock, logger);
  // The writes of a client that a handover must await.
  const pendingWrites = new PendingWrites(clock, logger);
  // Tells the message path when a session starts, goes offline or ends.
  const routing = new SessionRouting({
    sequencers: deps.sequencers,
    index,
    subscriptions,
    changedSubscriptions,
    groupCoordinator,
    shareDispatcher,
    inboxes,
    retainedReader,
    retainedOnSubscribe,
    pendingRetained,
    replays,
    cursors,
    recordCleanup,
    pendingWrites,
    unrecordedClients: cluster.unrecordedClients,
  });
  // Withdraws the subscriptions whose permission was revoked.
  const recheck = new SubscriptionRecheck({
    sequencers: deps.sequencers,
    events,
    clock,
    logger,
    permissions,
    subscriptions,
    dispatcher,
    sessions: () => registry.values(),
    isClosed: (): boolean => lifecycle.isClosed,
    onLoginChanged: (session, previous) => deletions.onLoginChanged(session, previous),
    onCapacity: (session) => {
      groupCoordinator.onConsumerChanged(session); // a previously denied topic may now be allowed
      routing.onCapacity(session);
    },
  });
  // Publishes wills. `onDone()` is called if a will completes later.
  const wills = new WillPublisher({
    waitingBytesMax: options.memoryShares.unstoredBytes,
    clock,
    logger,
    tenant,
    storage,
    shards,
    publishPath,
    delayed: deps.delayed,
    retained,
    permissions,
    stats,
    quotas: deps.quotas,
    hasPendingWrites: (clientId) => pendingWrites.has(clientId),
    onSent: (clientId, stored) => pendingWrites.add(clientId, stored),
  });
  // Applies an operator's rewind, or completes an interrupted one.
  const rewinder = new SessionRewinder({
    clock,
    sessionLog,
    dispatched,
    cursors,
    checkpoints,
    lowWatermarks,
    qos2Tracker,
    hasAbandonedAppend,
    logEnds,
  });
  // Drains and reports the old link of a client id that reconnects.
  const clientIdTakeover = new ClientIdTakeover({ clock, logger, events });
  // The state machine of a session. disconnect() takes a session offline, and detach() does so after it takes the lock
  // of the client id. discard() deletes a session, and release() drops only the local copy, because a peer owns it.
  const lifecycle = new SessionLifecycle({
    uptime: deps.uptime,
    sessionExpirySecondsMax: options.sessionExpirySecondsMax,
    clock,
    logger,
    cluster,
    registry,
    routing,
    wills,
    presence: presence.reporter,
    takeover: clientIdTakeover,
    whileDeleting: (session, cause, remove) => deletions.whileSessionIsDeleted(session, cause, remove),
    onDeleting: (session, cause) => deletions.beforeSessionEnds(session, cause),
    onReleasing: (session, peers) => {
      if (peers.haveFilters) retention.beforeHandover(session); // otherwise this copy of the queue may be stale
      if (peers.haveFilters && session.keepsInflight && session.durable?.canSaveInflight)
        deletions.onInflightSaved(session);
      deletions.beforeSessionLeaves(session);
    },
    rewinder,
    cursors,
    sessionLog,
    recordCleanup,
    pendingWrites,
  });
  // The memory of all messages in flight.
  const inflightLog = new RateLimitedLog(clock, logger, { level: 'warn', linesMax: 1, windowMs: 60_000 });
  const inflightMemory = createInflightMemory(options, {
    clock,
    onWaiting: (clientId) =>
      inflightLog.log(
        { clientId, bytesMax: options.inflightNodeBytesMax },
        'a client gets fewer messages at once, because unacknowledged messages fill their part of the memory: delete sessions that will not return, or give the node more memory',
      ),
  });
  // Creates each Session, with its delivery and SessionRecordWriter.
  const factory = new SessionFactory({
    namesHandshakes: () => allSupport(cluster.listed, 'namedHandshakes'),
    options,
    clock,
    stats,
    queueBudget,
    inflightMemory,
    store: sessionStore,
    reader,
    sessionLog,
    qos2Tracker,
    shards,
    dispatched,
    index,
    offlineIndex,
    permissions,
    pendingRetained,
    cursors,
    shareDispatcher,
    replays,
    onCapacity: (session) => routing.onCapacity(session),
    onFenced: (session) => lifecycle.fenced(session),
  });
  // Restores the sessions at startup.
  const recovery = new SessionRecovery({
    clock,
    tickets: cluster.tickets,
    registry,
    lifecycle,
    factory,
    subscriptions,
    groupCoordinator,
    checkpoints,
    cursors,
    replays,
    pendingRetained,
    snapshot: () => sessionLog.snapshot(logEnds(), qos2Tracker.states()),
    onProgress,
  });
  // Writes a snapshot to sessionLog if one is due.
  const snapshotIfDue = async (entriesMax?: number) => {
    if (hasAbandonedAppend()) return; // a snapshot would claim that all appends are accounted for
    await sessionLog.snapshotIfDue(logEnds(), () => qos2Tracker.states(), entriesMax);
  };

  return {
    sessionLog,
    qos2Tracker,
    unreleased,
    exclusive,
    subscriptions,
    subscribeHandler,
    recordCleanup,
    pendingWrites,
    routing,
    recheck,
    wills,
    rewinder,
    lifecycle,
    factory,
    recovery,
    snapshotIfDue,
    saveInflight: () =>
      saveInflight(registry.values(), { clock, logger, sessionLog, onSaved: (one) => deletions.onInflightSaved(one) }),
  };
}
