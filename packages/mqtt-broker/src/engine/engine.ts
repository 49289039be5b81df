// The session engine: implements MQTT semantics on top of storage and metadata, independently of sockets.
//
// Startup order: message shards, retained messages, sessions, clients. Shutdown runs in reverse.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { CurrentPermissions } from '../access/policy-permissions.js';
import { endClient } from '../admin/disconnect-client.js';
import { EngineQueries } from '../admin/engine-queries.js';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import { LowWatermarks } from '../cluster/low-watermarks.js';
import { singleNodeCluster } from '../cluster/single-node-cluster.js';
import { DelayedStore } from '../delayed/delayed-store.js';
import type { OutboundMemoryPool } from '../delivery/outbound-memory-pool.js';
import type { EngineStats, SessionEngine } from '../engine-api/engine-contract.js';
import type { ResolvedEngineOptions } from '../engine-api/engine-options.js';
import { Backlog, pauseCounts } from '../limits/backlog.js';
import { LimitViolationReporter } from '../limits/limit-violation-reporter.js';
import { allStorages } from '../log/stream-shard-assignment.js';
import { DataLossReporter } from '../losses/data-loss-reporter.js';
import type { ReplacedBrokerCheck } from '../metadata/replaced-broker-check.js';
import { createMessagePipeline, type MessagePipeline } from '../pipeline/message-pipeline-wiring.js';
import { parseDelayedTopic } from '../protocol/delayed-topic.js';
import { MqttError } from '../protocol/errors.js';
import { RetainedStore } from '../retained/retained-store.js';
import { Qos2SessionLog } from '../session/qos2-session-log.js';
import { SessionStore } from '../session/session-store.js';
import { SessionLogManager } from '../session-lifecycle/session-log-manager.js';
import { ClusterWiring } from './cluster-wiring.js';
import { EngineSessions } from './engine-sessions.js';
import { openShardsAndJoin } from './open-shards-and-join.js';
import { StreamChanges } from './stream-changes.js';

/** An engine that also serves admin queries. */
export interface ObservedEngine extends SessionEngine {
  readonly insight: EngineQueries;
}

export interface EngineDeps {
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
  /** Records which limits were reached. Default: a new report. */
  readonly limitReporter?: LimitViolationReporter;
  /** Detects whether another process may have taken over. Default: the check provided by `others`. */
  readonly ownership?: ReplacedBrokerCheck;
  /** The memory budget for messages that clients have not read, shared with the queues. Default: not tracked. */
  readonly outboundMemory?: OutboundMemoryPool;
  /** Seeds the random share strategies. */
  readonly seed?: string;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
  /** The peer brokers. The engine joins them at startup and leaves in close(). Default: a single-node cluster. */
  readonly cluster?: ClusterFacade | undefined;
}

