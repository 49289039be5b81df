// Creates and connects the components of the engine.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { TimeSlicedLoop } from '@robustmq/stdx/time-sliced-loop';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { AuthOptions } from '../access/auth-options.js';
import type { CurrentPermissions } from '../access/policy-permissions.js';
import { DeadLetterIndex } from '../admin/dead-letter-index.js';
import { DeletionPreview } from '../admin/deletion-preview.js';
import { DeletionRecorder } from '../admin/deletion-recorder.js';
import { disconnectClient } from '../admin/disconnect-client.js';
import { EngineQueries } from '../admin/engine-queries.js';
import { OfflineSessions } from '../admin/offline-sessions.js';
import { RetentionMonitor } from '../admin/retention-monitor.js';
import { rewindClient } from '../admin/rewind-client.js';
import { ShareGroupAdmin } from '../admin/share-group-admin.js';
import { ChangedSubscriptions } from '../cluster/changed-subscriptions.js';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import { ExclusiveSubscriptionLocks } from '../cluster/exclusive-subscription-locks.js';
import { DeadLetterCounter } from '../dead-letters/dead-letter-counter.js';
import { DeadLetterResender } from '../dead-letters/dead-letter-resender.js';
import { DeadLetterStore } from '../dead-letters/dead-letter-store.js';
import { withDeadLetterStream } from '../dead-letters/group-dead-letter.js';
import { DelayedPublisher } from '../delayed/delayed-publisher.js';
import { DELAYED_SHARD } from '../delivery/delivery-interfaces.js';
import { DeliveryStats } from '../delivery/delivery-stats.js';
import { LargeMessageBackpressure } from '../delivery/large-message-backpressure.js';
import { OfflineIndex } from '../delivery/offline-index.js';
import type { OutboundMemoryPool } from '../delivery/outbound-memory-pool.js';
import type { PersistentSessionDelivery } from '../delivery/persistent-session-delivery.js';
import { QueueMemoryBudget } from '../delivery/queue-memory-budget.js';
import type { GroupMember } from '../delivery/share-group-member.js';
import type { EventLog } from '../diagnostics/event-log.js';
import { LiveTopicCounters } from '../diagnostics/live-topic-counters.js';
import type { PacketTraces } from '../diagnostics/packet-traces.js';
import { Engine, engineStats } from '../engine.js';
import type { ResolvedEngineOptions } from '../engine-api/engine-options.js';
import { Backlog } from '../limits/backlog.js';
import type { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import { allStorages } from '../log/stream-shard-assignment.js';
import { DeletionStore } from '../losses/deletion-store.js';
import type { Discard } from '../losses/discard.js';
import { DiscardRecorder } from '../losses/discard-recorder.js';
import { RetentionCheckpoints } from '../losses/retention-checkpoints.js';
import type { ReplacedBrokerCheck } from '../metadata/replaced-broker-check.js';
import { Presence } from '../presence/presence.js';
import { Dispatcher } from '../publish/dispatcher.js';
import { DuplicateQos2Publish } from '../publish/duplicate-qos2-publish.js';
import { InProcessSubscribers } from '../publish/in-process-subscribers.js';
import { PublishPath } from '../publish/publish-path.js';
import { DeclaredQueues } from '../queues/declared-queues.js';
import { QueueReconciler } from '../queues/queue-reconciler.js';
import { QueueStore, readQueues } from '../queues/queue-store.js';
import { PagedRetainedDelivery } from '../retained/paged-retained-delivery.js';
import { UndeliveredRetainedTracker } from '../retained/undelivered-retained-tracker.js';
import { ShareGroupPolicies } from '../routing/share-group-policy.js';
import { createShareStrategy } from '../routing/share-strategy.js';
import { SubscriptionIndex } from '../routing/subscription-index.js';
import { Qos2SessionLog } from '../session/qos2-session-log.js';
import type { Session } from '../session/session.js';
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
import type { SessionPacketHandlerDeps } from '../session-lifecycle/session-packet-handler.js';
import { SessionRecovery } from '../session-lifecycle/session-recovery.js';
import { SessionRegistry } from '../session-lifecycle/session-registry.js';
import { SessionRewinder } from '../session-lifecycle/session-rewinder.js';
import { SessionRouting } from '../session-lifecycle/session-routing.js';
import { startOffsetsFor } from '../session-lifecycle/subscription-start-offsets.js';
import { UnreleasedPackets } from '../session-lifecycle/unreleased-packets.js';
import { PeerAppendFollower } from '../shard-lifecycle/peer-append-follower.js';
import { StreamChanges } from '../shard-lifecycle/stream-changes.js';
import { ForwardedMessageDelivery } from '../shared-subscriptions/forwarded-message-delivery.js';
import { GroupCoordinator } from '../shared-subscriptions/group-coordinator.js';
import { MemberInboxes } from '../shared-subscriptions/member-inboxes.js';
import { ShardDelegation } from '../shared-subscriptions/shard-delegation.js';
import { ShareDispatcher } from '../shared-subscriptions/share-dispatcher.js';
import { SilenceWatch } from '../silence/silence-watch.js';
import { InProcessConsumers } from '../streams/in-process-consumers.js';
import { ReplaySubscriptions } from '../streams/replay-subscriptions.js';
import { StreamReader } from '../streams/stream-reader.js';
import { hasExclusive } from '../subscribe/exclusive-prefix.js';
import { RetainedOnSubscribe } from '../subscribe/retained-on-subscribe.js';
import { SubscribeHandler } from '../subscribe/subscribe-handler.js';
import { SubscriptionRecheck } from '../subscribe/subscription-recheck.js';
import { WillPublisher } from '../will/will-publisher.js';
import { loadStoredState } from './load-stored-state.js';
import { closeEngine, type EngineComponents } from './shutdown-order.js';
import { startEngine } from './startup-order.js';

export interface CreateEngineDeps {
  readonly storage: ShardStorage;
  /** Additional storages, by the names used in storageRules and streams. */
  readonly storages?: Readonly<Record<string, ShardStorage>> | undefined;
  readonly meta: MetaClient;
  /** The metadata store for sessions, which share no transaction with other data. */
  readonly sessionMeta: MetaClient;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly permissions: CurrentPermissions;
  readonly traces: PacketTraces;
  readonly events: EventLog;
  readonly limitReporter: LimitViolationReporter;
  readonly ownership: ReplacedBrokerCheck;
  readonly outboundMemory?: OutboundMemoryPool;
  readonly cluster: ClusterFacade;
  /** Must not throw. */
  readonly onDiscard?: ((discard: Discard) => void) | undefined;
  /** Seeds the random share strategies. */
  readonly seed?: string | undefined;
  // See StartBrokerDeps.
  readonly onProgress?: ((text: string) => void) | undefined;
  readonly batchSessionWrites?: boolean | undefined;
  readonly sessionTakeover?: AuthOptions['sessionTakeover'];
  readonly servesDuringAdoption?: boolean | undefined;
}

/** Resolves when the broker may accept clients. Errors: StorageError, MetaError, MqttError INVALID_OPTION. */
export async function createEngine(configured: ResolvedEngineOptions, deps: CreateEngineDeps): Promise<Engine> {
  // A stored queue may need the dead-letter stream, which would end if this broker started without it.
  const policies = [...configured.shareGroups, ...(await readQueues(deps.meta, configured.tenant))];
  const options = { ...configured, streams: withDeadLetterStream(configured.streams, policies) };
  const { storages = {}, meta, sessionMeta, clock, logger, onProgress, batchSessionWrites } = deps;
  const { permissions, traces, events, limitReporter, ownership, outboundMemory, cluster } = deps;
  const { tenant, appendingBytesMax: bytesMax, appendingMessagesMax: messagesMax } = options;
  const { retainedPageMessages, indexCheckpointBytes, inflightMax, queuedBytesMax } = options;
  const storage = allStorages(deps.storage, { tenant, otherStorages: storages });
  const otherStorages = Object.keys(storages);
  const newBacklog = () => new Backlog(cluster.backlogs.storage, { bytesMax, messagesMax });

  // No callback may refer to `recoveredState`: it would keep every recovered session record in memory.
  const {
    losses,
    retained,
    delayedStore,
    shards,
    layout,
    plan,
    sessionStore,
    sessionLogManager,
    recoveredState,
    lowWatermarks,
    dispatched,
    reader,
    cursors,
    handoverRecord,
    groupNames,
  } = await loadStoredState(options, {
    storage,
    otherStorages,
    meta,
    sessionMeta,
    cluster,
    clock,
    logger,
    limitReporter,
    newBacklog,
    batchSessionWrites,
    onProgress,
  });
  const { ids, streams } = shards;
  const endOf = (shard: number) => dispatched.endOf(shard);
  const knownEndOf = (shard: number) => dispatched.knownEndOf(shard);
  // The sessions by client id, and a lock for each client id.
  const registry = new SessionRegistry();

  // Matching a message to its subscribers, and delivery.

  const prng = createPrng(deps.seed ?? 'share');
  // The settings of individual share groups, which a reload changes.
  const sharePolicies = new ShareGroupPolicies(options.shareGroups);
  const pacing = { isEnabled: (): boolean => delegation.isEnabled, now: () => clock.now() };
  const strategyFor = (group: string, filter: string) =>
    createShareStrategy(
      sharePolicies.get(group)?.strategy ?? options.shareStrategy,
      prng.fork(`${group}/${filter}`),
      pacing,
    );
  // The subscriptions by filter.
  const index = new SubscriptionIndex<Session, GroupMember>({ strategyFor });
  // Records the messages that leave a queue undelivered.
  const discards = new DiscardRecorder({
    clock,
    logger,
    store: new DeletionStore(meta, tenant),
    epoch: cluster.epoch,
    isCleanSession: (queue) => registry.get(queue)?.lifetime === 'transient',
    onDiscard: deps.onDiscard,
  });
  // Counts delivered and dropped messages.
  const stats: DeliveryStats = new DeliveryStats({
    limitReporter,
    events,
    traces,
    discards,
    onUnreadable: (client, topicName, at) => deletions.onUnreadable(client, topicName, at), // created below
  });
  // The memory budget of the queues.
  const queueBudget = new QueueMemoryBudget(options.queuedNodeBytesMax, cluster.backlogs, outboundMemory);
  // Where the messages of offline subscribers are in the log.
  const offlineIndex = new OfflineIndex({ clock, logger }, ids.length);
  // Queues and monitors the share group messages of each local member.
  const inboxes = new MemberInboxes({ clock, stats, options: { inflightMax, queuedBytesMax } });
  // Picks the member of a share group that receives a message.
  const shares = new ShareDispatcher({
    options,
    clock,
    stats,
    queueBudget,
    reader,
    offlineIndex,
    cursors,
    log: { endOf, ends: () => dispatched.ends(), order: shards },
    storesAll: cluster.admitsPeers,
    groupsOf: (member) => index.groupsOf(member),
    inboxes,
    policies: sharePolicies,
    strategyFor,
    deadLetter: (letter): Promise<void> => deadLetters.store(letter), // created below
  });
  // Spreads the shards of share groups over the brokers.
  const delegation = new ShardDelegation({
    clock,
    cluster,
    index,
    shares,
    shards,
    cursors,
    ends: () => dispatched.ends(),
  });
  // The listeners of broker.subscribe().
  const inProcessSubscribers = new InProcessSubscribers(new RateLimitedLog(clock, logger, { level: 'warn' }));
  // Subscriptions that changed while the messages of peers were in flight.
  const changedSubscriptions = new ChangedSubscriptions({ clock, announcer: cluster.announcer, dispatched });
  // Pauses the publisher of a large QoS 0 message.
  const largeMessages = new LargeMessageBackpressure(queueBudget);
  // Passes a message to the delivery of each matching Session.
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
  // The subscriptions that replay a stream. end() deletes a cursor, and release() keeps it.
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
  // The iterators of broker.consume().
  const consumers = new InProcessConsumers({ storage, clock, reader, streams, ids, endOf, knownEndOf });
  // Reads streams by offset, as broker.readers.streams.
  const streamReader = new StreamReader({
    storage,
    clock,
    logger,
    streams,
    ids,
    knownEndOf,
    waitForGrowth: consumers.waitForGrowth.bind(consumers),
    onLost: (range) => losses.messagesLost(range),
  });
  // The retained messages that a persistent session is still due.
  const pendingRetained = new UndeliveredRetainedTracker(logger);
  // Sends retained messages page by page.
  const retainedReader = new PagedRetainedDelivery({
    retained,
    stats,
    clock,
    options: { retainedPageMessages },
    onComplete: pendingRetained.onComplete,
  });
  // Decides when a new subscription gets its retained messages.
  const retainedOnSubscribe = new RetainedOnSubscribe({ retained, retainedReader, logger });

  // Publishing.

  // Counts messages by topic.
  const liveTopics = new LiveTopicCounters(clock);
  // Stores, dispatches and acknowledges each message. It works until the storage closes, for a broker.publish() after
  // close().
  const publishPath = new PublishPath({
    clock,
    logger,
    dispatcher,
    stats,
    retained,
    storage,
    commitDelayMs: options.commitDelayMs,
    newBacklog,
    queueBudget,
    ownership,
    shards,
    reader,
    dispatched,
    liveTopics,
    filterVersions: cluster.filterVersions,
    feedFilterOf: (shard) => {
      // The announced filters cover neither the readers of a stream nor the remote members of share groups.
      const needsAll = !shards.trimmed.has(shard) || (index.sharedSize > 0 && delegation.dispatches(shard));
      return needsAll ? undefined : { listener: cluster.epoch, version: cluster.announcer.version };
    },
    onDispatched: (message, at) => {
      if (shards.generationOf(at.shard) !== undefined) return; // not a stream shard
      replays.onStored(message, at);
      consumers.onGrown(at.shard);
    },
  });
  // Stores the messages that a share group gives up.
  const deadLetters: DeadLetterStore = new DeadLetterStore({
    clock,
    logger,
    events,
    discards,
    streams,
    sharePolicies,
    publishPath,
  });
  // Returns them to their group when an operator asks.
  const resender = new DeadLetterResender({
    clock,
    logger,
    meta,
    tenant,
    streams,
    consumers,
    sharePolicies,
    endOf,
    shares,
  });
  // Accepts `$delayed/` messages, and publishes them when they are due.
  const delayed = new DelayedPublisher({
    cluster,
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
  // Raises an alarm when a topic stops.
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
      connectMsOf: (clientId) => registry.connectMsOf(clientId),
    },
    options.watch,
  );
  // Retains the state of each client below `$presence/`.
  const presence = new Presence({
    options,
    storage,
    clock,
    logger,
    cluster,
    retained,
    publish: publishPath.publishLocal.bind(publishPath),
  });
  // Handles a QoS 2 PUBLISH whose packet id is already in use.
  const duplicatePublish = new DuplicateQos2Publish({ clock, publishPath, retained, storage });
  // Waits for the appends of peers.
  const follower = new PeerAppendFollower({ storage, clock, publishPath, dispatched });
  // Resolves when all current publishes and retained writes are stored or have failed.
  const writesSettled = () => Promise.all([publishPath.settled(), retained.settled()]);
  // Whether an append's outcome is left to the next startup.
  const hasAbandonedAppend = () => publishPath.log.hasAbandonedAppend || delayedStore.hasAbandonedAppend;
  // The cumulative growth of the log. `bytes` includes the messages read from peers.
  const logSize = () => ({
    records: dispatched.ends().reduce((sum, end) => sum + end, 0),
    bytes: publishPath.storedBytes + reader.bytesRead + reader.bytesOmitted,
  });

  // Sessions and their subscriptions.

  // The log of QoS 2 handshakes.
  const sessionLog = new Qos2SessionLog(
    { storage, clock, logger, entriesMax: options.sessionLogEntriesMax, messageBytes: () => logSize().bytes },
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
  // Waits until this broker has dispatched up to some log ends.
  const catchUp = new LogEndCatchUp({ clock, publishPath, dispatched, endsNow: sessionLogManager.endsNow });
  // Resumes the persistent sessions after a scan, a few at a time.
  const resumeAfterScan = new TimeSlicedLoop<PersistentSessionDelivery>(clock, {
    items: () => registry.deliveries(),
    visit: (delivery) => delivery.onSearched(),
  });
  // Rebuilds offlineIndex from the log.
  const backlogScan = new BacklogScan({
    clock,
    logger,
    reader,
    index,
    shares,
    offlineIndex,
    shards,
    onFinished: () => resumeAfterScan.begin(),
  });
  const scanBacklog = () => void backlogScan.run(); // logs its own failures
  // Stores offlineIndex, so that a start scans less of the log.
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
    sessions: () => registry.values(),
    groups: () => groups.owners(), // created below
  });
  // Delivers what a remote group coordinator sends for a local member.
  const forwarded = new ForwardedMessageDelivery({
    cluster,
    inboxes,
    clock,
    stats,
    lowWatermarks,
    sessionOf: (clientId) => registry.get(clientId),
  });
  // The members of the share groups, across the cluster.
  const groups: GroupCoordinator = new GroupCoordinator({
    clock,
    logger,
    options: { tenant, queuedBytesMax },
    cluster,
    lowWatermarks,
    index,
    shares,
    cursors,
    groupNames,
    handoverRecord,
    checkpoints,
    forwarded,
    inboxes,
    delegation,
    ends: () => dispatched.ends(),
    knownEnds: () => dispatched.knownEnds(),
    catchUp: () => catchUp.all(),
    onTaken: scanBacklog,
    queues: {
      load: () => queueStore.load(), // created below
      resume: () => queueReconciler.resume(),
      isRewound: (name, places) => queueReconciler.isRewound(name, places),
    },
    onDeleting: (backlog, cause) => deletions.beforeGroupEnds(backlog, cause),
    onAbandoned: (name, backlog) => deletions.onGroupAbandoned(name, backlog),
  });
  const log = {
    clock,
    storage,
    ids,
    shards,
    replays,
    permissions,
    streamReader,
    endOf,
    index,
    counter: reader.counter,
  };
  // Finds the queued messages and dead letters that retention has deleted.
  const retention: RetentionMonitor = new RetentionMonitor({
    log,
    logger,
    shards,
    cluster,
    offlineIndex,
    discards,
    sessions: () => registry.values(),
    groups: () => groups.owners(),
    deadLetters: new DeadLetterIndex({ ...log, meta, resentByGroup: () => resender.checkpoints() }),
    checkpoints: new RetentionCheckpoints(cluster.fencedMeta(meta), tenant, cluster.epoch),
  });
  reader.onSkipped = (queue, range) => retention.onSkipped(queue, range);
  // Counts the messages that are discarded with a session, a subscription or a group.
  const deletions: DeletionRecorder = new DeletionRecorder({
    retention,
    sessionExpirySecondsMax: options.sessionExpirySecondsMax,
    log,
    sessions: registry,
    shares,
    groups,
    cluster,
    permissions,
    discards,
    ends: () => dispatched.ends(),
  });
  // The stored declarations of the queues.
  const queueStore: QueueStore = new QueueStore({
    meta: cluster.fencedMeta(meta),
    tenant,
    clock,
    logger,
    onChange: (previous) => queueReconciler.onChange(previous),
  });
  // Keeps a share group for each of them.
  const queueReconciler: QueueReconciler = new QueueReconciler({
    clock,
    logger,
    store: queueStore,
    index,
    announcer: cluster.announcer,
    sharePolicies,
    shares,
    groups,
    knownEnds: () => dispatched.knownEnds(),
    updateStreams: () => streamChanges.onShareGroupsChanged(), // created below
    onDeleting: (backlog, keptFilter) => deletions.beforeQueuePurged(backlog, keptFilter),
  });
  // Declares and deletes queues, on request and from the configuration.
  const queues: DeclaredQueues = new DeclaredQueues({
    clock,
    logger,
    cluster,
    store: queueStore,
    reconciler: queueReconciler,
    sharePolicies,
    checkStreams: (queue) => streamChanges.checkShareGroups([queue]),
  });
  // The locks of `$exclusive/` filters. An `owner` is a client id and its session epoch. release() frees a lock, and
  // leave() keeps it for a session that moves to a peer.
  const exclusive = new ExclusiveSubscriptionLocks({
    meta: cluster.meta,
    tenant,
    clock,
    logger,
    cluster,
    isStored: async (clientId, filter) => hasExclusive(await sessionStore.readWithSubscriptions(clientId), filter),
  });
  // Handles SUBSCRIBE and UNSUBSCRIBE.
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
    queues,
    replays,
    announcer: cluster.announcer,
    changedSubscriptions,
    exclusive,
    onInvalid: (session, subscription) => deletions.onInvalidSubscription(session, subscription),
    onEnding: (session, ended, cause) => deletions.beforeSubscriptionsEnd(session, ended, cause),
    onGranting: (port) => recheck.granting(port), // created below
  });
  // Retries the deletion of an ended session's record.
  const recordCleanup = new StaleRecordCleanup(clock, logger);
  // The writes of a client that a handover must await.
  const pendingWrites = new PendingWrites(clock, logger);
  // Tells the message path when a session starts, goes offline or ends.
  const routing = new SessionRouting({
    index,
    subscriptions,
    changedSubscriptions,
    groups,
    shares,
    inboxes,
    retainedReader,
    retainedOnSubscribe,
    pendingRetained,
    replays,
    cursors,
    recordCleanup,
    pendingWrites,
    writesSettled,
  });
  // Withdraws the subscriptions whose permission was revoked.
  const recheck = new SubscriptionRecheck({
    events,
    clock,
    logger,
    permissions,
    subscriptions,
    dispatcher,
    sessions: () => registry.values(),
    onLoginChanged: (session, previous) => deletions.onLoginChanged(session, previous),
    onCapacity: (session) => {
      groups.connected(session); // a previously denied topic may now be allowed
      routing.onCapacity(session);
    },
  });
  // Publishes wills. `onDone()` is called if a will completes later.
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
    clock,
    logger,
    cluster,
    registry,
    routing,
    wills,
    presence: presence.reporter,
    takeover: clientIdTakeover,
    onDeleting: (session, cause) => deletions.beforeSessionEnds(session, cause),
    onReleasing: (session, peers) => {
      if (peers === 'know') retention.beforeHandover(session); // otherwise this copy of the queue may be stale
      deletions.beforeSessionLeaves(session);
    },
    rewinder,
    cursors,
    sessionLog,
    recordCleanup,
    pendingWrites,
  });
  // Creates each Session, with its delivery and SessionRecordWriter.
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
    shares,
    onCapacity: (session) => routing.onCapacity(session),
    onFenced: (session) => lifecycle.fenced(session),
  });

  // Migration of sessions between brokers, and CONNECT.

  // Limits waits for the metadata.
  const writeTimeout = new MetadataWriteTimeout({ clock, cluster, store: sessionStore });
  // Installs a session from another broker.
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
  // Sends a session to the peer that asks for it.
  const sender = new SessionSender({
    sameUserOnly: deps.sessionTakeover === 'same-user',
    clock,
    logger,
    wills,
    registry,
    lifecycle,
    pendingWrites,
    dispatched,
    cursors,
    replays,
    retainedOnSubscribe,
    hasAbandonedAppend,
  });
  // Takes over the sessions of stopped brokers.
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
    limitReporter,
    onProgress,
  });
  // Gets the session of a CONNECT from another broker.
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
  // What each SessionPacketHandler calls.
  const sessionPacketHandlerDeps: SessionPacketHandlerDeps = {
    clock,
    stats,
    logger,
    wills,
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
  // Admits a CONNECT, and creates its SessionPacketHandler.
  const connectCoordinator = new ConnectCoordinator({
    sameUserOnly: deps.sessionTakeover === 'same-user',
    sessionsMax: options.sessionsMax,
    adoption,
    store: sessionStore,
    cluster,
    limitReporter,
    registry,
    lifecycle,
    factory,
    fetcher,
    writeTimeout,
    recheck,
    sessionPacketHandlerDeps,
  });

  // Recovery and snapshots of the sessions.

  // Restores the sessions at startup.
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
  // Writes a snapshot to sessionLog if one is due.
  const snapshotIfDue = async (entriesMax?: number) => {
    if (hasAbandonedAppend()) return; // a snapshot would claim that all appends are accounted for
    await sessionLog.snapshotIfDue(logEnds(), () => qos2Tracker.states(), entriesMax);
  };

  // Administration.

  // Changes the streams and the number of message shards while the broker runs.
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
    sharePolicies,
    offlineIndex,
    dispatched,
    cursors,
    consumers,
    replays,
    publishPath,
    follower,
    writesSettled,
    catchUp: () => catchUp.all(),
    prepareRetention: (policies) => deletions.prepareRetention(policies),
  });
  // Reports and configures the share groups.
  const shareGroups = new ShareGroupAdmin({
    log,
    shards,
    index,
    shares,
    sharePolicies,
    queues,
    defaultStrategy: options.shareStrategy,
    deadLetters,
    deadLetterCounter: new DeadLetterCounter(streams, consumers),
    resender,
    streamChanges,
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
  // The operator's queries and actions, as broker.admin.
  const queries = new EngineQueries({
    adoption,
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
    discards,
    log,
    deletions,
    shareGroups,
    deletionPreview: new DeletionPreview({ log, sessions: registry, shares, queues, delayedStore }),
    offlineSessions: new OfflineSessions({ clock: log.clock, registry, lifecycle, deletions }),
    disconnectClient: (clientId, what) =>
      disconnectClient(clientId, what, { registry, lifecycle, deletions, adoption }),
    rewindClient: (clientId, rewind) => rewindClient(clientId, rewind, rewindDeps),
  });
  const readStats = () =>
    engineStats({
      adoption,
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
      discards,
      silence,
    });

  // What closeEngine() calls, in that order.
  const toClose: EngineComponents = {
    clock,
    logger,
    streamChanges,
    shareGroups,
    queueStore,
    resender,
    deadLetters,
    presence,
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
    retention,
    deletions,
    follower,
    cluster,
    losses,
    traces,
  };
  await startEngine(recoveredState, {
    clock,
    servesDuringAdoption: deps.servesDuringAdoption ?? false,
    recovery,
    cursors,
    backlogScan,
    lowWatermarks,
    follower,
    retained,
    cluster,
    adoption,
    silence,
    presence,
    delayed,
    queueStore,
    queues,
    resender,
    streamChanges,
    shards,
    registry,
    dispatched,
    index,
    offlineIndex,
    publishPath,
    shares,
    groups,
    checkpoints,
    unreleased,
    sender,
    writeTimeout,
    hasAbandonedAppend,
    snapshotIfDue,
    retention,
    deletions,
    toClose,
  });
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
    closeComponents: () => closeEngine(toClose),
  });
}
