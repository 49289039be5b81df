// The message side of the engine: wires together the publish path, the log and delivery.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { CurrentPermissions } from '../access/permission-recheck.js';
import type { JoinedCluster } from '../cluster/cluster-handle.js';
import { ChangedSubscriptions } from '../cluster/resubscribe-delivery-path.js';
import { DelayedPublisher } from '../delayed/delayed-publisher.js';
import type { DelayedStore } from '../delayed/delayed-store.js';
import { DeliveryStats } from '../delivery/delivery-stats.js';
import { LargeMessages } from '../delivery/large-message-backpressure.js';
import { OfflineIndex } from '../delivery/offline-index.js';
import type { OutboundMemoryPool } from '../delivery/outbound-memory-pool.js';
import { QueueMemoryBudget } from '../delivery/queue-memory-budget.js';
import type { GroupMember } from '../delivery/share-group-member.js';
import { LiveTopics } from '../diagnostics/live-topic-counters.js';
import type { ResolvedEngineOptions } from '../engine-api/engine-options.js';
import type { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import type { Backlog, BacklogKinds } from '../limits/publisher-backpressure.js';
import { CachedPageReader } from '../log/cached-page-reader.js';
import { DispatchedOffsets } from '../log/dispatched-offsets.js';
import type { MessageShards } from '../log/open-message-shards.js';
import type { DataLossReporter } from '../losses/data-loss-reporter.js';
import type { ReplacedBrokerCheck } from '../metadata/replaced-broker-check.js';
import { Dispatcher } from '../publish/dispatcher.js';
import { RepeatedPublish } from '../publish/duplicate-qos2-publish.js';
import { LocalListeners } from '../publish/in-process-subscribers.js';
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
import { StreamConsumers } from '../streams/in-process-consumers.js';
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
  readonly reached: LimitViolationReporter;
  readonly losses: DataLossReporter;
  readonly delayed: DelayedStore;
  readonly ownership: ReplacedBrokerCheck;
  readonly waiting: OutboundMemoryPool | undefined;
  readonly cluster: JoinedCluster;
  readonly rights: CurrentPermissions;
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
  const { replays, consumers, shares, queueBudget, large } = delivery;
  const live = new LiveTopics(deps.clock);
  const path = new PublishPath({
    ...deps,
    ...log,
    ...delivery,
    live,
    onDispatched: (message, at) => {
      if (at.shard < shards.spread) return; // not a stream shard
      replays.onStored(message, at);
      consumers.onGrown(at.shard);
    },
  });
  const { tenant } = options;
  const delayed = new DelayedPublisher({ ...deps, ...delivery, tenant, store: delayedStore, publishPath: path });
  const publish = path.publishLocal.bind(path);
  const watching = { ...deps, tenant, live, publish, others: deps.cluster.others, events: deps.reached.events };
  return {
    ...log,
    ...delivery,
    silence: new SilenceWatch(watching, options.watch),
    retained,
    live,
    path,
    repeated: new RepeatedPublish({ ...deps, path }),
    delayedStore,
    delayed,
    /** Resolves when all current publishes and retained writes have been stored or have failed. */
    settled: () => Promise.all([path.log.settled(), retained.settled()]),
    /** Resolves when all in-flight appends have finished. */
    whenIdle: () => Promise.all([path.log.whenIdle(), retained.whenIdle(), delayedStore.whenIdle()]),
    /**
     * Whether an append was abandoned with an unknown outcome. If so, the related state must be preserved for the next
     * startup to resolve.
     */
    hasAbandonedAppend: () => path.log.hasAbandonedAppend || delayedStore.hasAbandonedAppend,
    /**
     * Returns cumulative counts of records and bytes. Callers estimate the growth of the log from their increase.
     * `bytes` counts what this broker has stored or read, so it includes the messages of peers.
     */
    logSize: () => ({
      records: log.dispatched.ends().reduce((sum, end) => sum + end, 0),
      bytes: path.storedBytes + log.reader.bytesRead,
    }),
    /** Stops all delivery to clients. */
    close: () => {
      for (const part of [live, path, shares, replays, consumers, large, queueBudget]) part.close();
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
    cursors: new CursorCommitter({ ...deps, endOf, knownEndOf, lowWatermarks: deps.cluster.lowWatermarks }),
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
  const stats = new DeliveryStats(deps.reached);
  const queueBudget = new QueueMemoryBudget(options.queuedNodeBytesMax, deps.backlogs, deps.waiting);
  const offlineIndex = new OfflineIndex({ clock, logger }, ids.length);
  const reading = { ...deps, ...log, stats, offlineIndex: offlineIndex, queueBudget };
  const shares = new ShareDispatcher({
    ...reading,
    log: { endOf, ends: () => log.dispatched.ends(), retired },
    storesAll: deps.cluster.others.admitsPeers,
    groupsOf: (member) => index.groupsOf(member),
  });
  const listeners = new LocalListeners(new LimitedLog(clock, logger, { level: 'warn' }));
  const { others } = deps.cluster;
  const { dispatched } = log;
  const changed = new ChangedSubscriptions({ clock, announcer: others.announcer, dispatched });
  const large = new LargeMessages(queueBudget);
  const dispatcher = new Dispatcher({
    index,
    shares,
    stats,
    shards,
    listeners,
    offlineIndex,
    large,
    others,
    changed,
  });
  const replays = new ReplaySubscriptions({ ...reading, tenant: options.tenant, streams, ids });
  const consumers = new StreamConsumers({ ...reading, streams, ids });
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
    large,
    offlineIndex: offlineIndex,
    shares,
    changed,
    dispatcher,
    replays,
    consumers,
    pendingRetained: pendingRetained,
    retainedReader,
    retainedOnSubscribe: new RetainedOnSubscribe({ retained, retainedReader, logger }),
  };
}
