// Assembles the Kafka server: its listeners, its connections and the handlers of its APIs.

import type { Broker, ClientTransport, ReaderListeners } from '@robustmq/mqtt-broker';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import { LimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { ClusterView } from './api/cluster-view.js';
import type { ApiHandler } from './api/handler.js';
import { DEFAULT_LIMITS, type Limits } from './api/limits.js';
import { KafkaStats, registerKafkaMetrics } from './api/metrics.js';
import { type ConnectionDeps, KafkaConnection } from './connection/connection.js';
import { fetchHandler } from './topics/fetch.js';
import { PageCache } from './topics/page-cache.js';
import { ResponseBudget } from './topics/response-budget.js';
import { TopicDirectory } from './topics/topic-directory.js';
import { topicHandlers } from './topics/topic-handlers.js';

export interface KafkaServerOptions {
  /** At most one of each kind. */
  readonly listeners: Parameters<Broker['listenForReaders']>[0]['listeners'];
  readonly limits?: Partial<Limits>;
}

export interface KafkaServerDeps {
  readonly broker: Pick<Broker, 'streamReader' | 'openReader' | 'listenForReaders' | 'clusterId'>;
  readonly cluster: ClusterView;
  /** The handlers of the group APIs. */
  readonly handlers: readonly ApiHandler[];
  /** While it returns false, new connections are closed immediately. */
  readonly isAccepting: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: MetricsRegistry;
}

export interface KafkaServer extends AsyncDisposable {
  /** In the order of the options. */
  readonly listeners: ReaderListeners['all'];
  /** Makes all clients reconnect and refresh their metadata. */
  closeConnections(): void;
}

/** Errors: ADDRESS_IN_USE, INVALID_OPTION, MetaError. */
export async function startKafkaServer(options: KafkaServerOptions, deps: KafkaServerDeps): Promise<KafkaServer> {
  const { broker, cluster, isAccepting, clock, logger, metrics } = deps;
  const limits = { ...DEFAULT_LIMITS, ...options.limits };
  const { streamReader: streams } = broker;
  const stats = new KafkaStats();
  const topics = new TopicDirectory({ streams, clock, logger });
  const pages = new PageCache({ streams, clock, stats });
  const budget = new ResponseBudget(stats, limits.bufferedBytesMax);
  const handlers = [
    fetchHandler({ topics, streams, pages, budget, cluster, limits, stats, clock }),
    ...topicHandlers({ topics, streams, cluster, clusterId: await broker.clusterId() }),
    ...deps.handlers,
  ];
  const connections = new Set<KafkaConnection>();
  const connectionDeps: ConnectionDeps = {
    handlers: new Map(handlers.map((handler: ApiHandler) => [handler.api.key, handler])),
    limits,
    clock,
    stats,
    isBudgetExhausted: () => budget.isExhausted,
    onClosed: (connection) => {
      connections.delete(connection);
      stats.connections--;
    },
  };
  let listeners: ReaderListeners | undefined;
  const accept = (transport: ClientTransport): void => {
    const port = listeners?.all.find(({ kind }) => kind === transport.kind)?.port;
    if (port === undefined || !isAccepting()) {
      transport.destroy();
      return;
    }
    const endpoint = {
      listener: transport.kind === 'tls' ? 'tls' : 'plain',
      host: transport.localAddress ?? '',
      port,
    } as const;
    const connection = new KafkaConnection(
      transport,
      { reader: broker.openReader(transport.peer), endpoint },
      connectionDeps,
    );
    connections.add(connection);
    stats.connections++;
    connection.start();
  };
  const refusals = new LimitedLog(clock, logger, { level: 'warn' });
  const onRefused = (address: string): void => {
    stats.countClosed('limit');
    refusals.say(
      { address },
      `a Kafka client was refused: ${limits.connectionsMax} connections are open (kafka.max_connections)`,
    );
  };
  const { connectionsMax, authenticationMs: connectTimeoutMs } = limits;
  const opened = await broker.listenForReaders({
    listeners: options.listeners,
    connectionsMax,
    connectTimeoutMs,
    onRefused,
    accept,
  });
  listeners = opened;
  registerKafkaMetrics(metrics, stats);
  const closeConnections = (): void => {
    for (const connection of connections) connection.close();
  };
  return {
    listeners: opened.all,
    closeConnections,
    [Symbol.asyncDispose]: async () => {
      closeConnections();
      await opened.close();
      pages.clear();
    },
  };
}
