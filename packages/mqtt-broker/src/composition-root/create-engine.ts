// The engine's part of the composition root (start-broker.ts has the rules). From top to bottom: the stores, the
// message path, the sessions, their recovery, administration, and the callbacks that serve peers. shutdown-order.ts
// closes the components.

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

  // publishPath and duplicatePublish store messages in `retained`. retainedOnSubscribe and retainedReader match it
  // against a new filter. Its other users only look up topics.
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
  // `delayed` stores each delayed message in `delayedStore`, and takes it out when it is due.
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
  // Whatever reads a shard calls messagesLost() for each range of offsets that storage has lost.
  const openingLosses = DataLossReporter.open({ meta, tenant, clock, logger, onProgress });
  const stores = [openingLosses, openingLosses.then(openRetained), openingLosses.then(openDelayed)] as const;
  const abortStartup = (error: unknown): never => {
    void closeStores(stores);
    throw error;
  };
  // Opens the message shards, and calls cluster.join(). `shards` and `layout` describe the shards.
  const join = () =>
    openShardsAndJoin(options, { storage, otherStorages, meta, sessionMeta, cluster, clock, logger, onProgress });
  const loading = Promise.all(stores);
  const [{ shards, layout, plan }, [losses, retained, delayedStore]] = await Promise.all([
    // Load the slow data before joining. Once this broker has joined, peers wait for it on every new filter.
    cluster.admitsPeers ? loading.then(join) : join(),
    loading,
  ]).catch(abortStartup);
  const { ids, streams, retired } = shards;
  // cursors asks it how far the log may be trimmed. Its other users call lowerTo() before they need older messages.
  const lowWatermarks = new LowWatermarks({ meta: cluster.meta, tenant, cluster });
  // The record writer of each Session calls write() and remove(). sessionLogManager, adoption, fetcher and exclusive
  // read the records.
  const sessionStore = new SessionStore(cluster.fencedMeta(sessionMeta), tenant, {
    clock,
    logger,
    lingers: deps.gathersWrites === true,
  });
  // Opens this broker's session log below. adoption reads and removes the logs of stopped brokers through it.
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
  // The sessions by client id. Only lifecycle adds and removes them; other users call get(), values() and withLock().
  const registry = new SessionRegistry();

  // Reading the message shards.

  // The offset up to which each shard is dispatched. publishPath advances it, and follower and fetcher record the ends
  // that peers have reached. The others read it.
  const dispatched = new DispatchedOffsets(shards.ends);
  const endOf = (shard: number) => dispatched.endOf(shard);
  const knownEndOf = (shard: number) => dispatched.knownEndOf(shard);
  const onLost: DataLossReporter['messagesLost'] = (range) => losses.messagesLost(range);
  // The cache of stored messages. Persistent sessions, shares, replays, consumers and backlogScan call it with a shard
  // and an offset.
  const reader = new CachedPageReader({ storage, clock, logger, limitReporter, onLost }, ids);
  // Persistent sessions, shares and replays call moved() when a cursor advances. Its timers commit the cursors and trim
  // the log. Its other users load, commit or release the cursors of one session or group.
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
  // subscriptions and groups add and remove subscribers. dispatcher calls match() with the topic of each message.
  const index = new SubscriptionIndex<Session, GroupMember>({
    strategyFor: (group, filter) => createShareStrategy(options.shareStrategy, prng.fork(`${group}/${filter}`)),
  });
  // Whatever sends or drops a message counts it here, and readStats() reads the counts.
  const stats = new DeliveryStats({ limitReporter, events, traces });
  // The queues of clean sessions and share groups call reserve() and release() with their bytes. publishPath calls
  // pauseIfTight() with the publisher.
  const queueBudget = new QueueMemoryBudget(options.queuedNodeBytesMax, cluster.backlogs, outboundMemory);
  // dispatcher and shares record the offsets of messages for offline subscribers, and backlogScan and checkpoints add
  // older ones. Persistent sessions and share groups look up their offsets.
  const offlineIndex = new OfflineIndex({ clock, logger }, ids.length);
  // Picks the member of a share group that gets a message; `groups` below decides who the members are. dispatcher calls
  // dispatch() with each message. routing and groups call onCapacity() when a member can take more.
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
  // subscriptions and routing report the changes of a persistent session. dispatcher calls pathOf() with a stored
  // message.
  const changedSubscriptions = new ChangedSubscriptions({ clock, announcer: cluster.announcer, dispatched });
  // dispatcher calls fill() for large QoS 0 messages, which pauses their publisher.
  const largeMessages = new LargeMessageBackpressure(queueBudget);
  // publishPath calls dispatch() with each message, and it calls the delivery of each matching Session. backlogScan and
  // queries only match topics, and Engine calls listen().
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
  // subscriptions begins and ends the replays of a session, routing resumes them, and publishPath reports new stream
  // messages (onDispatched).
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
  // Engine calls consume() for broker.consume(). publishPath (onDispatched) and streamChanges wake the waiting
  // consumers.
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
  // Sends retained messages page by page. subscriptions and retainedOnSubscribe call begin() for a new subscription,
  // and routing calls resume() when the client can take the next page.
  const retainedReader = new PagedRetainedDelivery({
    retained,
    stats,
    clock,
    options: { retainedPageMessages },
    onComplete: pendingRetained.onComplete,
  });
  // subscriptions and routing call send() with a session, to send the retained messages of a SUBSCRIBE.
  const retainedOnSubscribe = new RetainedOnSubscribe({ retained, retainedReader, logger });

  // Publishing.

  // publishPath counts each message in it. queries views the counts, and silence watches the messages.
  const liveTopics = new LiveTopicCounters(clock);
  // The packet handlers call receive() with each PUBLISH. Engine, wills, delayed and silence publish the broker's own
  // messages. follower and catchUp call onGrown() when a peer has appended.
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
  // The packet handlers and Engine give it the messages for `$delayed/`. Its timer publishes them after start() below.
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
  // liveTopics calls it with each published message, peerHandlers with the peers' polls, and queries for its report.
  // While this broker is the oldest, it runs a SilenceMonitor with the timers that raise the alarms.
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
  /** Resolves when all current publishes and retained writes have been stored or have failed. */
  const writesSettled = () => Promise.all([publishPath.log.settled(), retained.settled()]);
  /** Whether the outcome of an append is unknown, so that its state must be preserved for the next startup. */
  const hasAbandonedAppend = () => publishPath.log.hasAbandonedAppend || delayedStore.hasAbandonedAppend;
  /** Cumulative counts that show the growth of the log. `bytes` includes the messages read from peers. */
  const logSize = () => ({
    records: dispatched.ends().reduce((sum, end) => sum + end, 0),
    bytes: publishPath.storedBytes + reader.bytesRead,
  });

  // Sessions and their subscriptions.

  // Persistent sessions and unreleased append their QoS 2 steps; lifecycle, rewinder and receiver append a session's
  // whole state. snapshotIfDue() compacts it.
  const sessionLog = new Qos2SessionLog(
    { storage, clock, logger, entriesMax: options.sessionLogEntriesMax, messageBytes: () => logSize().bytes },
    recoveredState,
  );
  const sessions = () => registry.values();
  // Sessions and packet handlers call begin() when a QoS 2 exchange starts. Snapshots read the states of these
  // sessions.
  const qos2Tracker = new Qos2SessionTracker();
  // The packet handlers call release() on PUBREL. It persists the packet ids before cursors trims the log (beforeTrim)
  // or delayed deletes a message (persistPacketId).
  const unreleased = new UnreleasedPackets(sessionLog, {
    clock,
    sessions: () => qos2Tracker.sessions(),
    starts: shards.starts,
    endOf: (shard) => (shard === DELAYED_SHARD ? delayedStore.end : publishPath.settledEnds()[shard]),
  });
  const logEnds = () => ({ ends: publishPath.settledEnds(), delayedEnd: delayedStore.end });
  // closeEngine() writes it, and groups reads it on the next group coordinator.
  const handoverRecord = new HandoverRecord(cluster.fencedMeta(meta), { tenant, logger });
  // receiver, adoption and groups wait with it until this broker has dispatched up to given log ends.
  const catchUp = new LogEndCatchUp({ clock, publishPath, dispatched, endsNow: sessionLogManager.endsNow });
  // Tells each persistent session, a few per event-loop iteration, that a scan has finished.
  const resumeAfterScan = new PortionedLoop<PersistentSessionDelivery>(clock, {
    items: () => registry.deliveries(),
    visit: (delivery) => delivery.onSearched(),
  });
  // Only scanBacklog() runs it: at startup, and after this broker has taken over sessions or groups.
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
  // The timer of cursors calls writeIfDue(). recovery, receiver, adoption and groups restore offlineIndex from them.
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
  // The members of the share groups, across the cluster. subscriptions calls joined() and left() with a member, and
  // routing calls connected(). peerHandlers passes it the peers' frames, and the timer of cursors calls review().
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
  // The packet handlers call subscribe() and unsubscribe() with the packet. recovery and receiver restore stored
  // subscriptions, and routing and recheck withdraw them.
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
  // starts or leaves; and its delivery when it has capacity.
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
  // Engine calls begin() when permissions change, and connectCoordinator calls recheck() with a resumed session.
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
  // The state machine of a session (session-lifecycle.ts). Each call passes a Session or its packet handler:
  //   connectCoordinator   takeOver(), connect(), admit()      packet handlers   detach()
  //   recovery             restored(), startTimers()           receiver          receive(), adopt(), release()
  //   sender               takeOver(), handOver()              fetcher           resolveOwner()
  //   endClient()          detach(), expireNow()               rewindClient()    detach(), saveOffline()
  //   record writers       fenced(), through factory's onFenced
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
  // connectCoordinator calls create(), and recovery and receiver call restore() with a stored record. Each Session gets
  // a record writer and a delivery, which call these arguments.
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

  // connectCoordinator, receiver and rewindClient() limit their waits for the metadata with it. peerHandlers.onCheck
  // calls check().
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
  // startServing() calls run(), and onBrokersChanged() calls check(). fetcher calls adopt() for a client that cannot
  // wait.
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

  // Runs once, below.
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

  // The application calls it as broker.streams. After start() below it watches the stream plan in the metadata.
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
  // The application and the admin API call it as broker.insight.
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
  // Engine.stats, which the metrics and the `$SYS` topics read.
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
  // cluster calls these after cluster.start() below.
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
