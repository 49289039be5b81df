// Turns an empty data directory into a single-node cluster, from a metadata snapshot and a source of messages.

import { type JournalRestoreOptions, type JournalRestoreResult, restoreJournal } from '@robustmq/journal-engine/client';
import { type MetaService, type RestoredState, type RestoreOptions, restoreSnapshot } from '@robustmq/meta-raft';
import type { LoadedConfig } from '@robustmq/node-runtime';
import {
  type EmptyDirectories,
  metaDirectoryError,
  openStandalone,
  randomSeed,
  replicationFactorForNewShards,
} from '@robustmq/roles';
import type { Clock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { describeSeparation, separateCluster } from './separate-cluster.js';

export interface RestoreSource {
  readonly snapshot: Pick<RestoreOptions, 'file' | 'groups'>;
  readonly messages: Pick<JournalRestoreOptions, 'from' | 'backup'>;
  readonly takeOver: boolean;
  readonly clock: Clock;
  /** Runs after the messages are restored, while the metadata is still open. */
  readonly finish?: (meta: MetaService) => Promise<void>;
}

export interface RestoredNode {
  readonly state: RestoredState;
  readonly journal: JournalRestoreResult;
  readonly replicationFactor: number;
  /** What the cluster does and does not share with the original. */
  readonly separation: readonly string[];
}

export async function restoreNode(
  loaded: LoadedConfig,
  { disk, metaDirectory: directory, journalDirectory }: EmptyDirectories,
  { snapshot, messages, takeOver, clock, finish }: RestoreSource,
): Promise<RestoredNode> {
  const { config } = loaded;
  const identity = { nodeId: config.node_id, clusterName: config.cluster_name };
  try {
    const prng = createPrng(randomSeed());
    const state = await restoreSnapshot({ ...snapshot, ...identity, directory }, { disk, prng });
    await using standalone = await openStandalone(config, { directory, disk });
    const { client } = standalone.meta;
    const record = await separateCluster(config, client, {
      takeOver,
      hasTieredSegments: false,
      nowMs: clock.wallTime(),
    });
    const replicationFactor = await replicationFactorForNewShards(loaded, client);
    const options = { ...messages, ...identity, directory: journalDirectory, replicationFactor };
    const journal = await restoreJournal(client, options, { disk, clock });
    await finish?.(standalone.meta);
    return { state, journal, replicationFactor, separation: describeSeparation(config, record, takeOver) };
  } catch (error) {
    throw metaDirectoryError(error);
  }
}

/** The last lines of the output of `restore`. */
export function nextSteps(
  { config }: LoadedConfig,
  { replicationFactor: replicas, separation }: RestoredNode,
): string[] {
  return [
    ...separation,
    `done: node ${config.node_id} is now a single-node cluster. Start it`,
    replicas === 1
      ? 'each message has one replica (journal.replication_factor): for more, add nodes and run `journal set-replication-factor 3`'
      : `then add nodes: each with an empty data_path, a unique node_id, and meta.join = true; messages get up to ${replicas} replicas as nodes join`,
  ];
}
