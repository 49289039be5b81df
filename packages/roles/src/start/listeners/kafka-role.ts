// Serves streams to Kafka consumers. Its package is loaded only if a Kafka listener is configured.

import { randomUUID } from 'node:crypto';
import { firstOffsetAt } from '@robustmq/journal-engine/client';
import { LeaseRenewer, type MetaClient } from '@robustmq/meta-raft/client';
import { MqttError } from '@robustmq/mqtt-broker';
import { DeletionStore, type RunningBroker } from '@robustmq/mqtt-broker/internal';
import {
  advertisedGrpcAddress,
  type Config,
  formatAddress,
  isWildcard,
  listenError,
  RuntimeError,
} from '@robustmq/node-runtime';
import { GroupForwarder } from '@robustmq/node-runtime/rpc-nodes';
import type { BrokerInstance } from '../../node/broker-instance.js';
import type { Node } from '../../node/node.js';
import { readRestoreRecord } from '../../recovery/restore-record.js';
import { kafkaWarnings } from '../../reload/validate-settings.js';
import { type KafkaListener, kafkaListeners } from '../../settings/options/listener-options.js';

/** Returns the configured partition counts by stream name. */
const kafkaPartitions = ({ kafka }: Pick<Config, 'kafka'>): ReadonlyMap<string, number> =>
  new Map(Object.entries(kafka.topics).map(([name, { partitions }]) => [name, partitions]));

/** The lease of this node's entry in the list of nodes that serve Kafka. */
const LEASE_MS = 10_000;

/** Resolves when the listeners are open, or with undefined if there is none. */
export async function startKafkaRole(
  node: Node,
  {
    instance,
    broker,
    meta,
  }: { readonly instance: BrokerInstance; readonly broker: RunningBroker; readonly meta: MetaClient },
): Promise<AsyncDisposable | undefined> {
  const { config, clock, log } = node;
  const { kafka } = config;
  const listeners = kafkaListeners(config);
  if (listeners.length === 0) return undefined;
  const logger = log.child({ part: 'kafka' });
  for (const warning of kafkaWarnings(config)) logger.warn(warning);
  const { startKafkaNode } = await import('@robustmq/kafka-server');
  const restore = await readRestoreRecord(meta);
  const forwarder = new GroupForwarder({ secret: config.grpc.secret, credentials: node.tls?.client });
  const grpcPort = Number(node.addresses.get('grpc')?.split(':').at(-1));
  const bindHost = listeners[0]?.host ?? config.advertise_host;
  const server = await startKafkaNode(
    {
      listeners,
      limits: { connectionsMax: kafka.max_connections },
      memoryLimitBytes: node.memory?.limitBytes,
      node: config.node_id,
      rpc: formatAddress(advertisedGrpcAddress(config, grpcPort)),
      advertise: { tcp: kafka.advertise, tls: kafka.tls.advertise },
      defaultHost: isWildcard(bindHost) ? config.advertise_host : bindHost,
      partitions: kafkaPartitions(config),
      restoredMs: restore.firstOffset / firstOffsetAt(1),
      restoredOffsets: restore.streamOffsets,
    },
    {
      broker,
      meta,
      deletions: new DeletionStore(meta),
      lease: new LeaseRenewer({ ttlMs: LEASE_MS, renewEveryMs: LEASE_MS / 3 }, { meta, clock }),
      forward: (to, request, signal) => forwarder.forward(to.rpc, to.node, request, signal),
      randomId: randomUUID,
      clock,
      logger,
      metrics: instance.metrics,
    },
  ).catch((error: unknown) => {
    throw withSettingName(error, listeners);
  });
  instance.kafkaGroups = server.groups;
  for (const listener of server.listeners)
    instance.addresses.set(listener.kind === 'tls' ? 'kafka_tls' : 'kafka', formatAddress(listener));
  const renew = async (): Promise<void> => {
    for (const listener of server.listeners) await listener.renew?.();
  };
  instance.reloadable.push({ apply: renew, renew, files: () => server.listeners.flatMap(({ files }) => files ?? []) });
  return {
    [Symbol.asyncDispose]: async () => {
      instance.kafkaGroups = undefined;
      await server[Symbol.asyncDispose]();
      forwarder.close();
    },
  };
}

function withSettingName(error: unknown, listeners: readonly KafkaListener[]): unknown {
  if (!(error instanceof MqttError)) return error;
  if (error.code === 'INVALID_OPTION')
    return new RuntimeError('CONFIG_INVALID', `kafka: ${error.message}`, { cause: error });
  const failed = listeners.findLast(({ port }) => port === error.bind?.port);
  if (error.code !== 'ADDRESS_IN_USE' || failed === undefined) return error;
  const address = { host: failed.host, port: failed.port };
  return listenError(error.cause ?? error, {
    what: 'the Kafka listener',
    address,
    setting: `${failed.name}.bind`,
    errno: error.bind?.errno,
  });
}
