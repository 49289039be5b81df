// The engine's part of the composition root. start-broker.ts has the rules and terms for the comments, and
// shutdown-order.ts closes the components.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';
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
  /** Rechecks subscriptions, wills and delayed messages that were allowed earlier. Default: none is ever revoked. */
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

/** Resolves when the broker may accept clients. Errors: StorageError, MetaError, MqttError INVALID_OPTION. */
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

  // publishPath and duplicatePublish call store(message); subscriptions and retainedOnSubscribe mayMatch(filter);
  // retainedReader, silence and queries match(filter); retainedReader expire(message); queries get(topic) and
  // removeOlder(message). delayed, wills, writesSettled(), peerHandlers and readStats() read its state.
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
  // delayed calls store(message, delaySeconds, origin), takeDue(nowMs, most), read(entry) and remove(entry).
  // unreleased, logEnds(), hasAbandonedAppend() and readStats() read its state.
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
  // retained, delayedStore, sessionLogManager, reader and streamReader call messagesLost(range). readStats() counts.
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
  // startServing() calls publish(ends), and cursors agree(needed, knowsAll) before a trim. receiver, rewinder, groups
  // and forwarded call lowerTo(positions). adoption calls of(epoch) and forget(epoch) for a stopped broker.
  const lowWatermarks = new LowWatermarks({ meta: cluster.meta, tenant, cluster });
  // Record writers call write(clientId, changes, revision) and remove(clientId, …). They, fetcher and exclusive read by
  // client id. sessionLogManager and adoption load records and cap their offsets. writeTimeout calls endCalls(error).
  const sessionStore = new SessionStore(cluster.fencedMeta(sessionMeta), tenant, {
    clock,
    logger,
    lingers: deps.gathersWrites === true,
  });
  // open() below opens this broker's session log. adoption calls recover(epoch, …) and remove(epoch) for a stopped
  // broker's. adoption and catchUp call endsNow() for the ends of the message shards.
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
  // Only lifecycle calls add(session) and remove(session). lifecycle, connectCoordinator, sender, adoption and
  // rewindClient() call withLock(clientId, step) and get(clientId); packet handlers only lock. endClient(), silence,
  // forwarded, queries, peerHandlers and persistPacketId() look up a client id. recovery, checkpoints, recheck,
  // cursors, resumeAfterScan, queries and readStats() iterate or count.
  const registry = new SessionRegistry();

  // Reading the message shards.

  // How far each shard is dispatched. publishPath calls moveTo(at); it, follower and fetcher recordEnd(at) for a peer's
  // appends; streamChanges addShard(start). endOf(shard), ends() and their `known` forms serve cursors, shares, groups,
  // changedSubscriptions, replays, consumers, streamReader, subscriptions, factory, deliveries, checkpoints, catchUp,
  // rewinder, receiver, sender, queries, peerHandlers, logSize() and startServing().
  const dispatched = new DispatchedOffsets(shards.ends);
  const endOf = (shard: number) => dispatched.endOf(shard);
  const knownEndOf = (shard: number) => dispatched.knownEndOf(shard);
  const onLost: DataLossReporter['messagesLost'] = (range) => losses.messagesLost(range);
  // The message cache. Deliveries, shares, replays, consumers, backlogScan, publishPath and rewindClient() call
  // read(shard, range). Deliveries, queries, readStats() and logSize() use its counters.
  const reader = new CachedPageReader({ storage, clock, logger, limitReporter, onLost }, ids);
  // Commits cursors and trims the log, on timers. An owner is a persistent delivery, a group's backlog or a replay.
  // Deliveries, shares and replays call moved(owner, shard); recovery, receiver, groups and replays
  // restored(owner, cursors). routing, groups and replays commit, forget or release an owner; rewinder commits one,
  // sender suspends and lifecycle resumes it. adoption calls peekAll(consumers), subscriptions committedOf(owner), and
  // streamChanges addShard(start). checkpoints and readStats() count messages.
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
  // subscriptions and groups add and remove subscribers: add(filter, subscription), addShared(name, subscription).
  // routing calls recordLink(session), dispatcher match(topic), deliveries, shares, checkpoints and rewindClient()
  // filtersOf(topic), subscribersOf(filter) or groupsOf(member), and streamChanges and peerHandlers
  // forgetMatches(filter). readStats() counts.
  const index = new SubscriptionIndex<Session, GroupMember>({
    strategyFor: (group, filter) => createShareStrategy(options.shareStrategy, prng.fork(`${group}/${filter}`)),
  });
  // publishPath, dispatcher, shares, forwarded, replays, retainedReader, deliveries, packet handlers, delayed and wills
  // count messages, mainly with onDelivered(bytes) and drop(reason, message). readStats() reads the counts.
  const stats = new DeliveryStats({ limitReporter, events, traces });
  // Clean sessions' deliveries and shares call reserve(bytes) and release(bytes); they and largeMessages
  // crowds(message, backlog). publishPath calls pauseIfTight(publisher, message), and sets `arriving` while it
  // dispatches a peer's message. readStats() reads `bytes`.
  const queueBudget = new QueueMemoryBudget(options.queuedNodeBytesMax, cluster.backlogs, outboundMemory);
  // dispatcher and shares call record(filters, at) for offline subscribers; deliveries and shares of(filters). cursors
  // prunes it, backlogScan and checkpoints add older ranges, streamChanges shards. adoption reads `needsScan`.
  const offlineIndex = new OfflineIndex({ clock, logger }, ids.length);
  // dispatcher calls dispatch(message, group, at), which picks a member. routing and groups call onCapacity(member),
  // peerHandlers onAnyCapacity(), and dispatcher, backlogScan and groups backlogOf(group). groups also calls
  // wake(backlog), pause() and forget(name).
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
  // dispatcher calls listen(filter, listener) for broker.subscribe(), and notify(message).
  const inProcessSubscribers = new InProcessSubscribers(new LimitedLog(clock, logger, { level: 'warn' }));
  // subscriptions calls replaced(session, before, …) and ended(session, subscription), routing onDisconnected(session),
  // and dispatcher pathOf(session, topic, at).
  const changedSubscriptions = new ChangedSubscriptions({ clock, announcer: cluster.announcer, dispatched });
  // dispatcher calls fill(port, message) with a large QoS 0 message, which pauses its publisher.
  const largeMessages = new LargeMessageBackpressure(queueBudget);
  // publishPath, backlogScan and queries call match(topic). publishPath then calls dispatch(message, match, at), which
  // calls the delivery of each matching Session. recheck calls receiversChanged(), and Engine listen(filter, listener).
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
  // subscriptions calls begin(session, request, how) and end(session, filter); routing resume(session); routing and
  // sender commit(session); recovery and receiver pinned(clientId, records); publishPath onStored(message, at);
  // streamChanges onStreamsChanged(). queries and readStats() read the replays.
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
  // Engine calls consume(filter, options), streamReader waitForGrowth(shard, signal), publishPath onGrown(shard), and
  // streamChanges wakeAll().
  const consumers = new InProcessConsumers({ storage, clock, reader, streams, ids, endOf, knownEndOf });
  // The application calls read(stream, from, maxRecords), as broker.readers.streams. queries calls streams().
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
  // The retained messages that a persistent session is still due. recovery and receiver call restored(session), routing
  // started(session), its delivery settle(session), and retainedReader onComplete(session, subscription).
  const pendingRetained = new UndeliveredRetainedTracker(logger);
  // Sends retained messages page by page. subscriptions and retainedOnSubscribe call begin(session, subscription),
  // subscriptions stop(session, filter), and routing resume(session) and forget(session).
  const retainedReader = new PagedRetainedDelivery({
    retained,
    stats,
    clock,
    options: { retainedPageMessages },
    onComplete: pendingRetained.onComplete,
  });
  // subscriptions and routing call send(session, subscriptions), and sender recordForHandover(subscriptionRecord).
  const retainedOnSubscribe = new RetainedOnSubscribe({ retained, retainedReader, logger });

  // Publishing.

  // publishPath calls count(message, audience), queries view() and open(topic), and silence watch(onMessage).
  const liveTopics = new LiveTopicCounters(clock);
  // Packet handlers call receive(link, packet), duplicatePublish redispatch(message, at), peerHandlers
  // onPeerMessage(bytes, from), Engine and silence publishLocal(message), wills publishWill(message, producer), and
  // delayed publishOnce(message, producer). follower, catchUp and streamChanges call onGrown(shard, end); follower also
  // passes pages, and streamChanges new shards. cursors, unreleased, Engine, readStats(), logEnds(), logSize(),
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
  // For `$delayed/`, packet handlers call receive(link, packet, seconds), and Engine publishLocal(message, seconds).
  // startServing() starts the timer that publishes them, and onBrokersChanged() reschedules it. readStats() counts.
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
  // liveTopics passes each message, and peerHandlers calls onFrame(content, from). queries exposes it, and readStats()
  // counts. startServing() and onBrokersChanged() make it check whether this broker, as the oldest, raises the alarms.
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
  // Packet handlers call receive(link, packet, known) with a QoS 2 PUBLISH whose packet id is already in use.
  const duplicatePublish = new DuplicateQos2Publish({ clock, publishPath, retained, storage });
  // followPeers() and streamChanges call follow(shard, id). It then waits for the appends of peers.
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

  // Deliveries and unreleased call appendStep(session, step), unreleased appendInbound(session, packetId, at), and
  // lifecycle, rewinder and receiver appendState(state). recovery, rewinder and snapshotIfDue() write snapshots.
  const sessionLog = new Qos2SessionLog(
    { storage, clock, logger, entriesMax: options.sessionLogEntriesMax, messageBytes: () => logSize().bytes },
    recoveredState,
  );
  const sessions = () => registry.values(); // for checkpoints and recheck
  // Deliveries, packet handlers and factory call begin(session) once it has QoS 2 state. unreleased calls sessions(),
  // and recovery, rewinder and snapshotIfDue() states().
  const qos2Tracker = new Qos2SessionTracker();
  // Packet handlers call release(session, packetId, then) for a PUBREL, and forgetIfReused(session, packet, content).
  // cursors calls persistBelow(offsets) before a trim, and delayed persist(session, packetId, at) before a deletion.
  const unreleased = new UnreleasedPackets(sessionLog, {
    clock,
    sessions: () => qos2Tracker.sessions(),
    starts: shards.starts,
    endOf: (shard) => (shard === DELAYED_SHARD ? delayedStore.end : publishPath.settledEnds()[shard]),
  });
  // recovery, rewinder and snapshotIfDue() pass it and qos2Tracker.states() to each snapshot of sessionLog.
  const logEnds = () => ({ ends: publishPath.settledEnds(), delayedEnd: delayedStore.end });
  // closeEngine() calls leave(backlogs). On the next group coordinator, groups calls take() and of(name, ends).
  const handoverRecord = new HandoverRecord(cluster.fencedMeta(meta), { tenant, logger });
  // Waits until this broker has dispatched up to some log ends. receiver and adoption call to(ends), and groups all().
  const catchUp = new LogEndCatchUp({ clock, publishPath, dispatched, endsNow: sessionLogManager.endsNow });
  // backlogScan calls begin() after a scan. It tells each persistent session, a few per event-loop iteration.
  const resumeAfterScan = new PortionedLoop<PersistentSessionDelivery>(clock, {
    items: () => registry.deliveries(),
    visit: (delivery) => delivery.onSearched(),
  });
  // Only scanBacklog() calls run(): at startup, and after adoption or groups has taken over sessions or groups.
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
  // The timer of cursors calls writeIfDue() and cleanUp(). recovery, adoption and groups load them. recovery and
  // receiver call restoreSession(session, resumePoint), groups restoreGroup(backlog, cursors), and receiver and
  // rewinder onArrived() if the last checkpoint does not cover a session.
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
  // groups calls onForwarded(content, from) with each message that the group coordinator sends for a local member.
  // routing calls onCapacity(session) and onDisconnected(session).
  const forwarded = new ForwardedMessageDelivery({
    clock,
    stats,
    lowWatermarks,
    sessionOf: (clientId) => registry.get(clientId),
  });
  // The names of the groups that have a cursor. Only groups calls it: read(), add(name) and remove(name).
  const groupNames = new StoredGroupNames(cluster.fencedMeta(meta), tenant);
  // The share groups' members, across the cluster. subscriptions calls register(name, subscription, age), joined(name)
  // and left(name, session); routing and recheck connected(session); peerHandlers onFrame(frame, from); recovery
  // restore(); cursors review(); it and checkpoints owners(). onBrokersChanged() notifies it, and readStats() counts.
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
  // Only subscriptions calls it, for `$exclusive/` filters: acquire(filter, owner) and release(filter, owner).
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
  // Packet handlers call subscribe(link, packet, refusals) and unsubscribe(link, packet); recovery and receiver
  // restore(session, records); receiver and fetcher reacquireExclusive(session); routing withdrawAll(session) and
  // release(session, peers); recheck withdrawWhere(session, filters, matches).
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
  // lifecycle and routing call remove(recordWriter) for a session that has ended. It retries the deletion.
  const recordCleanup = new StaleRecordCleanup(clock, logger);
  // routing and wills call add(clientId, promise). lifecycle and sender await settled(clientId) before a handover.
  const pendingWrites = new PendingWrites(clock, logger);
  // lifecycle calls onDetached(session, link), onEnded(session, link) and onReleased(session, peers); packet handlers
  // onStarted(session) and onLeaving(session); deliveries and recheck onCapacity(session).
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
  // Engine calls begin() when permissions change. connectCoordinator calls precheck(session, port) and recheck(session)
  // for a CONNECT, and subscriptions granting(port) for a SUBSCRIBE.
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
  // Only lifecycle calls it: replace(session, will), connectionLost(session, …), publish(session, …), discard(session).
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
  // rewindClient() calls complete(session) for an operator's rewind; lifecycle does if that was interrupted.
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
  // Only lifecycle calls it, with the old link of a client id that reconnects: lastPackets(link), report(link, owner).
  const clientIdTakeover = new ClientIdTakeover({ clock, logger, events });
  // The state machine of a session. A method that is listed without arguments takes only the Session.
  //   connectCoordinator  isStoredAsConnected(clientId), takeOver(session, owner), connect(session, request, isWanted),
  //                       admit(link, ticket), disconnect(link, reason), discard, release
  //   recovery            restored(session, record), claimAsStandalone, startTimers(onProgress)
  //   receiver            receive(session, record), adopt(session, lostAtMs, onClaimed), release
  //   sender              takeOver(session, owner), handOver(session, requester, transfer)
  // Packet handlers, rewindClient() and endClient() call detach(link, reason); rewindClient() saveOffline; endClient()
  // expireNow; fetcher resolveOwner; record writers fenced. connectCoordinator, sender and rewindClient() read
  // `isClosed`, and readStats() its counters.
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
  // connectCoordinator calls create(clientId, lifetime); recovery and receiver restore(stored, positions); those two
  // and adoption consumerOf(clientId). Each Session's record writer and delivery call these arguments.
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

  // Limits waits for the metadata. connectCoordinator and rewindClient() call untilWritable() before they start,
  // receiver waitFor(promise), and peerHandlers check().
  const writeTimeout = new MetadataWriteTimeout({ clock, cluster, store: sessionStore });
  // fetcher calls receive(clientId, transferredSession), and adoption adopt(storedSession, stoppedBroker, places).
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
  // Only peerHandlers calls it: handOver(request, reply), when a peer asks for a session.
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
  // startServing() calls run(epoch), and onBrokersChanged() check(). fetcher calls hasNothingOf(clientId), and
  // adoptPrepared(clientId, holder) or adopt(clientId, epoch) for a client that cannot wait. Engine reads the count.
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
  // Only connectCoordinator calls it: fetch(request, ticket), for a CONNECT whose session may be on another broker.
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
  // Through Engine, each Connection calls drawTicket() and attach(request), to get its packet handler.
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

  // The application calls set(streams), as broker.streams, and onBrokersChanged() check(). start() watches the plan.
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
  // The application, the admin API and bridges call it as broker.insight: clients(query), endClient(clientId, what) and
  // so on. The Broker calls compareRights(comparison).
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
