// The message side of the engine: wires together the publish path, the log and delivery.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { CurrentPermissions } from '../access/policy-permissions.js';
import { ChangedSubscriptions } from '../cluster/changed-subscriptions.js';
import type { JoinedCluster } from '../cluster/cluster-handle.js';
import { DelayedPublisher } from '../delayed/delayed-publisher.js';
import type { DelayedStore } from '../delayed/delayed-store.js';
import { DeliveryStats } from '../delivery/delivery-stats.js';
import { LargeMessageBackpressure } from '../delivery/large-message-backpressure.js';
import { OfflineIndex } from '../delivery/offline-index.js';
import type { OutboundMemoryPool } from '../delivery/outbound-memory-pool.js';
import { QueueMemoryBudget } from '../delivery/queue-memory-budget.js';
import type { GroupMember } from '../delivery/share-group-member.js';
import { LiveTopicCounters } from '../diagnostics/live-topic-counters.js';
import type { ResolvedEngineOptions } from '../engine-api/engine-options.js';
import type { Backlog, BacklogKinds } from '../limits/backlog.js';
import type { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import { CachedPageReader } from '../log/cached-page-reader.js';
import { DispatchedOffsets } from '../log/dispatched-offsets.js';
import type { MessageShards } from '../log/message-shards.js';
import type { DataLossReporter } from '../losses/data-loss-reporter.js';
import type { ReplacedBrokerCheck } from '../metadata/replaced-broker-check.js';
import { Dispatcher } from '../publish/dispatcher.js';
import { DuplicateQos2Publish } from '../publish/duplicate-qos2-publish.js';
import { InProcessSubscribers } from '../publish/in-process-subscribers.js';
import { PublishPath } from '../publish/publish-path.js';
import { PagedRetainedDelivery } from '../retained/paged-retained-delivery.js';
import type { RetainedStore } from '../retained/retained-store.js';
import { UndeliveredRetainedTracker } from '../retained/undelivered-retained-tracker.js';
import { createShareStrategy } from '../routing/share-strategy.js';
import { SubscriptionIndex } from '../routing/subscription-index.js';
import { CursorCommitter } from '../session/cursor-committer.js';
import type { Session } from '../session/session.js';
import { ShareDispatcher } from '../shared-subscriptions/share-dispatcher.js';
import { SilenceWatch } from '../silence/silence-watch.js';
import { InProcessConsumers } from '../streams/in-process-consumers.js';
import { ReplaySubscriptions } from '../streams/replay-subscriptions.js';
import { RetainedOnSubscribe } from '../subscribe/retained-on-subscribe.js';

export interface MessagePipelineDeps {
  readonly options: ResolvedEngineOptions;
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly shards: MessageShards;
  readonly backlogs: BacklogKinds;
  readonly newBacklog: () => Backlog;
  readonly retained: RetainedStore;
  readonly limitReporter: LimitViolationReporter;
  readonly losses: DataLossReporter;
  readonly delayed: DelayedStore;
  readonly ownership: ReplacedBrokerCheck;
  readonly outboundMemory: OutboundMemoryPool | undefined;
  readonly joinedCluster: JoinedCluster;
  readonly permissions: CurrentPermissions;
  readonly connectMsOf: (clientId: string) => number | undefined;
  /** Seeds the random share strategies. */
  readonly seed: string;
}

export type MessagePipeline = ReturnType<typeof createMessagePipeline>;

/** Creates the message-handling components in dependency order: the log, delivery, then the publish path. */
export function createMessagePipeline(deps: MessagePipelineDeps) {
  const log = createLog(deps);
  const delivery = createDelivery(deps, log);
  const { retained, delayed: delayedStore, shards, options } = deps;
  const { replays, consumers, shares, queueBudget, largeMessages } = delivery;
  const liveTopics = new LiveTopicCounters(deps.clock);
  const publishPath = new PublishPath({
    ...deps,
    ...log,
    ...delivery,
    liveTopics,
    onDispatched: (message, at) => {
      if (at.shard < shards.spread) return; // not a stream shard
      replays.onStored(message, at);
      consumers.onGrown(at.shard);
    },
  });
  const { tenant } = options;
  const delayed = new DelayedPublisher({ ...deps, ...delivery, tenant, store: delayedStore, publishPath });
  const publish = publishPath.publishLocal.bind(publishPath);
  const watching = {
    ...deps,
    tenant,
    liveTopics,
    publish,
    cluster: deps.joinedCluster.cluster,
    events: deps.limitReporter.events,
  };
  return {
    ...log,
    ...delivery,
    silence: new SilenceWatch(watching, options.watch),
    retained,
    liveTopics,
    publishPath,
    duplicatePublish: new DuplicateQos2Publish({ ...deps, publishPath }),
    delayedStore,
    delayed,
    /** Resolves when all current publishes and retained writes have been stored or have failed. */
    settled: () => Promise.all([publishPath.log.settled(), retained.settled()]),
    /** Resolves when all in-flight appends have finished. */
    whenIdle: () => Promise.all([publishPath.log.whenIdle(), retained.whenIdle(), delayedStore.whenIdle()]),
    /**
     * Whether an append was abandoned with an unknown outcome. If so, the related state must be preserved for the next
     * startup to resolve.
     */
    hasAbandonedAppend: () => publishPath.log.hasAbandonedAppend || delayedStore.hasAbandonedAppend,
    /**
     * Returns cumulative counts of records and bytes. Callers estimate the growth of the log from their increase.
     * `bytes` counts what this broker has stored or read, so it includes the messages of peers.
     */
    logSize: () => ({
      records: log.dispatched.ends().reduce((sum, end) => sum + end, 0),
      bytes: publishPath.storedBytes + log.reader.bytesRead,
    }),
    /** Stops all delivery to clients. */
    close: () => {
      for (const part of [liveTopics, publishPath, shares, replays, consumers, largeMessages, queueBudget])
        part.close();
    },
  };
}

function createLog(deps: MessagePipelineDeps) {
  const { shards, losses } = deps;
  const dispatched = new DispatchedOffsets(shards.ends);
  const endOf = (shard: number) => dispatched.endOf(shard);
  const knownEndOf = (shard: number) => dispatched.knownEndOf(shard);
  const onLost: DataLossReporter['messagesLost'] = (range) => losses.messagesLost(range);
  return {
    dispatched: dispatched,
    endOf,
    knownEndOf,
    reader: new CachedPageReader({ ...deps, onLost }, shards.ids),
    cursors: new CursorCommitter({ ...deps, endOf, knownEndOf, lowWatermarks: deps.joinedCluster.lowWatermarks }),
  };
}

/** Creates the components that match a message to its subscribers and deliver it. */
function createDelivery(deps: MessagePipelineDeps, log: ReturnType<typeof createLog>) {
  const { options, clock, logger, shards, retained } = deps;
  const { ids, streams, retired } = shards;
  const { endOf } = log;
  const prng = createPrng(deps.seed);
  const index = new SubscriptionIndex<Session, GroupMember>({
    strategyFor: (group, filter) => createShareStrategy(options.shareStrategy, prng.fork(`${group}/${filter}`)),
  });
  const stats = new DeliveryStats(deps.limitReporter);
  const queueBudget = new QueueMemoryBudget(options.queuedNodeBytesMax, deps.backlogs, deps.outboundMemory);
  const offlineIndex = new OfflineIndex({ clock, logger }, ids.length);
  const reading = { ...deps, ...log, stats, offlineIndex: offlineIndex, queueBudget };
  const shares = new ShareDispatcher({
    ...reading,
    log: { endOf, ends: () => log.dispatched.ends(), retired },
    storesAll: deps.joinedCluster.cluster.admitsPeers,
    groupsOf: (member) => index.groupsOf(member),
  });
  const inProcessSubscribers = new InProcessSubscribers(new LimitedLog(clock, logger, { level: 'warn' }));
  const { cluster } = deps.joinedCluster;
  const { dispatched } = log;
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
  const replays = new ReplaySubscriptions({ ...reading, tenant: options.tenant, streams, ids });
  const consumers = new InProcessConsumers({ ...reading, streams, ids });
  const pendingRetained = new UndeliveredRetainedTracker(logger);
  const retainedReader = new PagedRetainedDelivery({
    retained,
    stats,
    clock,
    options,
    onComplete: pendingRetained.onComplete,
  });
  return {
    index,
    stats,
    queueBudget,
    largeMessages,
    offlineIndex: offlineIndex,
    shares,
    changedSubscriptions,
    dispatcher,
    replays,
    consumers,
    pendingRetained: pendingRetained,
    retainedReader,
    retainedOnSubscribe: new RetainedOnSubscribe({ retained, retainedReader, logger }),
  };
}
