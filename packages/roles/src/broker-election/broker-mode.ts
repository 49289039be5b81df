// Decides whether a cluster runs one broker at a time or many.

import { JOURNAL_KEYS } from '@robustmq/journal-engine/client';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { type Config, type LoadedConfig, listNodes } from '@robustmq/node-runtime';
import type { Logger } from '@robustmq/stdx/logger';

/**
 * Whether the cluster may run many brokers, according to mqtt.cluster.brokers. By default it may if it has several
 * nodes and suitable storage. Errors: MetaError.
 */
export async function allowsManyBrokers(
  { loaded, log }: { readonly loaded: LoadedConfig; readonly log: Logger },
  meta: MetaClient,
): Promise<boolean> {
  const { config } = loaded;
  const { brokers } = config.mqtt.cluster;
  if (brokers !== undefined) return brokers === 'many';
  if (!(await isMultiNode(config, meta))) return false;
  const why = loaded.oneBrokerBecause;
  if (why === undefined) return true;
  log.info({ part: 'broker' }, `only one broker is active in this cluster, and the other nodes are on standby: ${why}`);
  return false;
}

/** Whether the cluster has or had other nodes. Errors: MetaError. */
export async function isMultiNode(config: Config, meta: MetaClient): Promise<boolean> {
  return hasPeersInConfig(config) || (await hasPeersInMetadata(config, meta));
}

function hasPeersInConfig({ roles, meta, journal, join }: Config): boolean {
  const storesMetadataAndMessages = roles.includes('meta') && roles.includes('journal');
  return (
    !storesMetadataAndMessages ||
    join !== undefined ||
    meta.peers.size > 1 ||
    meta.join ||
    journal.replication_factor > 1
  );
}

/**
 * Checks the metadata for peers, because this node's configuration omits some nodes: those that joined later, and those
 * that will join after a recovery.
 */
async function hasPeersInMetadata({ node_id: own }: Config, meta: MetaClient): Promise<boolean> {
  if ((await meta.get(JOURNAL_KEYS.recovered)) !== undefined) return true;
  return (await listNodes(meta)).some(({ nodeId, roles }) => nodeId !== own && roles.includes('broker'));
}
