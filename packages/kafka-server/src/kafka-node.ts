// Assembles what one node runs for Kafka consumers: the server, the group coordinator and the node directory.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { Rounds } from '@robustmq/stdx/periodic-task';
import type { AdvertisedAddress } from './api/cluster-view.js';
import type { Endpoint } from './api/handler.js';
import { type BrokerNodes, NodeDirectory } from './cluster/node-directory.js';
import { type GroupsDeps, type RunningGroups, startGroups } from './groups/start-groups.js';
import { type KafkaServer, type KafkaServerDeps, type KafkaServerOptions, startKafkaServer } from './kafka-server.js';

const PREFIX = 'mqtt/default/kafka/';
const DRAIN_CHECK_MS = 500;

export interface KafkaNodeOptions extends KafkaServerOptions {
  readonly node: number;
  /** The gRPC address of this node. */
  readonly rpc: string;
  /** The `advertise` setting of each listener. */
  readonly advertise: Readonly<Partial<Record<Endpoint['listener'], AdvertisedAddress | undefined>>>;
  /** In a cluster, the host that a listener without that setting advertises. */
  readonly defaultHost: string;
  /** By stream name. Default: 1. */
  readonly partitions: ReadonlyMap<string, number>;
  /** When the cluster was restored from a backup, or 0. */
  readonly restoredMs: number;
}

export interface KafkaNodeDeps
  extends Pick<KafkaServerDeps, 'clock' | 'logger' | 'metrics'>,
    Pick<GroupsDeps, 'forward' | 'randomId'> {
  readonly broker: KafkaServerDeps['broker'] & { readonly cluster?: BrokerNodes | undefined };
  readonly meta: MetaClient;
}

export interface KafkaNode extends AsyncDisposable, Pick<KafkaServer, 'listeners'> {
  readonly groups: Pick<RunningGroups, 'admin' | 'onForwarded'>;
}

/** Errors: those of startKafkaServer(). */
export async function startKafkaNode(options: KafkaNodeOptions, deps: KafkaNodeDeps): Promise<KafkaNode> {
  const { node, rpc, advertise, defaultHost, partitions, restoredMs } = options;
  const { broker, meta, forward, randomId, clock, logger, metrics } = deps;
  let isStarted = false;
  const directory = new NodeDirectory(
    { node, rpc, prefix: PREFIX, partitions },
    { meta, clock, logger, brokers: () => broker.cluster, onPartitionsChanged: () => server.closeConnections() },
  );
  const groups = startGroups(
    { node, prefix: PREFIX, restoredMs },
    { meta, directory, reader: broker.streamReader, forward, randomId, clock, logger, metrics },
  );
  const server = await startKafkaServer(options, {
    broker,
    cluster: directory,
    handlers: groups.handlers,
    isAccepting: () => isStarted && !directory.isDrained,
    clock,
    logger,
    metrics,
  }).catch((error: unknown) => {
    groups.close();
    throw error;
  });
  const addresses = server.listeners.map(({ kind, port }) => {
    const listener = kind === 'tls' ? 'tls' : 'plain';
    const configured = advertise[listener];
    const address = { host: configured?.host ?? defaultHost, port: configured?.port ?? port };
    return [listener, { ...address, isConfigured: configured !== undefined }] as const;
  });
  await directory.start(Object.fromEntries(addresses));
  isStarted = true;
  const closeIfDrained = async (): Promise<void> => {
    if (directory.isDrained) server.closeConnections();
  };
  const drainChecks = new Rounds(closeIfDrained, { clock, intervalMs: DRAIN_CHECK_MS });
  if (broker.cluster !== undefined) drainChecks.start();
  return {
    listeners: server.listeners,
    groups,
    [Symbol.asyncDispose]: async () => {
      await drainChecks.stop();
      await server[Symbol.asyncDispose]();
      groups.close();
      await directory.close();
    },
  };
}
