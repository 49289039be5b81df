// The engine's part of the composition root (start-broker.ts has the rules). From top to bottom: the stores, the
// message path, the sessions, their recovery, administration, the shutdown order, and the callbacks that serve peers.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { PortionedLoop } from '@robustmq/stdx/time-sliced-loop';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { CurrentPermissions } from '../access/policy-permissions.js';
import { endClient } from '../admin/disconnect-client.js';
import { EngineQueries } from '../admin/engine-queries.js';
import { rewindClient } from '../admin/rewind-client.js';
import { ChangedSubscriptions } from '../cluster/changed-subscriptions.js';
import type { ClusterFacade, PeerHandlers } from '../cluster/cluster-facade.js';
import { ExclusiveSubscriptionLocks } from '../cluster/exclusive-subscription-locks.js';
import { LowWatermarks } from '../cluster/low-watermarks.js';
import { singleNodeCluster } from '../cluster/single-node-cluster.js';
import { type DelayedDuty, DelayedPublisher, type StoreIncoming } from '../delayed/delayed-publisher.js';
import { DelayedStore } from '../delayed/delayed-store.js';
import { DELAYED_SHARD } from '../delivery/delivery-interfaces.js';
import { DeliveryStats } from '../delivery/delivery-stats.js';
import { LargeMessageBackpressure } from '../delivery/large-message-backpressure.js';
import { OfflineIndex } from '../delivery/offline-index.js';
import type { OutboundMemoryPool } from '../delivery/outbound-memory-pool.js';
import type { PersistentSessionDelivery } from '../delivery/persistent-session-delivery.js';
import { QueueMemoryBudget } from '../delivery/queue-memory-budget.js';
import type { GroupMember } from '../delivery/share-group-member.js';
import { LiveTopicCounters } from '../diagnostics/live-topic-counters.js';
import { Engine, engineStats } from '../engine.js';
import type { ResolvedEngineOptions } from '../engine-api/engine-options.js';
import { Backlog } from '../limits/backlog.js';
import { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import { CachedPageReader } from '../log/cached-page-reader.js';
import { DispatchedOffsets } from '../log/dispatched-offsets.js';
import { allStorages } from '../log/stream-shard-assignment.js';
import { DataLossReporter } from '../losses/data-loss-reporter.js';
import type { ReplacedBrokerCheck } from '../metadata/replaced-broker-check.js';
import { MqttError } from '../protocol/errors.js';
import { Dispatcher } from '../publish/dispatcher.js';
import { DuplicateQos2Publish } from '../publish/duplicate-qos2-publish.js';
import { InProcessSubscribers } from '../publish/in-process-subscribers.js';
import { PublishPath } from '../publish/publish-path.js';
import { PagedRetainedDelivery } from '../retained/paged-retained-delivery.js';
import { RetainedStore } from '../retained/retained-store.js';
import { UndeliveredRetainedTracker } from '../retained/undelivered-retained-tracker.js';
import { createShareStrategy } from '../routing/share-strategy.js';
import { SubscriptionIndex } from '../routing/subscription-index.js';
import { CursorCommitter } from '../session/cursor-committer.js';
import { Qos2SessionLog } from '../session/qos2-session-log.js';
import type { Session } from '../session/session.js';
import { STANDALONE_EPOCH } from '../session/session-record.js';
import { SessionStore } from '../session/session-store.js';
import { StaleRecordCleanup } from '../session/stale-record-cleanup.js';
import { BacklogScan } from '../session-lifecycle/backlog-scan.js';
import { ClientIdTakeover } from '../session-lifecycle/client-id-takeover.js';
import { ConnectCoordinator } from '../session-lifecycle/connect-coordinator.js';
import { IndexCheckpoints } from '../session-lifecycle/index-checkpoints.js';
import { MetadataWriteTimeout } from '../session-lifecycle/metadata-write-timeout.js';
import { LogEndCatchUp } from '../session-lifecycle/migration/log-end-catch-up.js';
import { OrphanSessionAdoption } from '../session-lifecycle/migration/orphan-session-adoption.js';
import { PendingWrites } from '../session-lifecycle/migration/pending-writes.js';
import { SessionFetcher } from '../session-lifecycle/migration/session-fetcher.js';
import { SessionReceiver } from '../session-lifecycle/migration/session-receiver.js';
import { SessionSender } from '../session-lifecycle/migration/session-sender.js';
import { Qos2SessionTracker } from '../session-lifecycle/qos2-session-tracker.js';
import { SessionFactory } from '../session-lifecycle/session-factory.js';
import { SessionLifecycle } from '../session-lifecycle/session-lifecycle.js';
import { SessionLogManager } from '../session-lifecycle/session-log-manager.js';
import type { SessionPacketHandlerDeps } from '../session-lifecycle/session-packet-handler.js';
import { ENTRIES_WORTH_A_SNAPSHOT, SessionRecovery } from '../session-lifecycle/session-recovery.js';
import { SessionRegistry } from '../session-lifecycle/session-registry.js';
import { SessionRewinder } from '../session-lifecycle/session-rewinder.js';
import { SessionRouting } from '../session-lifecycle/session-routing.js';
import { startOffsetsFor } from '../session-lifecycle/subscription-start-offsets.js';
import { UnreleasedPackets } from '../session-lifecycle/unreleased-packets.js';
import { openShardsAndJoin } from '../shard-lifecycle/open-shards-and-join.js';
import { PeerAppendFollower } from '../shard-lifecycle/peer-append-follower.js';
import { StreamChanges } from '../shard-lifecycle/stream-changes.js';
import { ForwardedMessageDelivery } from '../shared-subscriptions/forwarded-message-delivery.js';
import { GroupCoordinator } from '../shared-subscriptions/group-coordinator.js';
import { HandoverRecord } from '../shared-subscriptions/handover-record.js';
import { ShareDispatcher } from '../shared-subscriptions/share-dispatcher.js';
import { StoredGroupNames } from '../shared-subscriptions/stored-group-names.js';
import { SilenceWatch } from '../silence/silence-watch.js';
import { InProcessConsumers } from '../streams/in-process-consumers.js';
import { ReplaySubscriptions } from '../streams/replay-subscriptions.js';
import { StreamReader } from '../streams/stream-reader.js';
import { RetainedOnSubscribe } from '../subscribe/retained-on-subscribe.js';
import { SubscribeHandler } from '../subscribe/subscribe-handler.js';
import { SubscriptionRecheck } from '../subscribe/subscription-recheck.js';
import { WillPublisher } from '../will/will-publisher.js';

interface CreateEngineDeps {
  readonly storage: ShardStorage;
  /** Additional storages, by the names used in storageRules and streams. */
  readonly storages?: Readonly<Record<string, ShardStorage>> | undefined;
  readonly meta: MetaClient;
  /** The metadata store for sessions, which share no transaction with other data. Default: `meta`. */
  readonly sessionMeta?: MetaClient;
  readonly clock: Clock;
  readonly logger?: Logger;
  /**
   * Rechecks permissions that were granted earlier. Subscriptions are rechecked on reconnect and in
   * recheckSubscriptions(); wills and delayed messages are rechecked when due. Default: a granted permission is never
   * revoked.
   */
  readonly permissions?: CurrentPermissions;
  /** Records which limits were reached. Default: a new reporter. */
  readonly limitReporter?: LimitViolationReporter;
  /** Detects whether another process may have taken over. Default: the check provided by `cluster`. */
  readonly ownership?: ReplacedBrokerCheck;
  /** The memory budget for messages that clients have not read, shared with the queues. Default: not tracked. */
  readonly outboundMemory?: OutboundMemoryPool;
  /** Seeds the random share strategies. */
  readonly seed?: string | undefined;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
  /** The peer brokers. The engine joins them at startup and leaves in close(). Default: a single-node cluster. */
  readonly cluster?: ClusterFacade | undefined;
  /** See StartBrokerDeps. */
  readonly gathersWrites?: boolean | undefined;
}

const NEVER_REVOKED: CurrentPermissions = {
  changes: 0,
  mayPublish: () => 'allow',
  maySubscribe: () => 'allow',
  mayRead: () => 'allow',
  readsPart: () => false,
};

/**
 * Opens the stored state and resolves when the broker may accept clients. Errors: StorageError, MetaError, MqttError
 * INVALID_OPTION.
 */
export async function createEngine(options: ResolvedEngineOptions, deps: CreateEngineDeps): Promise<Engine> {
  const { storages = {}, meta, sessionMeta = meta, clock, logger = nullLogger, outboundMemory, onProgress } = deps;
  const { limitReporter = new LimitViolationReporter(clock, logger), permissions = NEVER_REVOKED } = deps;
  const { cluster = singleNodeCluster({ clock, logger, limitReporter }), ownership = cluster.ownershipCheck() } = deps;
  const { tenant, appendingBytesMax: bytesMax, appendingMessagesMax: messagesMax } = options;
  const { events } = limitReporter;
  const storage = allStorages(deps.storage, { tenant, otherStorages: storages });
  const otherStorages = Object.keys(storages);
  const newBacklog = () => new Backlog(cluster.backlogs.storage, { bytesMax, messagesMax });

  // Stored state, and joining the cluster
  const loadStores = async () => {
    const losses = await DataLossReporter.open({ meta, tenant, clock, logger, onProgress });
    // The stores have no close(): closeEngine() awaits their last appends, and stops following the peers' writes.
    const [retained, delayedStore] = await Promise.all([
      RetainedStore.open({ options, storage, clock, logger, limitReporter, losses, newBacklog, onProgress }),
      DelayedStore.open({ options, storage, clock, logger, limitReporter, losses, newBacklog, onProgress }),
    ]);
    return { losses, retained, delayedStore };
  };
  const join = () =>
    openShardsAndJoin(options, { storage, otherStorages, meta, sessionMeta, cluster, clock, logger, onProgress });
  const loading = loadStores();
  const [{ shards, layout, plan }, { losses, retained, delayedStore }] = await Promise.all([
    // Load the slow data before joining. Once this broker has joined, peers wait for it on every new filter.
    cluster.admitsPeers ? loading.then(join) : join(),
    loading,
  ]);
  const { ids, streams, retired } = shards;
  const lowWatermarks = new LowWatermarks({ meta: cluster.meta, tenant, cluster });
  // It has no close(): lifecycle.close() awaits the last record writes.
  const sessionStore = new SessionStore(cluster.fencedMeta(sessionMeta), tenant, {
    clock,
    logger,
    lingers: deps.gathersWrites === true,
  });
  const sessionLogManager = new SessionLogManager({
    storage,
    logger,
    tenant,
    shards,
    delayedShard: delayedStore.id,
    losses,
    onProgress,
  });
  // No callback may refer to this: it would keep every recovered session record in memory.
  const recoveredState = await sessionLogManager.open(cluster.epoch, sessionStore);
  const registry = new SessionRegistry();

  // Reading the message shards
  const dispatched = new DispatchedOffsets(shards.ends);
  const endOf = (shard: number) => dispatched.endOf(shard);
  const knownEndOf = (shard: number) => dispatched.knownEndOf(shard);
  const onLost: DataLossReporter['messagesLost'] = (range) => losses.messagesLost(range);
  const reader = new CachedPageReader({ storage, clock, logger, limitReporter, onLost }, ids);
  const cursors = new CursorCommitter({ storage, clock, logger, options, endOf, knownEndOf, lowWatermarks, shards });

  // Matching a message to its subscribers, and delivery
  const prng = createPrng(deps.seed ?? 'share');
  const index = new SubscriptionIndex<Session, GroupMember>({
    strategyFor: (group, filter) => createShareStrategy(options.shareStrategy, prng.fork(`${group}/${filter}`)),
  });
  const stats = new DeliveryStats(limitReporter);
  const queueBudget = new QueueMemoryBudget(options.queuedNodeBytesMax, cluster.backlogs, outboundMemory);
  const offlineIndex = new OfflineIndex({ clock, logger }, ids.length);
  const shares = new ShareDispatcher({
    options,
    clock,
    stats,
    queueBudget,
    reader,
    offlineIndex,
    cursors,
    log: { endOf, ends: () => dispatched.ends(), retired },
    storesAll: cluster.admitsPeers,
    groupsOf: (member) => index.groupsOf(member),
  });
  const inProcessSubscribers = new InProcessSubscribers(new LimitedLog(clock, logger, { level: 'warn' }));
  const changedSubscriptions = new ChangedSubscriptions({ clock, announcer: cluster.announcer, dispatched });
  const largeMessages = new LargeMessageBackpressure(queueBudget);
  const dispatcher = new Dispatcher({
    index,
    shares,
    stats,
    shards,
    inProcessSubscribers,
    offlineIndex,
    largeMessages,
    cluster,
    changedSubscriptions,
  });
  const replays = new ReplaySubscriptions({
    storage,
    reader,
    clock,
    logger,
    stats,
    tenant,
    streams,
    ids,
    endOf,
    knownEndOf,
    cursors,
  });
  const consumers = new InProcessConsumers({ storage, clock, reader, streams, ids, endOf, knownEndOf });
  const waitForGrowth = consumers.waitForGrowth.bind(consumers);
  const streamReader = new StreamReader({ storage, clock, logger, streams, ids, knownEndOf, waitForGrowth, onLost });
  const pendingRetained = new UndeliveredRetainedTracker(logger);
  const retainedReader = new PagedRetainedDelivery({
    retained,
    stats,
    clock,
    options,
    onComplete: pendingRetained.onComplete,
  });
  const retainedOnSubscribe = new RetainedOnSubscribe({ retained, retainedReader, logger });

  // Publishing
  const liveTopics = new LiveTopicCounters(clock);
  const publishPath = new PublishPath({
    clock,
    logger,
    dispatcher,
    stats,
    retained,
    storage,
    newBacklog,
    queueBudget,
    ownership,
    shards,
    reader,
    dispatched,
    liveTopics,
    onDispatched: (message, at) => {
      if (at.shard < shards.spread) return; // not a stream shard
      replays.onStored(message, at);
      consumers.onGrown(at.shard);
    },
  });
  const delayed = new DelayedPublisher({
    store: delayedStore,
    publishPath,
    retained,
    permissions,
    stats,
    storage,
    shards,
    tenant,
    clock,
    logger,
  });
  // Raises the alarms for silent topics. It creates and closes the SilenceMonitor, which runs on the oldest broker.
  const silence = new SilenceWatch(
    {
      storage,
      clock,
      logger,
      tenant,
      retained,
      events,
      liveTopics,
      cluster,
      publish: publishPath.publishLocal.bind(publishPath),
      connectMsOf: (clientId) => {
        const session = registry.get(clientId);
        return session?.link === undefined ? undefined : session.connectMs;
      },
    },
    options.watch,
  );
  const duplicatePublish = new DuplicateQos2Publish({ clock, publishPath, retained, storage });
  const follower = new PeerAppendFollower({ storage, clock, publishPath, dispatched });
  /** Resolves when all current publishes and retained writes have been stored or have failed. */
  const writesSettled = () => Promise.all([publishPath.log.settled(), retained.settled()]);
  /** Whether the outcome of an append is unknown, so that its state must be preserved for the next startup. */
  const hasAbandonedAppend = () => publishPath.log.hasAbandonedAppend || delayedStore.hasAbandonedAppend;
  /** Cumulative counts that show the growth of the log. `bytes` includes the messages read from peers. */
  const logSize = () => ({
    records: dispatched.ends().reduce((sum, end) => sum + end, 0),
    bytes: publishPath.storedBytes + reader.bytesRead,
  });

  // Sessions and their subscriptions
  const sessionLog = new Qos2SessionLog(
    { storage, clock, logger, entriesMax: options.sessionLogEntriesMax, messageBytes: () => logSize().bytes },
    recoveredState,
  );
  const sessions = () => registry.values();
  const qos2Tracker = new Qos2SessionTracker();
  const unreleased = new UnreleasedPackets(sessionLog, {
    clock,
    sessions: () => qos2Tracker.sessions(),
    starts: shards.starts,
    endOf: (shard) => (shard === DELAYED_SHARD ? delayedStore.end : publishPath.settledEnds()[shard]),
  });
  const logEnds = () => ({ ends: publishPath.settledEnds(), delayedEnd: delayedStore.end });
  const groupHandoverRecord = new HandoverRecord(cluster.fencedMeta(meta), { tenant, logger });
  const catchUp = new LogEndCatchUp({ clock, publishPath, dispatched, endsNow: sessionLogManager.endsNow });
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
    groups: () => groups.owners(), // created below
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
    handoverRecord: groupHandoverRecord,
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
    isStored: async (clientId, filter) => {
      const stored = await sessionStore.readWithSubscriptions(clientId);
      return stored?.subscriptions.some(({ topicFilter }) => topicFilter === `$exclusive/${filter}`) === true;
    },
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
    onGranting: (port) => recheck.granting(port), // created below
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
    writesSettled,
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
  // lifecycle gives it the will of each lost connection, and lifecycle.close() closes it.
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
  const clientIdTakeover = new ClientIdTakeover({ clock, logger, events });
  const lifecycle = new SessionLifecycle({
    clock,
    logger,
    cluster,
    registry,
    routing,
    wills,
    takeover: clientIdTakeover,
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
    onCapacity: (session) => routing.onCapacity(session),
    onFenced: (session) => lifecycle.fenced(session),
  });

  // Migration of sessions between brokers, and CONNECT
  const writeTimeout = new MetadataWriteTimeout({ clock, cluster, store: sessionStore });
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
    store: sessionStore,
    cursors,
    consumerOf: (clientId) => factory.consumerOf(clientId),
    sessionLogs: sessionLogManager,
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
    store: sessionStore,
    dispatched,
  });
  // The coordinator creates a SessionPacketHandler for each connection, and all of them share this object. A handler
  // ends in lifecycle.detach(), which its Connection triggers when it closes, or in a takeover or lifecycle.close().
  const packetHandlerDeps: SessionPacketHandlerDeps = {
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
  };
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
    packetHandlerDeps,
  });

  // Recovery of the sessions, and their periodic persistence
  const recovery = new SessionRecovery({
    registry,
    lifecycle,
    factory,
    subscriptions,
    groups,
    checkpoints,
    cursors,
    replays,
    pendingRetained,
    snapshot: () => sessionLog.snapshot(logEnds(), qos2Tracker.states()),
    onProgress,
  });
  // If this fails, closeEngine() must not run: it would persist a partial state. closeBroker() leaves the cluster.
  await recovery.run(recoveredState).catch((error: unknown) => {
    losses.close();
    throw error;
  });
  const snapshotIfDue = async (entriesMax?: number) => {
    if (hasAbandonedAppend()) return; // a snapshot would claim that all appends are accounted for
    await sessionLog.snapshotIfDue(logEnds(), () => qos2Tracker.states(), entriesMax);
  };
  cursors.start({
    groups: () => groups.owners(),
    sessions: () => registry.deliveries(),
    settledEnds: () => publishPath.settledEnds(),
    areComplete: () => groups.hasAllCursors,
    onInterval: () => {
      groups.review();
      if (groups.hasAllCursors) void checkpoints.cleanUp();
      checkpoints.writeIfDue();
      return snapshotIfDue();
    },
    beforeTrim: async (offsets) => {
      if (hasAbandonedAppend())
        throw new MqttError('ENGINE_CLOSED', 'the next startup determines the outcome of an append');
      await offlineIndex.dropUnneeded();
      return await unreleased.persistBelow(offsets);
    },
  });
  scanBacklog();

  // Administration
  const streamChanges = new StreamChanges({
    options,
    storage,
    otherStorages,
    meta,
    cluster,
    clock,
    logger,
    shards,
    layout,
    plan,
    index,
    offlineIndex,
    dispatched,
    cursors,
    consumers,
    replays,
    publishPath,
    follower,
    writesSettled,
  });
  const rewindDeps = {
    clock,
    logger,
    shards,
    storage,
    events,
    permissions,
    reader,
    index,
    registry,
    lifecycle,
    rewinder,
    writeTimeout,
  };
  const queries = new EngineQueries({
    clock,
    limitReporter,
    sessions: registry,
    replays,
    retained,
    streams,
    knownEndOf,
    counter: reader.counter,
    liveTopics,
    silence,
    dispatcher,
    log: { clock, storage, ids, shards, replays, permissions, streamReader, endOf, counter: reader.counter },
    endClient: (clientId, what) => endClient(clientId, what, { registry, lifecycle }),
    rewindClient: (clientId, rewind) => rewindClient(clientId, rewind, rewindDeps),
  });
  const readStats = () =>
    engineStats({
      registry,
      lifecycle,
      index,
      groups,
      replays,
      retained,
      delayedStore,
      delayed,
      queueBudget,
      publishPath,
      stats,
      cursors,
      counter: reader.counter,
      losses,
      silence,
    });

  // The shutdown order of the engine
  /** Stops the retries of in-flight appends, and resolves when the appends have finished. */
  const finishAppendsWithoutRetry = () =>
    Promise.all([publishPath.log.whenIdle(), retained.whenIdle(), delayedStore.whenIdle()]);
  const stopDelivery = async () => {
    streamChanges.close();
    void finishAppendsWithoutRetry(); // during a storage outage, retries would block the wills behind them
    adoption.close();
    backlogScan.close();
    // Shorten the metadata timeouts before the disconnects are recorded.
    sessionStore.expedite(clock, () =>
      logger.warn('client disconnects could not be recorded: the metadata does not respond'),
    );
    await groups.close(); // first, so that no message is dispatched to a member that is about to leave
    await lifecycle.close(); // detaches the sessions and writes their records; it needs the components below
    forwarded.close();
    await exclusive.close();
    recordCleanup.close();
    for (const component of [liveTopics, publishPath, shares, replays, consumers, largeMessages, queueBudget])
      component.close();
  };
  const closeEngine = async () => {
    await stopDelivery();
    await silence.close();
    await delayed.close();
    await finishAppendsWithoutRetry(); // after the last publishers, and before the snapshot records the log ends
    // Persist the sessions.
    await sessionLog.whenIdle();
    await snapshotIfDue(ENTRIES_WORTH_A_SNAPSHOT); // so that the next startup reads no messages
    await checkpoints.close();
    await groupHandoverRecord.leave(groups.owners());
    await cursors.close(); // commits the final cursors
    // Leave the cluster only after all state is stored.
    follower.close();
    retained.unfollow();
    await cluster.close();
    losses.close();
    queries.close(); // ends the packet traces
  };

  // Serving the peers
  const onBrokersChanged = () => {
    silence.onBrokersChanged();
    groups.onBrokersChanged();
    adoption.check();
    delayed.reschedule();
    streamChanges.check();
  };
  const peerHandlers: PeerHandlers = {
    onMessage: (message, from) => publishPath.onPeerMessage(message, from),
    onFilterChanged: (filter) => index.forgetMatches(filter),
    handOver: (question, hand) => sender.handOver(question, hand),
    ticketOf: (clientId) => registry.ticketOf(clientId),
    ends: () => dispatched.ends(),
    sessions: () => registry.durable,
    pendingRetainedWrites: () => retained.pendingWrites(),
    publisher: (clientId) => registry.get(clientId)?.link,
    onGroupFrame: (frame, from) => groups.onFrame(frame, from),
    onActivityFrame: (content, from) => silence.onFrame(content, from),
    onChange: onBrokersChanged,
    onCheck: () => {
      shares.onAnyCapacity(); // remote members may have capacity again
      writeTimeout.check();
    },
  };
  const followPeers = (): DelayedDuty => {
    for (const [shard, id] of ids.entries()) follower.follow(shard, id);
    retained.follow(() => cluster.awaitRetainedWrites());
    return {
      epoch: cluster.epoch,
      isOurs: () => cluster.oldest === cluster.epoch,
      isRemembered: (epoch) => cluster.isRemembered(epoch),
    };
  };
  /** Called before a delayed QoS 2 message is deleted, so that a resent PUBLISH is still recognized as a duplicate. */
  const persistPacketId: StoreIncoming = async (clientId, packetId, at) => {
    const session = registry.get(clientId);
    if (session !== undefined) await unreleased.persist(session, packetId, at);
  };
  // Clients are accepted once this broker has the filters of its peers and the sessions of stopped brokers.
  const startServing = async () => {
    await lowWatermarks.publish(dispatched.ends());
    const duty = cluster.admitsPeers ? followPeers() : undefined;
    cluster.start(peerHandlers);
    await adoption.run(STANDALONE_EPOCH);
    await cluster.whenReady();
    if (cluster.isClosed) return;
    await cluster.serve();
    silence.onBrokersChanged();
    delayed.start(persistPacketId, duty);
  };
  try {
    await Promise.race([startServing(), cluster.lost]); // startServing() hangs once membership is lost
    streamChanges.start();
  } catch (error) {
    await closeEngine();
    throw error;
  }
  return new Engine({
    delayMaxSeconds: options.delayMaxSeconds,
    cluster,
    connectCoordinator,
    publishPath,
    delayed,
    dispatcher,
    consumers,
    streamReader,
    recheck,
    adoption,
    queries,
    streamChanges,
    readStats,
    closeComponents: closeEngine,
  });
}
