// Counts the replicas of a cluster's messages from the metadata. The settings cannot give this count, because they
// apply only to new shards. Also, a cluster that has lost nodes has fewer replicas until it has re-replicated.

import { setMaxListeners } from 'node:events';
import {
  countNodesWithContinuePolicy,
  highestReplicationFactor,
  JOURNAL_KEYS,
  type ReplicationPolicy,
  readReplicationPolicy,
  targetReplicaCount,
} from '@robustmq/journal-engine/client';
import type { KeyValue, MetaClient } from '@robustmq/meta-raft/client';
import { factorOfNewCluster, type LoadedConfig, limitedSignal } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';

/** `unknown` means that the metadata is unavailable. */
export type ReplicaStatus = ReplicaCount | 'unknown';

export interface ReplicaCount {
  /** The replica count of the least replicated shard, counting only `nodes`. */
  readonly least: number;
  /**
   * The target replica count of that shard. It is the shard's replication factor, or one replica per broker that stores
   * messages.
   */
  readonly planned: number;
  /** The factor that was set for the whole cluster, which overrides journal.replication_factor. */
  readonly clusterFactor?: number;
  /** The number of brokers that store messages, if there are no dedicated journal nodes. */
  readonly brokers?: number;
  /** Live nodes that accept replicas. Excludes draining nodes and nodes whose disks are all full. */
  readonly nodes: readonly number[];
}

/** The number of broker shards that are sampled. */
const SHARDS_MAX = 32;
/** The active segment of a shard is in one of this many latest epochs. */
const RECENT_EPOCHS = 4;

/** How long a count is cached for status requests. */
const CACHE_MS = 5_000;
/** The metadata timeout, after which the status is returned without a count. */
const RESPONSE_MS_MAX = 800;

/**
 * Returns the replication factor for new or restored shards. By default it is the cluster's, or matches the existing
 * shards. In a cluster without shards, it follows the number of voters, of which the settings may list only some.
 * Errors: JournalError UNAVAILABLE.
 */
export async function replicationFactorForNewShards(
  { config, given }: LoadedConfig,
  meta: MetaClient,
  countVoters?: () => Promise<number>,
): Promise<number> {
  const { replication_factor: configured } = config.journal;
  if (given.has('journal.replication_factor')) return configured;
  const { replicationFactor } = await readReplicationPolicy(meta);
  if (replicationFactor !== undefined) return replicationFactor;
  const isNew = (await meta.range({ prefix: JOURNAL_KEYS.shards }, { limit: 1 })).count === 0;
  if (isNew && configured === 1 && countVoters) return factorOfNewCluster(await countVoters());
  return Math.max(configured, await highestReplicationFactor(meta));
}

/** The fields of the journal's shard record (records.ts) that are needed here. */
interface StoredShard {
  readonly uid: number;
  readonly epoch: number;
  readonly replication?: number;
}

interface StoredNode {
  readonly mode?: 'serves' | 'drains';
  /** The stored form of `isFactorCapped`. */
  readonly leftAlone?: 'goes on';
}

interface StoredLiveness {
  readonly full?: boolean;
  readonly disks?: readonly { readonly full?: boolean }[];
}

/**
 * Returns a cached replica counter. The counter never rejects, and returns undefined if the journal has a single node.
 */
export function cachedReplicaCounter(meta: MetaClient, clock: Clock): () => Promise<ReplicaStatus | undefined> {
  let counted: Promise<ReplicaStatus | undefined> | undefined;
  let countedMs = Number.NEGATIVE_INFINITY;
  return () => {
    if (counted && clock.now() - countedMs < CACHE_MS) return counted;
    countedMs = clock.now();
    const limit = limitedSignal({ afterMs: RESPONSE_MS_MAX, clock });
    counted = countReplicas(meta, limit.signal)
      .catch(() => {
        countedMs = Number.NEGATIVE_INFINITY;
        return 'unknown' as const;
      })
      .finally(() => limit.end());
    return counted;
  };
}

