// The bridges of a node. Their code is loaded only where one is configured.

import type { StartBridgesDeps } from '@robustmq/bridges';
import type { RunningBroker } from '@robustmq/mqtt-broker';
import { type Config, RuntimeError } from '@robustmq/node-runtime';
import { chosenFor } from '@robustmq/stdx/chosen-for';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { behindMsOf, bridgeReports } from '../node/bridge-report.js';
import type { Node } from '../node/node.js';

const hasBridges = ({ bridges }: Config): boolean => Object.keys(bridges).length > 0;

/** Where messages are kept that the other side of a bridge has refused. */
export const streamsOfBridges = (config: Config): readonly string[] =>
  hasBridges(config) ? ['refused keep=30d bytes=64MiB $refused/#'] : [];

/** Finds what is wrong with bridges, without connecting. Errors: CONFIG_INVALID. */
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

/** Starts the bridges of this node; undefined where none is configured. Errors: CONFIG_INVALID, MetaError. */
export async function startBridgeRole(
  node: Pick<Node, 'config' | 'clock' | 'prng' | 'log' | 'metrics' | 'facts'>,
  broker: RunningBroker,
): Promise<AsyncDisposable | undefined> {
  const { config, clock, prng, log, metrics, facts } = node;
  if (!hasBridges(config)) return undefined;
  await checkBridges(config);
  if (config.journal.retention_bytes === 0 && config.journal.retention_total_bytes === 0)
    log.warn(
      'messages for a bridge whose target is unreachable are queued on disk without a size limit: set journal.retention_total_bytes below the size of the disk',
    );
  const { keepMessages, registerBridgeMetrics, startBridges } = await import('@robustmq/bridges');
  const deps: StartBridgesDeps = {
    ...{ clock, prng: prng.fork('bridges'), logger: log.child({ part: 'bridge' }) },
    clusterId: await broker.clusterId(),
    isOwner: (name) => ownerOf(name, broker, config) === config.node_id,
    broker: {
      openLink: (options) => broker.openLink(options),
      subscriptionsOf: async (clientId) => {
        const client = await broker.insight.client(clientId);
        return client?.subscriptions.map(({ filter }) => filter) ?? [];
      },
    },
  };
  await keepMessages(config.bridges, deps); // before the server says that it is ready
  const bridges = startBridges(config.bridges, deps);
  facts.bridges = () => bridgeReports(bridges, { broker, clock });
  const behindMs = new Map<string, number>();
  registerBridgeMetrics(metrics, bridges, ({ name }) => {
    // The answer takes a moment: the next scrape has it.
    void behindMsOf(name, { broker, clock }).then((found) => behindMs.set(name, found));
    return (behindMs.get(name) ?? 0) / 1000;
  });
  return {
    [Symbol.asyncDispose]: async () => {
      await Promise.all(bridges.map((bridge) => bridge.close()));
    },
  };
}

/** All nodes see one list of brokers, and so agree. */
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
