// Creates the components that take part in the session lifecycle, in dependency order. A callback may refer to a later
// component, because no constructor calls it.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { PortionedLoop } from '@robustmq/stdx/time-sliced-loop';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { CurrentPermissions } from '../access/policy-permissions.js';
import type { JoinedCluster } from '../cluster/cluster-handle.js';
import { ExclusiveSubscriptionLocks } from '../cluster/exclusive-subscription-locks.js';
import { DELAYED_SHARD } from '../delivery/delivery-interfaces.js';
import type { PersistentSessionDelivery } from '../delivery/persistent-session-delivery.js';
import type { ResolvedEngineOptions } from '../engine-api/engine-options.js';
import type { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import type { MessageShards } from '../log/message-shards.js';
import type { ReplacedBrokerCheck } from '../metadata/replaced-broker-check.js';
import type { MessagePipeline } from '../pipeline/message-pipeline-wiring.js';
import type { Qos2SessionLog } from '../session/qos2-session-log.js';
import type { SessionStore } from '../session/session-store.js';
import { StaleRecordCleanup } from '../session/stale-record-cleanup.js';
import { ForwardedMessageDelivery } from '../shared-subscriptions/forwarded-message-delivery.js';
import { GroupCoordinator } from '../shared-subscriptions/group-coordinator.js';
import { HandoverRecord } from '../shared-subscriptions/handover-record.js';
import { StoredGroupNames } from '../shared-subscriptions/stored-group-names.js';
import { SubscribeHandler } from '../subscribe/subscribe-handler.js';
import { SubscriptionRecheck } from '../subscribe/subscription-recheck.js';
import { WillPublisher } from '../will/will-publisher.js';
import { BacklogScan } from './backlog-scan.js';
import { ClientIdTakeover } from './client-id-takeover.js';
import { ConnectCoordinator } from './connect-coordinator.js';
import { IndexCheckpoints } from './index-checkpoints.js';
import { MetadataWriteTimeout } from './metadata-write-timeout.js';
import { LogEndCatchUp } from './migration/log-end-catch-up.js';
import { OrphanSessionAdoption } from './migration/orphan-session-adoption.js';
import { PendingWrites } from './migration/pending-writes.js';
import { SessionFetcher } from './migration/session-fetcher.js';
import { SessionReceiver } from './migration/session-receiver.js';
import { SessionSender } from './migration/session-sender.js';
import { Qos2SessionTracker } from './qos2-session-tracker.js';
import { SessionFactory } from './session-factory.js';
import { SessionLifecycle } from './session-lifecycle.js';
import type { SessionLogManager } from './session-log-manager.js';
import { SessionRegistry } from './session-registry.js';
import { SessionRewinder } from './session-rewinder.js';
import { SessionRouting } from './session-routing.js';
import { startOffsetsFor } from './subscription-start-offsets.js';
import { UnreleasedPackets } from './unreleased-packets.js';

export interface SessionComponentDeps {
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
  readonly limitReporter: LimitViolationReporter;
  readonly permissions: CurrentPermissions;
  readonly meta: MetaClient;
  readonly logs: SessionLogManager;
  readonly joinedCluster: JoinedCluster;
}

export type SessionComponents = ReturnType<typeof createSessionComponents>;

export function createSessionComponents(deps: SessionComponentDeps) {
  const { options, clock, logger, storage, store, meta, shards, sessionLog, ownership, onProgress } = deps;
  const { limitReporter, permissions, logs: sessionLogs } = deps;
  const { cluster, lowWatermarks } = deps.joinedCluster;
  const { publishPath, index, offlineIndex, dispatched, dispatcher, reader, cursors, stats } = deps.messages;
  const { retained, retainedReader, retainedOnSubscribe, pendingRetained, shares, replays, changedSubscriptions } =
    deps.messages;
  const { delayed, delayedStore, duplicatePublish, queueBudget, logSize, hasAbandonedAppend, settled } = deps.messages;
  const { tenant } = options;
  const { events } = limitReporter;

  const registry = new SessionRegistry();
  const sessions = () => registry.values();
  const qos2Tracker = new Qos2SessionTracker();
  const unreleased = new UnreleasedPackets(sessionLog, {
    clock,
    sessions: () => qos2Tracker.sessions(),
    starts: shards.starts,
    endOf: (shard) => (shard === DELAYED_SHARD ? delayedStore.end : publishPath.settledEnds()[shard]),
  });
  const logEnds = () => ({ ends: publishPath.settledEnds(), delayedEnd: delayedStore.end });
  const handoverRecord = new HandoverRecord(cluster.fencedMeta(meta), { tenant, logger });
  const catchUp = new LogEndCatchUp({ clock, publishPath, dispatched, endsNow: sessionLogs.endsNow });
  const scanned = new PortionedLoop<PersistentSessionDelivery>(clock, {
    items: () => registry.deliveries(),
    visit: (delivery) => delivery.onSearched(),
  });
  const backlogScan = new BacklogScan({
    clock,
    logger,
    reader,
    dispatcher,
    shares,
    offlineIndex,
    shards,
    onFinished: () => scanned.begin(),
  });
  const scanBacklog = () => void backlogScan.run(); // logs its own failures
  const checkpoints = new IndexCheckpoints({
    clock,
    logger,
    storage,
    options,
    shards,
    cluster,
    index,
    offlineIndex,
    dispatched,
    cursors,
    logSize,
    sessions,
    groups: () => groups.owners(),
  });
  const forwarded = new ForwardedMessageDelivery({
    clock,
    stats,
    lowWatermarks,
    sessionOf: (clientId) => registry.get(clientId),
  });
  const groups: GroupCoordinator = new GroupCoordinator({
    clock,
    logger,
    options,
    cluster,
    lowWatermarks,
    index,
    shares,
    cursors,
    groupNames: new StoredGroupNames(cluster.fencedMeta(meta), tenant),
    handoverRecord,
    checkpoints,
    forwarded,
    ends: () => dispatched.ends(),
    knownEnds: () => dispatched.knownEnds(),
    catchUp: () => catchUp.all(),
    onTaken: scanBacklog,
  });
  const exclusive = new ExclusiveSubscriptionLocks({
    meta: cluster.meta,
    tenant,
    clock,
    logger,
    cluster,
    isStored: isStoredIn(store),
  });
  const subscriptions: SubscribeHandler = new SubscribeHandler({
    options,
    clock,
    logger,
    limitReporter,
    index,
    retained,
    retainedReader,
    retainedOnSubscribe,
    sinceFor: (session, requests) => startOffsetsFor(session, requests, { shards, cursors, dispatched }),
    groups,
    replays,
    announcer: cluster.announcer,
    changedSubscriptions,
    exclusive,
    onGranting: (port) => recheck.granting(port),
  });
  const recordCleanup = new StaleRecordCleanup(clock, logger);
  const pendingWrites = new PendingWrites(clock, logger);
  const routing = new SessionRouting({
    index,
    subscriptions,
    changedSubscriptions,
    groups,
    shares,
    forwarded,
    retainedReader,
    retainedOnSubscribe,
    pendingRetained,
    replays,
    cursors,
    recordCleanup,
    pendingWrites,
    writesSettled: settled,
  });
  const recheck = new SubscriptionRecheck({
    events,
    clock,
    logger,
    permissions,
    subscriptions,
    dispatcher,
    sessions,
    onCapacity: (session) => {
      groups.connected(session); // a previously denied topic may now be allowed
      routing.onCapacity(session);
    },
  });
  const wills = new WillPublisher({
    clock,
    logger,
    tenant,
    storage,
    shards,
    publishPath,
    retained,
    permissions,
    stats,
    onSent: (clientId, stored) => pendingWrites.add(clientId, stored),
  });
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
  const takeover = new ClientIdTakeover({ clock, logger, events });
  const lifecycle = new SessionLifecycle({
    clock,
    logger,
    cluster,
    registry,
    routing,
    wills,
    takeover,
    rewinder,
    cursors,
    sessionLog,
    recordCleanup,
    pendingWrites,
  });
  const factory = new SessionFactory({
    options,
    clock,
    stats,
    queueBudget,
    store,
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
    onCapacity: (session) => routing.onCapacity(session),
    onFenced: (session) => lifecycle.fenced(session),
  });

  const writeTimeout = new MetadataWriteTimeout({ clock, cluster, store });
  const receiver = new SessionReceiver({
    clock,
    lifecycle,
    factory,
    subscriptions,
    dispatched,
    replays,
    pendingRetained,
    cursors,
    sessionLog,
    lowWatermarks,
    writeTimeout,
    catchUp,
    checkpoints,
  });
  const sender = new SessionSender({
    clock,
    logger,
    registry,
    lifecycle,
    pendingWrites,
    dispatched,
    cursors,
    replays,
    retainedOnSubscribe,
    hasAbandonedAppend,
  });
  const adoption = new OrphanSessionAdoption({
    clock,
    logger,
    cluster,
    registry,
    receiver,
    catchUp,
    checkpoints,
    store,
    cursors,
    consumerOf: (clientId) => factory.consumerOf(clientId),
    sessionLogs,
    lowWatermarks,
    onAdopted: scanBacklog,
    onReturned: () => {
      if (offlineIndex.needsScan) scanBacklog();
    },
    onProgress,
  });
  const fetcher = new SessionFetcher({
    clock,
    cluster,
    lifecycle,
    subscriptions,
    receiver,
    adoption,
    store,
    dispatched,
  });
  const connectCoordinator = new ConnectCoordinator({
    sessionsMax: options.sessionsMax,
    cluster,
    limitReporter,
    registry,
    lifecycle,
    factory,
    fetcher,
    writeTimeout,
    recheck,
    packetHandlerDeps: {
      clock,
      stats,
      logger,
      limitReporter,
      options,
      permissions,
      ownership,
      publishPath,
      duplicatePublish,
      delayed,
      subscriptions,
      unreleased,
      qos2Tracker,
      routing,
      registry,
      lifecycle,
    },
  });
  return {
    registry,
    lifecycle,
    factory,
    connectCoordinator,
    sender,
    adoption,
    writeTimeout,
    rewinder,
    qos2Tracker,
    unreleased,
    logEnds,
    handoverRecord,
    backlogScan,
    checkpoints,
    forwarded,
    groups,
    exclusive,
    subscriptions,
    recheck,
    recordCleanup,
  };
}

/** Returns a function that checks whether a client's stored session subscribes to an exclusive filter. */
function isStoredIn(store: SessionStore) {
  return async (clientId: string, filter: string): Promise<boolean> => {
    const kept = await store.readWithSubscriptions(clientId);
    return kept?.subscriptions.some(({ topicFilter }) => topicFilter === `$exclusive/${filter}`) === true;
  };
}