type ShardOrder = (a: ShardReplicas, b: ShardReplicas) => number;
type ShardReplicas = Pick<ReplicaCount, 'least' | 'planned'>;

const fewestFirst: ShardOrder = (a, b) => a.least - b.least || a.planned - b.planned;
/**
 * Sorts shards by how many replicas they lack. Sorting by replica count would not work, because replication factors may
 * differ between shards.
 */
export const mostMissingFirst: ShardOrder = (a, b) => a.least - a.planned - (b.least - b.planned);

/**
 * Counts the replicas of the shard that sorts first by `order`. Returns undefined for a single-node journal, which has
 * no liveness key.
 */
export async function countReplicas(
  meta: MetaClient,
  signal: AbortSignal,
  order: ShardOrder = fewestFirst,
): Promise<ReplicaCount | undefined> {
  setMaxListeners(0, signal); // one for each shard
  const { kvs: live } = await meta.range({ prefix: JOURNAL_KEYS.live }, { signal });
  if (live.length === 0) return undefined;
  const { kvs: known } = await meta.range({ prefix: JOURNAL_KEYS.nodes }, { signal });
  const nodes = replicaNodes(live, known);
  const brokers = countNodesWithContinuePolicy(
    known.map(({ key, value }) => ({ ...read<StoredNode>(value), node: nodeIdInKey(key) })),
  );
  const shards = await meta.range({ prefix: `${JOURNAL_KEYS.shards}mqtt/` }, { signal, limit: SHARDS_MAX });
  const stored = shards.kvs.map(({ value }) => read<StoredShard>(value));
  const counts = await Promise.all(
    stored.map(async ({ uid, epoch, replication = 1 }) => {
      const after = JOURNAL_KEYS.segment(uid, Math.max(0, epoch - RECENT_EPOCHS));
      const { kvs } = await meta.range({ prefix: JOURNAL_KEYS.segmentsOf(uid) }, { signal, after });
      const replicas = kvs.map((segment) => liveReplicas(segment.value, nodes)).at(-1);
      return { least: replicas ?? nodes.length, planned: targetReplicaCount(replication, brokers) };
    }),
  );
  const [first] = counts.sort(order);
  const found = first ?? { least: nodes.length, planned: nodes.length };
  const policy = await meta.get(JOURNAL_KEYS.policy, { signal });
  const clusterFactor = policy && read<ReplicationPolicy>(policy.value).replicationFactor;
  return {
    ...found,
    nodes,
    ...(clusterFactor ? { clusterFactor } : {}),
    ...(brokers === undefined ? {} : { brokers }),
  };
}

const nodeIdInKey = (key: string): number => Number(key.split('/').at(-1));

/** Returns the live nodes that accept replicas, or all live nodes if none does. */
function replicaNodes(live: readonly KeyValue[], known: readonly KeyValue[]): readonly number[] {
  const drained = known
    .filter(({ value }) => read<StoredNode>(value).mode === 'drains')
    .map(({ key }) => nodeIdInKey(key));
  const isFull = ({ value }: KeyValue) => {
    const own = read<StoredLiveness>(value);
    return (own.disks ?? [own]).every(({ full }) => full === true);
  };
  const eligible = live.filter((node) => !drained.includes(nodeIdInKey(node.key)) && !isFull(node));
  return (eligible.length > 0 ? eligible : live).map(({ key }) => nodeIdInKey(key)).sort((a, b) => a - b);
}

/** Parses a record that the journal wrote, without validation. */
const read = <Stored>(value: Buffer): Stored => JSON.parse(value.toString());

function liveReplicas(segment: Buffer, nodes: readonly number[]): number {
  // see records.ts in the journal
  const { replicas } = JSON.parse(segment.toString()) as { readonly replicas: readonly { readonly node: number }[] };
  return new Set(replicas.map(({ node }) => node).filter((node) => nodes.includes(node))).size;
}
