// Records which bridges a node has, opens their queues, and closes the queues of bridges that no node has.

import { hostname } from 'node:os';
import type { MetaClient } from '@robustmq/meta-raft/client';
import type { RunningBroker } from '@robustmq/mqtt-broker';
import type { Config } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Prng } from '@robustmq/stdx/prng';
import { BridgeMetadataStore } from '../node/bridge-metadata-store.js';
import { isAmong } from '../node/bridge-owners.js';
import type { Node } from '../node/node.js';
import { sessionNamesAt } from '../node/orphaned-bridge-queues.js';
import type { BridgeEligibility, BridgesOfNode } from '../node-table/node-bridges.js';

export type BridgeNode = Pick<Node, 'config' | 'loaded' | 'reread' | 'facts' | 'clock' | 'log'>;

export interface BridgeQueueDeps {
  readonly broker: RunningBroker;
  readonly meta: MetaClient;
  readonly prng: Prng;
  /** Whether other nodes may run a broker, now or as a standby. */
  readonly hasPeers: boolean;
}

/**
 * Returns the bridges of this node. Returns undefined if it was given no shared settings, because it then does not know
 * which bridges should exist. The file of a single server is complete, whatever it contains.
 */
export function ownBridges(
  { config, loaded, reread, facts }: BridgeNode,
  { bridges }: Config,
  { hasPeers }: Pick<BridgeQueueDeps, 'hasPeers'>,
): BridgesOfNode | undefined {
  const { withheldBridges: withheld = new Map() } = facts;
  const names = [...new Set([...Object.keys(bridges), ...withheld.keys()])];
  const isComplete = (reread.hasSharedSettings ?? loaded.hasSharedSettings) || (!hasPeers && loaded.file !== undefined);
  if (names.length === 0) return isComplete ? new Map() : undefined;
  const hosts = [hostname(), config.advertise_host, config.grpc.advertise?.host ?? config.advertise_host];
  const eligibilityOf = (name: string): BridgeEligibility => {
    if (!isAmong(bridges[name]?.nodes, config.node_id, hosts)) return 'excluded';
    return withheld.has(name) ? 'withheld' : 'eligible';
  };
  return new Map(names.map((name) => [name, eligibilityOf(name)]));
}

/** A failure is tolerated, so that a node with a full disk can start read-only. */
export async function recordBridges(
  { config, log }: BridgeNode,
  own: BridgesOfNode | undefined,
  { meta, keepsOthers = own === undefined }: { readonly meta: MetaClient; readonly keepsOthers?: boolean },
): Promise<void> {
  await new BridgeMetadataStore(meta)
    .configure(config.node_id, own ?? new Map(), { keepsOthers })
    .catch((error: unknown) => log.warn(`the names of the bridges could not be stored: ${errorMessage(error)}`));
}

/** The bridges of a standby keep their queues open, like those of any other node. */
export async function recordStandbyBridges(node: BridgeNode, config: Config, meta: MetaClient): Promise<void> {
  const { node: active = config.node_id } = node.facts.brokerInstance?.activeBroker ?? {};
  if (active !== config.node_id) await recordBridges(node, ownBridges(node, config, { hasPeers: true }), { meta });
}

/**
 * Starts queuing messages for these bridges, which must be recorded for this node already. Returns the names of those
 * whose queue could not be updated.
 */
export async function openQueues(
  node: BridgeNode,
  configured: Config['bridges'],
  deps: BridgeQueueDeps,
): Promise<readonly string[]> {
  if (Object.keys(configured).length === 0) return [];
  // A node with a full disk gets no lock, and must still start.
  await using _lock = await lock(node, deps).catch((error: unknown) => {
    node.log.debug(`the bridge queues are opened without their lock: ${errorMessage(error)}`);
    return undefined;
  });
  return await prepare(node, { configured, removed: [] }, deps);
}

/**
 * Stops queuing messages for those of the named bridges that no node has, not even one that is down. A backlog stays,
 * as an orphaned queue. Errors: MetaError.
 */
export async function closeUnusedQueues(
  node: BridgeNode,
  names: readonly string[],
  deps: BridgeQueueDeps,
): Promise<void> {
  const records = new BridgeMetadataStore(deps.meta);
  const unusedAmong = async (some: readonly string[]) => {
    // A single server may have been restored from a cluster, whose other nodes do not return.
    const all = [...(await records.configured())].filter(([id]) => deps.hasPeers || id === node.config.node_id);
    return some.filter((name) => all.every(([, bridges]) => !bridges.has(name)));
  };
  if (names.length === 0 || (await unusedAmong(names)).length === 0) return;
  // A node that adds one of them now is either seen here, or waits for the lock and opens the queue again.
  await using _lock = await lock(node, deps);
  const existing = await queueNames(deps);
  const removed = await unusedAmong(names.filter((name) => existing.includes(name)));
  if (removed.length > 0) await prepare(node, { configured: {}, removed }, deps);
}

/** Errors: MetaError. */
export async function queueNames({ broker, meta }: BridgeQueueDeps): Promise<string[]> {
  const recorded = await new BridgeMetadataStore(meta).names();
  // Early releases stored no record of a queue.
  return broker.cluster === undefined ? [...new Set([...recorded, ...(await sessionNamesAt(broker))])] : recorded;
}

async function lock({ clock }: BridgeNode, { broker, meta }: BridgeQueueDeps): Promise<AsyncDisposable | undefined> {
  return broker.cluster && (await new BridgeMetadataStore(meta).lock(clock));
}

async function prepare(
  { clock, log }: BridgeNode,
  changes: { readonly configured: Config['bridges']; readonly removed: readonly string[] },
  { broker, meta, prng }: BridgeQueueDeps,
): Promise<readonly string[]> {
  const { prepareQueues } = await import('@robustmq/bridges');
  const [logger, records] = [log.child({ part: 'bridge' }), new BridgeMetadataStore(meta)];
  return await prepareQueues(changes, { clock, prng: prng.fork('queues'), logger, broker, records });
}
