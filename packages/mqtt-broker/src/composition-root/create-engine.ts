// The engine's part of the composition root. start-broker.ts has the rules and terms for the comments, and
// shutdown-order.ts closes the components.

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
import { EventLog } from '../diagnostics/event-log.js';
import { LiveTopicCounters } from '../diagnostics/live-topic-counters.js';
import { PacketTraces } from '../diagnostics/packet-traces.js';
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
import { SessionRecovery } from '../session-lifecycle/session-recovery.js';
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
import { closeEngine, closeStores, type EngineComponents } from './shutdown-order.js';

/** startBroker() passes all of these. The defaults are for tests that run an engine without a broker. */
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
  /** The engine closes them. */
  readonly traces?: PacketTraces;
  readonly events?: EventLog;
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
  const { traces = new PacketTraces(clock), events = new EventLog(clock, traces) } = deps;
  const { limitReporter = new LimitViolationReporter(clock, logger, events), permissions = NEVER_REVOKED } = deps;
  const { cluster = singleNodeCluster({ clock, logger, limitReporter }), ownership = cluster.ownershipCheck() } = deps;
  const { tenant, appendingBytesMax: bytesMax, appendingMessagesMax: messagesMax } = options;
  const { retainedMessagesMax, retainedBytesMax, retainedAgeSecondsMax, retainedPageMessages } = options;
  const { delayedMessagesMax, delayedBytesMax, cursorCommitIntervalMs, trimIntervalMs, indexCheckpointBytes } = options;
  const { inflightMax, queuedBytesMax } = options;
  const storage = allStorages(deps.storage, { tenant, otherStorages: storages });
  const otherStorages = Object.keys(storages);
  const newBacklog = () => new Backlog(cluster.backlogs.storage, { bytesMax, messagesMax });

  // Stored state, and joining the cluster.

  // publishPath and duplicatePublish store messages in `retained`. subscriptions, retainedOnSubscribe, retainedReader,
  // silence and queries match filters; retainedReader also removes expired messages, and queries reads and deletes.
  // delayed and wills ask when a topic changed. writesSettled(), peerHandlers and readStats() read its state.
  const openRetained = (losses: DataLossReporter) =>
    RetainedStore.open({
      options: { tenant, retainedMessagesMax, retainedBytesMax, retainedAgeSecondsMax },
      storage,
      clock,
      logger,
      limitReporter,
      losses,
      newBacklog,
      onProgress,
    });
  // `delayed` stores messages in `delayedStore` until they are due. unreleased, logEnds(), hasAbandonedAppend() and
  // readStats() read its state.
  const openDelayed = (losses: DataLossReporter) =>
    DelayedStore.open({
      options: { tenant, delayedMessagesMax, delayedBytesMax },
      storage,
      clock,
      logger,
      limitReporter,
      losses,
      newBacklog,
      onProgress,
    });
  // retained, delayedStore, sessionLogManager, reader and streamReader report lost offsets. readStats() counts them.
  const openingLosses = DataLossReporter.open({ meta, tenant, clock, logger, onProgress });
  const stores = [openingLosses, openingLosses.then(openRetained), openingLosses.then(openDelayed)] as const;
  const abortStartup = (error: unknown): never => {
    void closeStores(stores); // not awaited: a store may still be loading
    throw error;
  };
  // Opens the message shards, and calls cluster.join(). Only streamChanges changes `shards` and `layout` afterwards.
  const join = () =>
    openShardsAndJoin(options, { storage, otherStorages, meta, sessionMeta, cluster, clock, logger, onProgress });
  const loading = Promise.all(stores);
  const [{ shards, layout, plan }, [losses, retained, delayedStore]] = await Promise.all([
    // Load the slow data before joining. Once this broker has joined, peers wait for it on every new filter.
    cluster.admitsPeers ? loading.then(join) : join(),
    loading,
  ]).catch(abortStartup);
  const { ids, streams, retired } = shards;
  // startServing() and cursors publish how far the log may be trimmed. receiver, rewinder, groups and forwarded call
  // lowerTo() with cursors that need older messages. adoption reads and deletes the watermarks of stopped brokers.
  const lowWatermarks = new LowWatermarks({ meta: cluster.meta, tenant, cluster });
  // Record writers read, write and remove their record. sessionLogManager and adoption load records, and cap offsets
  // beyond the log end. fetcher and exclusive read one. writeTimeout ends the calls that stall.
  const sessionStore = new SessionStore(cluster.fencedMeta(sessionMeta), tenant, {
    clock,
    logger,
    lingers: deps.gathersWrites === true,
  });
  // Opens this broker's session log below. adoption reads and removes the logs of stopped brokers. adoption and catchUp
  // call endsNow() for the ends of the message shards.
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
  const recoveredState = await sessionLogManager.open(cluster.epoch, sessionStore).catch(abortStartup);
  // The sessions by client id, which only lifecycle adds and removes. lifecycle, connectCoordinator, sender, adoption
  // and rewindClient() lock an id and look it up; packet handlers only lock. endClient(), silence, forwarded, queries,
  // peerHandlers and persistPacketId() look up. recovery, checkpoints, recheck, cursors, resumeAfterScan, queries and
  // readStats() iterate or count.
  const registry = new SessionRegistry();

  // Reading the message shards.

  // The offset up to which each shard is dispatched. publishPath advances it; it, follower and fetcher record the ends
  // that peers have reached; streamChanges adds shards. Read by cursors, shares, groups, changedSubscriptions, replays,
  // consumers, streamReader, subscriptions, factory, deliveries, checkpoints, catchUp, rewinder, receiver, sender,
  // queries, peerHandlers, logSize() and startServing().
  const dispatched = new DispatchedOffsets(shards.ends);
  const endOf = (shard: number) => dispatched.endOf(shard);
  const knownEndOf = (shard: number) => dispatched.knownEndOf(shard);
  const onLost: DataLossReporter['messagesLost'] = (range) => losses.messagesLost(range);
  // The cache of stored messages. Deliveries, shares, replays, consumers, backlogScan, publishPath and rewindClient()
  // read with a shard and an offset. Deliveries, queries, readStats() and logSize() use its counters.
  const reader = new CachedPageReader({ storage, clock, logger, limitReporter, onLost }, ids);
  // Commits the cursors of persistent sessions, share groups and replays, and trims the log, on timers. Callers:
  //   report progress   deliveries, shares, replays            restore           recovery, receiver, groups, replays
  //   commit            routing, groups, replays, rewinder     delete, release   routing, groups, replays
  //   handover          sender suspends, lifecycle resumes     only read         adoption, subscriptions
  //   count messages    checkpoints, readStats()               add a shard       streamChanges
  const cursors = new CursorCommitter({
    storage,
    clock,
    logger,
    options: { cursorCommitIntervalMs, trimIntervalMs },
    endOf,
    knownEndOf,
    lowWatermarks,
    shards,
  });

  // Matching a message to its subscribers, and delivery.

  const prng = createPrng(deps.seed ?? 'share');
  // subscriptions and groups add and remove subscribers, and routing marks them online or offline. dispatcher matches
  // topics. Deliveries, shares, checkpoints and rewindClient() look up a subscriber's filters or groups. streamChanges
  // and peerHandlers invalidate cached matches. readStats() counts.
  const index = new SubscriptionIndex<Session, GroupMember>({
    strategyFor: (group, filter) => createShareStrategy(options.shareStrategy, prng.fork(`${group}/${filter}`)),
  });
  // publishPath, dispatcher, shares, forwarded, replays, retainedReader, deliveries, packet handlers, delayed and wills
  // count the messages that they send or drop. readStats() reads the counts.
  const stats = new DeliveryStats({ limitReporter, events, traces });
  // Clean sessions' deliveries and shares reserve and release queued bytes, which readStats() reads. They and
  // largeMessages report full backlogs, and publishPath calls pauseIfTight() with the publisher.
  const queueBudget = new QueueMemoryBudget(options.queuedNodeBytesMax, cluster.backlogs, outboundMemory);
  // dispatcher and shares record offsets for offline subscribers; deliveries and shares look them up. backlogScan and
  // checkpoints add older ones, cursors prunes it, streamChanges adds shards, and adoption reads `needsScan`.
  const offlineIndex = new OfflineIndex({ clock, logger }, ids.length);
  // Picks the member of a share group for each message from dispatcher. routing, groups and peerHandlers report free
  // capacity. groups starts, pauses and drops the groups' backlogs; dispatcher and backlogScan look them up.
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
  // dispatcher adds the listeners of broker.subscribe(), and calls notify() with each message.
  const inProcessSubscribers = new InProcessSubscribers(new LimitedLog(clock, logger, { level: 'warn' }));
  // subscriptions and routing report a persistent session's changes. dispatcher calls pathOf() with a stored message.
  const changedSubscriptions = new ChangedSubscriptions({ clock, announcer: cluster.announcer, dispatched });
  // dispatcher calls fill() for large QoS 0 messages, which pauses their publisher.
  const largeMessages = new LargeMessageBackpressure(queueBudget);
  // publishPath passes each message, which it gives to the delivery of each matching Session. backlogScan and queries
  // only match topics, recheck calls receiversChanged(), and Engine calls listen().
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
  // subscriptions begins and ends a session's replays, routing resumes them, and routing and sender commit them.
  // recovery and receiver call pinned() with stored subscriptions. publishPath reports stream messages, and
  // streamChanges changed streams. queries and readStats() read them.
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
  // Engine calls consume(), and streamReader waitForGrowth(). publishPath and streamChanges wake those that wait.
  const consumers = new InProcessConsumers({ storage, clock, reader, streams, ids, endOf, knownEndOf });
  // The application calls it as broker.readers.streams, to read by offset. queries lists the streams with it.
  const streamReader = new StreamReader({
    storage,
    clock,
    logger,
    streams,
    ids,
    knownEndOf,
    waitForGrowth: consumers.waitForGrowth.bind(consumers),
    onLost,
  });
  // The retained messages that a persistent session is still due. routing, recovery and receiver set them, and the
  // session's delivery and retainedReader clear them.
  const pendingRetained = new UndeliveredRetainedTracker(logger);
  // Sends retained messages page by page. subscriptions and retainedOnSubscribe begin a subscription's pages, and
  // subscriptions stops them. routing resumes a session that has capacity, and forgets one that has ended or moved.
  const retainedReader = new PagedRetainedDelivery({
    retained,
    stats,
    clock,
    options: { retainedPageMessages },
    onComplete: pendingRetained.onComplete,
  });
  // subscriptions and routing call send() with a session's new filters. sender calls recordForHandover().
  const retainedOnSubscribe = new RetainedOnSubscribe({ retained, retainedReader, logger });

  // Publishing.

  // publishPath counts each message in it. queries views the counts, and silence watches the messages.
  const liveTopics = new LiveTopicCounters(clock);
  // Packet handlers pass each PUBLISH, duplicatePublish a repeated one, and peerHandlers a peer's message. Engine,
  // wills, delayed and silence publish the broker's own. follower, catchUp and streamChanges report log ends; follower
  // also passes pages, and streamChanges new shards. cursors, unreleased, Engine, readStats(), logEnds(), logSize(),
  // writesSettled() and hasAbandonedAppend() read its state.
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
  // Packet handlers and Engine pass the messages for `$delayed/`. startServing() starts its timer, which publishes
  // them, and onBrokersChanged() reschedules it. readStats() counts.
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
  // liveTopics passes each message, and peerHandlers the peers' polls. queries exposes it, and readStats() counts.
  // startServing() and onBrokersChanged() make it check whether this broker is the oldest, which raises the alarms.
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
  // The packet handlers call receive() with a QoS 2 PUBLISH whose packet id is already in use.
  const duplicatePublish = new DuplicateQos2Publish({ clock, publishPath, retained, storage });
  // followPeers() and streamChanges call follow() with each shard. It then waits for the appends of peers.
  const follower = new PeerAppendFollower({ storage, clock, publishPath, dispatched });
  // For routing and streamChanges: resolves when all current publishes and retained writes are stored or have failed.
  const writesSettled = () => Promise.all([publishPath.log.settled(), retained.settled()]);
  // For rewinder, sender, cursors and snapshotIfDue(): whether an append's outcome is left to the next startup.
  const hasAbandonedAppend = () => publishPath.log.hasAbandonedAppend || delayedStore.hasAbandonedAppend;
  // For sessionLog and checkpoints: the cumulative growth of the log. `bytes` includes the messages read from peers.
  const logSize = () => ({
    records: dispatched.ends().reduce((sum, end) => sum + end, 0),
    bytes: publishPath.storedBytes + reader.bytesRead,
  });

  // Sessions and their subscriptions.

  // Deliveries and unreleased append QoS 2 steps; lifecycle, rewinder and receiver append a session's whole state.
  // recovery, rewinder and snapshotIfDue() write snapshots, each with logEnds() and the states of qos2Tracker.
  const sessionLog = new Qos2SessionLog(
    { storage, clock, logger, entriesMax: options.sessionLogEntriesMax, messageBytes: () => logSize().bytes },
    recoveredState,
  );
  const sessions = () => registry.values(); // for checkpoints and recheck
  // Deliveries, packet handlers and factory call begin() with a session that has QoS 2 state. unreleased, recovery,
  // rewinder and snapshotIfDue() read those sessions.
  const qos2Tracker = new Qos2SessionTracker();
  // Packet handlers report a PUBREL or a reused packet id. It persists the packet ids before cursors trims the log
  // (beforeTrim) or delayed deletes a message (persistPacketId).
  const unreleased = new UnreleasedPackets(sessionLog, {
    clock,
    sessions: () => qos2Tracker.sessions(),
    starts: shards.starts,
    endOf: (shard) => (shard === DELAYED_SHARD ? delayedStore.end : publishPath.settledEnds()[shard]),
  });
  // For the snapshots of sessionLog, which recovery, rewinder and snapshotIfDue() write.
  const logEnds = () => ({ ends: publishPath.settledEnds(), delayedEnd: delayedStore.end });
  // closeEngine() writes it, and groups reads it on the next group coordinator.
  const handoverRecord = new HandoverRecord(cluster.fencedMeta(meta), { tenant, logger });
  // receiver and adoption wait until this broker has dispatched up to given log ends; groups, up to the current ones.
  const catchUp = new LogEndCatchUp({ clock, publishPath, dispatched, endsNow: sessionLogManager.endsNow });
  // backlogScan begins it when a scan has finished. It tells each persistent session, a few per event-loop iteration.
  const resumeAfterScan = new PortionedLoop<PersistentSessionDelivery>(clock, {
    items: () => registry.deliveries(),
    visit: (delivery) => delivery.onSearched(),
  });
  // Only scanBacklog() runs it: at startup, for adoption with adopted sessions, and for groups with groups taken over.
  const backlogScan = new BacklogScan({
    clock,
    logger,
    reader,
    dispatcher,
    shares,
    offlineIndex,
    shards,
    onFinished: () => resumeAfterScan.begin(),
  });
  const scanBacklog = () => void backlogScan.run(); // logs its own failures
  // The timer of cursors writes them and cleans up. recovery, adoption and groups load them, and recovery, receiver and
  // groups restore offlineIndex from them. receiver and rewinder report a session that the last one does not cover.
  const checkpoints = new IndexCheckpoints({
    clock,
    logger,
    storage,
    options: { tenant, indexCheckpointBytes },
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
  // groups calls onForwarded() with each message that the group coordinator sends for a local member. routing reports
  // that member's capacity and disconnect.
  const forwarded = new ForwardedMessageDelivery({
    clock,
    stats,
    lowWatermarks,
    sessionOf: (clientId) => registry.get(clientId),
  });
  // Only groups calls it, to store the names of the groups that have a cursor.
  const groupNames = new StoredGroupNames(cluster.fencedMeta(meta), tenant);
  // The members of the share groups, across the cluster. subscriptions adds and removes them, routing and recheck call
  // connected(), and recovery restore(). peerHandlers passes the peers' frames, onBrokersChanged() notifies it, and the
  // timer of cursors calls review(). cursors and checkpoints list its backlogs, and readStats() counts remote members.
  const groups: GroupCoordinator = new GroupCoordinator({
    clock,
    logger,
    options: { tenant, inflightMax, queuedBytesMax },
    cluster,
    lowWatermarks,
    index,
    shares,
    cursors,
    groupNames,
    handoverRecord,
    checkpoints,
    forwarded,
    ends: () => dispatched.ends(),
    knownEnds: () => dispatched.knownEnds(),
    catchUp: () => catchUp.all(),
    onTaken: scanBacklog,
  });
  // Only subscriptions calls it, to acquire and release a client's `$exclusive/` filters.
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
  // Packet handlers pass each SUBSCRIBE and UNSUBSCRIBE. recovery and receiver restore stored subscriptions, receiver
  // and fetcher reacquire the `$exclusive/` ones, and routing and recheck withdraw them.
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
  // lifecycle and routing call remove() with the record writer of a session that has ended. It retries the deletion.
  const recordCleanup = new StaleRecordCleanup(clock, logger);
  // routing and wills add a client's unfinished writes. lifecycle and sender await them before a handover.
  const pendingWrites = new PendingWrites(clock, logger);
  // lifecycle calls it with a session that is detached, ended or released; its packet handler when the connection
  // starts or leaves; and its delivery and recheck when it can take more messages.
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
  // Engine calls begin() when permissions change. connectCoordinator calls precheck() and recheck() with the session of
  // a CONNECT, and subscriptions calls granting() with a client that subscribes.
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
  // Only lifecycle calls it, with a session whose will must be set, delayed, published or discarded.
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
  // rewindClient() calls complete() with a session that an operator rewinds; lifecycle does if that was interrupted.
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
  // Only lifecycle calls it, with the old connection of a client id that connects again.
  const clientIdTakeover = new ClientIdTakeover({ clock, logger, events });
  // The state machine of a session. Most calls pass a Session or its packet handler:
  //   connectCoordinator   isStoredAsConnected(), discard(), takeOver(), connect(), admit(), release(), disconnect()
  //   recovery             restored(), claimAsStandalone(), startTimers()       packet handlers   detach()
  //   receiver             receive(), adopt(), release()                        fetcher           resolveOwner()
  //   sender               takeOver(), handOver()                               record writers    fenced()
  //   rewindClient()       detach(), saveOffline()                              endClient()       detach(), expireNow()
  // connectCoordinator, sender and rewindClient() also read `isClosed`, and readStats() its counters.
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
  // connectCoordinator calls create(); recovery and receiver call restore() with a stored record. Those two and
  // adoption call consumerOf() with a client id. Each Session's record writer and delivery call these arguments.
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

  // Migration of sessions between brokers, and CONNECT.

  // connectCoordinator, receiver and rewindClient() limit their metadata waits with it. peerHandlers calls check().
  const writeTimeout = new MetadataWriteTimeout({ clock, cluster, store: sessionStore });
  // fetcher calls receive() with a session that a peer has sent, and adoption calls adopt() with a stored one.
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
  // Only peerHandlers.handOver calls it, with a peer's request for a session.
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
  // startServing() calls run(), and onBrokersChanged() check(). fetcher asks about a stopped broker's session, and
  // adopts it for a client that cannot wait. Engine reads the count.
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
  // Only connectCoordinator calls it: fetch() with a CONNECT whose session may be on another broker.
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
  // The arguments of all packet handlers. connectCoordinator creates a SessionPacketHandler for each admitted client.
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
  // Each Connection calls drawTicket() and attach() with its CONNECT, through Engine, and gets its packet handler.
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

  // Recovery of the sessions, and their periodic persistence.

  // Runs once, below, with `recoveredState`.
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
  await recovery.run(recoveredState).catch(abortStartup);
  // The timer of cursors and closeEngine() call it.
  const snapshotIfDue = async (entriesMax?: number) => {
    if (hasAbandonedAppend()) return; // a snapshot would claim that all appends are accounted for
    await sessionLog.snapshotIfDue(logEnds(), () => qos2Tracker.states(), entriesMax);
  };
  // Starts the timers of cursors, which call these.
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

  // Administration.

  // The application calls it as broker.streams, and onBrokersChanged() calls check(). start() below watches the plan.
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
  // The application, the admin API and bridges call it as broker.insight, and the Broker for compareRules().
  const queries = new EngineQueries({
    clock,
    events,
    traces,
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
  // Engine.stats, which broker.stats, the metrics and the `$SYS` topics read.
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

  // What closeEngine() needs, in the order in which it closes them.
  const components: EngineComponents = {
    clock,
    logger,
    streamChanges,
    publishPath,
    retained,
    delayedStore,
    adoption,
    backlogScan,
    sessionStore,
    groups,
    wills,
    lifecycle,
    forwarded,
    exclusive,
    recordCleanup,
    liveTopics,
    shares,
    replays,
    consumers,
    largeMessages,
    queueBudget,
    silence,
    delayed,
    sessionLog,
    snapshotIfDue,
    checkpoints,
    handoverRecord,
    cursors,
    follower,
    cluster,
    losses,
    traces,
  };

  // Serving the peers.

  const onBrokersChanged = () => {
    silence.onBrokersChanged();
    groups.onBrokersChanged();
    adoption.check();
    delayed.reschedule();
    streamChanges.check();
  };
  // cluster calls these after cluster.start() below. Only its onChange calls onBrokersChanged().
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
  // startServing() calls it in a cluster: follower and retained follow the peers' appends. `delayed` gets the result.
  const followPeers = (): DelayedDuty => {
    for (const [shard, id] of ids.entries()) follower.follow(shard, id);
    retained.follow(() => cluster.awaitRetainedWrites());
    return {
      epoch: cluster.epoch,
      isOurs: () => cluster.oldest === cluster.epoch,
      isRemembered: (epoch) => cluster.isRemembered(epoch),
    };
  };
  /** `delayed` calls it before it deletes a QoS 2 message, so that a resent PUBLISH is recognized as a duplicate. */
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
    await closeEngine(components);
    throw error;
  }
  // start-broker.ts names the callers of the Engine.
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
    closeComponents: () => closeEngine(components),
  });
}