const STAYS_ALLOWED: CurrentPermissions = {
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
export async function createEngine(
  options: ResolvedEngineOptions,
  { storages = {}, ...rest }: EngineDeps,
): Promise<ObservedEngine> {
  const deps = { ...rest, storage: allStorages(rest.storage, { tenant: options.tenant, otherStorages: storages }) };
  const logger = deps.logger ?? nullLogger;
  const limitReporter = deps.limitReporter ?? new LimitViolationReporter(deps.clock, logger);
  const { appendingBytesMax: bytesMax, appendingMessagesMax: messagesMax } = options;
  const { clock, permissions = STAYS_ALLOWED, cluster = singleNodeCluster({ clock, logger, limitReporter }) } = deps;
  const { backlogs } = cluster;
  const newBacklog = () => new Backlog(backlogs.storage, { bytesMax, messagesMax });
  const openMirrors = async () => {
    const losses = await DataLossReporter.open({ ...deps, logger, tenant: options.tenant });
    const common = { ...deps, logger, options, limitReporter, losses, newBacklog };
    return [losses, ...(await Promise.all([RetainedStore.open(common), DelayedStore.open(common)]))] as const;
  };
  const joining = { ...deps, cluster, logger, otherStorages: Object.keys(storages) };
  const join = () => openShardsAndJoin(options, joining);
  const mirrors = openMirrors();
  const [joined, [losses, retained, delayed]] = await Promise.all([
    // Load the slow data before joining. Once this broker has joined, peers wait for it on every new filter.
    cluster.admitsPeers ? mirrors.then(join) : join(),
    mirrors,
  ]);
  const { shards } = joined;
  const joinedCluster = {
    cluster,
    lowWatermarks: new LowWatermarks({ meta: cluster.meta, tenant: options.tenant, cluster }),
  };
  const store = new SessionStore(cluster.fencedMeta(deps.sessionMeta ?? deps.meta), options.tenant, { clock, logger });
  const logs = new SessionLogManager({ ...joining, tenant: options.tenant, shards, delayedShard: delayed.id, losses });
  const opened = await logs.open(cluster.epoch, store);
  const ownership = deps.ownership ?? cluster.ownershipCheck();
  const common = { ...deps, options, logger, limitReporter, losses, permissions, shards, joinedCluster, ownership };
  const messages = createMessagePipeline({
    ...common,
    backlogs,
    newBacklog,
    retained,
    delayed,
    outboundMemory: deps.outboundMemory,
    seed: deps.seed ?? 'share',
    connectMsOf: (clientId): number | undefined => {
      const session = sessions.components.registry.get(clientId);
      return session?.link === undefined ? undefined : session.connectMs;
    },
  });
  const messageBytes = () => messages.logSize().bytes;
  const sessionLog = new Qos2SessionLog({ ...common, entriesMax: options.sessionLogEntriesMax, messageBytes }, opened);
  const sessions = new EngineSessions({ ...common, store, messages, sessionLog, logs });
  await sessions.start(opened);
  const onBrokersChanged = () => streams.check();
  const clusterWiring = new ClusterWiring({
    ...deps,
    joinedCluster,
    ids: shards.ids,
    messages,
    sessions,
    onBrokersChanged,
  });
  const streams: StreamChanges = new StreamChanges({ ...joining, ...joined, options, messages, clusterWiring });
  const { registry, lifecycle } = sessions.components;
  const insight = new EngineQueries({
    clock,
    limitReporter,
    sessions: registry,
    endClient: (clientId, what) => endClient(clientId, what, { registry, lifecycle }),
    rewindClient: (clientId, rewind) => sessions.rewindClient(clientId, rewind),
    ...messages,
    streams: shards.streams,
  });
  const engine = new Engine({ messages, sessions, losses, clusterWiring, insight, streams }, options);
  try {
    await Promise.race([clusterWiring.start(), cluster.lost]); // start() hangs once membership is lost
    streams.start();
  } catch (error) {
    await engine.close();
    throw error;
  }
  return engine;
}

interface EngineComponents {
  readonly messages: MessagePipeline;
  readonly sessions: EngineSessions;
  readonly losses: DataLossReporter;
  readonly clusterWiring: ClusterWiring;
  readonly insight: EngineQueries;
  readonly streams: StreamChanges;
}

class Engine implements ObservedEngine {
  readonly streams: StreamChanges;
  readonly insight: EngineQueries;
  readonly #losses: DataLossReporter;
  readonly #messages: MessagePipeline;
  readonly #sessions: EngineSessions;
  readonly #clusterWiring: ClusterWiring;
  readonly #delayMaxSeconds: number;

  constructor(parts: EngineComponents, { delayMaxSeconds }: ResolvedEngineOptions) {
    const { messages, sessions, losses, clusterWiring, insight } = parts;
    this.insight = insight;
    this.streams = parts.streams;
    this.#losses = losses;
    this.#messages = messages;
    this.#sessions = sessions;
    this.#clusterWiring = clusterWiring;
    this.#delayMaxSeconds = delayMaxSeconds;
  }

  get stats(): EngineStats {
    const { stats, publishPath, index, cursors, retained, delayed, delayedStore, replays, queueBudget } =
      this.#messages;
    const { registry, lifecycle, groups } = this.#sessions.components;
    const { foreign } = groups; // remote share group members, which their own brokers count
    const messagesKept = cursors.storedMessages;
    return {
      sessions: registry.size,
      sessionsOnline: lifecycle.online,
      sessionsOnlineMost: lifecycle.onlineMost,
      sessionsExpired: lifecycle.expired,
      subscriptions: index.size - foreign + replays.size,
      sharedSubscriptions: index.sharedSize - foreign,
      replays: replays.size,
      messagesReplayed: stats.replayed,
      retainedMessages: retained.size,
      retainedBytes: retained.bytes,
      delayedMessages: delayedStore.size,
      delayedBytes: delayedStore.bytes,
      delayedFired: delayed.fired,
      queuedBytes: queueBudget.bytes,
      publishersHeld: pauseCounts(queueBudget.kinds),
      messagesReceived: publishPath.received,
      messagesFromClients: publishPath.received - publishPath.readings,
      payloadBytesReceived: publishPath.receivedBytes,
      messagesDelivered: stats.delivered,
      payloadBytesDelivered: stats.deliveredBytes,
      messagesStored: publishPath.stored,
      lossesUnconfirmed: this.#losses.unconfirmed,
      silence: this.#messages.silence.counts,
      messagesKept,
      messageBytesKept:
        publishPath.stored === 0 ? 0 : Math.round((messagesKept * publishPath.storedBytes) / publishPath.stored),
      acks: publishPath.acks.numbers,
      messagesDropped: { ...stats.dropped },
    };
  }

  /** Undefined if no peer can join, so that the API, metrics and `$SYS` topics report no cluster. */
  get #shown(): ClusterWiring | undefined {
    return this.#clusterWiring.admitsPeers ? this.#clusterWiring : undefined;
  }

  get cluster(): SessionEngine['cluster'] {
    return this.#shown?.servingBrokers;
  }

  get clusterNumbers(): SessionEngine['clusterNumbers'] {
    return this.#shown?.numbers;
  }

  get peerStats(): SessionEngine['peerStats'] {
    return this.#shown?.peerStats;
  }

  acceptClients(answer: 'yes' | 'no'): void {
    this.#clusterWiring.acceptClients(answer);
  }

  drawTicket: SessionEngine['drawTicket'] = () => this.#sessions.components.connectCoordinator.drawTicket();
  attach: SessionEngine['attach'] = (request) => this.#sessions.components.connectCoordinator.attach(request);

  publish: SessionEngine['publish'] = async (message) => {
    const { publishPath, delayed } = this.#messages;
    const address = parseDelayedTopic(message.topicName, this.#delayMaxSeconds);
    if (address === undefined) return publishPath.publishLocal(message);
    if (address === 'invalid')
      throw new MqttError(
        'TOPIC_NAME_INVALID',
        `${JSON.stringify(message.topicName)}: a delayed topic must be $delayed/<0 to ${this.#delayMaxSeconds}>/<topic>`,
      );
    const { topicName, delaySeconds } = address;
    if (delaySeconds === 0) return publishPath.publishLocal({ ...message, topicName });
    return delayed.publishLocal({ ...message, topicName }, delaySeconds);
  };

  subscribe: SessionEngine['subscribe'] = (topicFilter, listener, from = 'all brokers') => {
    const end = this.#messages.dispatcher.listen(topicFilter, listener);
    const endRemote = from === 'all brokers' ? this.#clusterWiring.listen(topicFilter) : undefined;
    return () => {
      end();
      endRemote?.();
    };
  };

  consume: SessionEngine['consume'] = (topicFilter, options = {}) =>
    this.#messages.consumers.consume(topicFilter, options);

  recheckSubscriptions(): void {
    this.#sessions.recheckSubscriptions();
  }

  async close(): Promise<void> {
    this.streams.close();
    // Calling whenIdle() stops the retries of in-flight appends. During a storage outage, those retries would block the
    // wills that are queued behind them.
    void this.#messages.whenIdle();
    await this.#sessions.closeLinks();
    await this.#messages.silence.close();
    await this.#messages.delayed.close();
    await this.#messages.whenIdle();
    await this.#sessions.close();
    await this.#clusterWiring.close();
    this.#losses.close();
    this.insight.close();
  }
}
