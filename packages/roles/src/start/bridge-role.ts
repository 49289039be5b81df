// Starts the bridges of a node. The bridge code is loaded only if a bridge is configured.

import type { StartBridgesDeps } from '@robustmq/bridges';
import type { MetaClient } from '@robustmq/meta-raft/client';
import type { RunningBroker } from '@robustmq/mqtt-broker';
import { type Config, RuntimeError } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { chosenFor } from '@robustmq/stdx/rendezvous-hash';
import { BridgeMetadataStore } from '../node/bridge-metadata-store.js';
import type { BrokerInstance, RunningBridges } from '../node/broker-instance.js';
import type { Node } from '../node/node.js';
import { describeOrphan, orphansAmong, sessionNamesAt } from '../node/orphaned-bridge-queues.js';
import { assertOwnBridges, readRestoreRecord } from '../node/restore-record.js';
import { bridgeReports, lagMsOf } from '../status/bridge-status.js';

export const hasBridges = ({ bridges }: Config): boolean => Object.keys(bridges).length > 0;

const storesDeadLetters = ({ streams }: RunningBroker): boolean =>
  streams.status.active.some(({ topicFilter }) => topicFilter === '$refused/#');

/** Whether any bridge or orphaned queue exists. A running broker reads the metadata only if there may be a queue. */
export async function hasBridgeQueues(config: Config, meta: MetaClient, running?: RunningBroker): Promise<boolean> {
  const isActive = running !== undefined && storesDeadLetters(running);
  if (hasBridges(config) || (running && !isActive && !running.streams.status.pending)) return hasBridges(config);
  const names = await new BridgeMetadataStore(meta).names().catch(() => undefined);
  return names === undefined ? isActive : names.length > 0;
}

/** Validates the bridge settings without connecting. Errors: CONFIG_INVALID. */
export async function checkBridges(config: Config): Promise<void> {
  if (!hasBridges(config)) return;
  const { checkBridge } = await import('@robustmq/bridges');
  for (const [name, settings] of Object.entries(config.bridges)) {
    try {
      checkBridge(settings);
    } catch (error) {
      throw new RuntimeError('CONFIG_INVALID', `bridges.${name}: ${errorMessage(error)}`, { cause: error });
    }
  }
}

type BridgeNode = Pick<Node, 'config' | 'clock' | 'log'>;

interface BridgeRoleDeps {
  readonly instance: Pick<BrokerInstance, 'prng' | 'metrics'>;
  readonly broker: RunningBroker;
  readonly meta: MetaClient;
}

/**
 * Reconciles the bridge queues with the configuration. Must complete before the listeners open; otherwise a new bridge
 * would miss acknowledged messages. Errors: CONFIG_INVALID.
 */
export async function prepareBridges(node: BridgeNode, { instance, broker, meta }: BridgeRoleDeps): Promise<void> {
  const { config, clock, log } = node;
  const { prng } = instance;
  const records = new BridgeMetadataStore(meta);
  await checkBridges(config);
  if (hasBridges(config)) assertOwnBridges(config, await readRestoreRecord(meta));
  const names = Object.keys(config.bridges);
  // A failure is tolerated, so that a node with a full disk can start read-only.
  await records
    .configure(config.node_id, names)
    .catch((error: unknown) => log.warn(`the names of the bridges could not be stored: ${errorMessage(error)}`));
  const removed = (await closableQueues(broker, records)).filter((name) => !names.includes(name));
  if (names.length + removed.length === 0) return;
  const { prepareQueues } = await import('@robustmq/bridges');
  const deps = { clock, prng: prng.fork('queues'), logger: log.child({ part: 'bridge' }), broker, records };
  await prepareQueues({ configured: config.bridges, removed }, deps);
}

/**
 * Returns the queues that may be closed. In a cluster, a queue stays open if any node has its bridge configured, even a
 * node that is down.
 */
async function closableQueues(broker: RunningBroker, records: BridgeMetadataStore): Promise<string[]> {
  if (broker.cluster === undefined) return await sessionNamesAt(broker);
  try {
    const used = [...(await records.configured()).values()].flat();
    return (await records.names()).filter((name) => !used.includes(name));
  } catch {
    return []; // the queues are reported as growing, and the next start closes them
  }
}

/** Logs the orphaned queues, and returns a function that finds them for `bridges list`. */
async function reportOrphans(
  node: BridgeNode,
  broker: RunningBroker,
  records: BridgeMetadataStore,
): Promise<RunningBridges['orphanedQueues']> {
  const { config, clock, log } = node;
  const orphanedQueues = async () => {
    const others = (await sessionNamesAt(broker)).filter((name) => !Object.hasOwn(config.bridges, name));
    // must not fail the rest of the response
    return await orphansAmong(others, { broker, records, clock }).catch(() => []);
  };
  for (const queue of await orphanedQueues())
    log.warn({ bridge: queue.name }, `the bridge ${queue.name} is not configured, and ${describeOrphan(queue)}`);
  return orphanedQueues;
}

/** Starts the bridges of this node. Errors: MetaError. */
export async function startBridgeRole(
  node: BridgeNode,
  { instance, broker, meta }: BridgeRoleDeps,
): Promise<RunningBridges> {
  const { config, clock, log } = node;
  const { prng, metrics } = instance;
  const records = new BridgeMetadataStore(meta);
  const orphanedQueues = await reportOrphans(node, broker, records);
  if (!hasBridges(config))
    return { all: [], reports: async () => [], orphanedQueues, [Symbol.asyncDispose]: async () => {} };
  if (config.journal.retention_bytes === 0 && config.journal.retention_total_bytes === 0)
    log.warn(
      'messages for a bridge whose target is unreachable are queued on disk without a size limit: set journal.retention_total_size below the size of the disk',
    );
  const { registerBridgeMetrics, startBridges } = await import('@robustmq/bridges');
  // The peers of a cluster's first bridge add its dead-letter stream within a second, unless another change is pending.
  const waitsUntilMs = clock.now() + 10_000;
  const isReady = () => clock.now() > waitsUntilMs || storesDeadLetters(broker);
  const deps: StartBridgesDeps = {
    clock,
    prng: prng.fork('bridges'),
    logger: log.child({ part: 'bridge' }),
    clusterId: await broker.clusterId(),
    isOwner: (name) => isReady() && ownerOf(name, broker, config) === config.node_id,
    broker,
    records,
    isShared: broker.cluster !== undefined,
  };
  const bridges = startBridges(config.bridges, deps);
  const behindMs = new Map<string, number>();
  registerBridgeMetrics(metrics, bridges, ({ name }) => {
    // The lag is computed asynchronously, so the next scrape reports it.
    void lagMsOf(name, { broker, clock }).then((found) => behindMs.set(name, found));
    return (behindMs.get(name) ?? 0) / 1000;
  });
  return {
    all: bridges,
    reports: () => bridgeReports(bridges, { broker, clock }),
    orphanedQueues,
    [Symbol.asyncDispose]: async () => {
      await Promise.all(bridges.map((bridge) => bridge.close()));
    },
  };
}

/** Returns the node that runs a bridge. All nodes agree because they use the same broker list. */
function ownerOf(
  name: string,
  { cluster }: RunningBroker,
  { node_id: here, bridges }: Pick<Config, 'node_id' | 'bridges'>,
): number | undefined {
  if (cluster === undefined) return here;
  const reaching = bridges[name]?.nodes ?? cluster.nodes;
  return chosenFor(
    name,
    cluster.nodes.filter((one) => reaching.includes(one) && !cluster.drained.includes(one)),
  );
}
