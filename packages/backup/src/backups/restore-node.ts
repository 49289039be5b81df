// Turns an empty data directory into a single-node cluster, from a metadata snapshot and a source of messages.

import { type JournalRestoreOptions, type JournalRestoreResult, restoreJournal } from '@robustmq/journal-engine/client';
import { type MetaService, type RestoredState, type RestoreOptions, restoreSnapshot } from '@robustmq/meta-raft';
import type { LoadedConfig } from '@robustmq/node-runtime';
import {
  type EmptyDirectories,
  metaDirectoryError,
  openStandalone,
  RESTORE_KEYS,
  randomSeed,
  replicationFactorForNewShards,
} from '@robustmq/roles';
import type { Clock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { restoreRetentionState } from './restore-retention-state.js';
import { describeSeparation, separateCluster } from './separate-cluster.js';
import { isStream } from './shard-kinds.js';

export interface RestoreSource {
  readonly snapshot: Pick<RestoreOptions, 'file' | 'groups'>;
  readonly messages: Pick<JournalRestoreOptions, 'from' | 'backup'>;
  readonly takeOver: boolean;
  /** The number of offsets that each stream skips. Default: they continue at the Unix time in microseconds. */
  readonly offsetGap?: number | undefined;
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
  { snapshot, messages, takeOver, offsetGap, clock, finish }: RestoreSource,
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
      isMetadataOnly: false,
      nowMs: messages.backup?.pause.toMs ?? clock.wallTime(),
    });
    const replicationFactor = await replicationFactorForNewShards(loaded, client);
    let hasStreams = false;
    let streamOffsets: Record<string, number> | undefined;
    const gapOf = (shard: string, end: number): number | undefined => {
      if (!isStream(shard)) return undefined;
      hasStreams = true;
      if (offsetGap !== undefined) streamOffsets = { ...streamOffsets, [shard]: end + offsetGap };
      return offsetGap;
    };
    const options = { ...messages, ...identity, directory: journalDirectory, replicationFactor, offsetGap: gapOf };
    const { extents, ...journal } = await restoreJournal(client, options, { disk, clock });
    await restoreRetentionState(client, extents);
    await client.put(RESTORE_KEYS.record, Buffer.from(JSON.stringify({ ...record, streamOffsets })));
    await finish?.(standalone.meta);
    const separation = [
      ...describeSeparation(config, record, takeOver),
      ...(hasStreams ? [describeGap(offsetGap)] : []),
    ];
    return { state, journal, replicationFactor, separation };
  } catch (error) {
    throw metaDirectoryError(error);
  }
}

const describeGap = (offsetGap: number | undefined): string =>
  offsetGap === undefined
    ? 'stream offsets continue at the Unix time in microseconds. Kafka batch readers that split the offset range, such as Trino, fail on that gap: for them, empty the data directory and restore again with --offset-gap (docs/backup.md#stream-offsets)'
    : `each stream skips ${offsetGap} offsets (--offset-gap). If one has advanced further since the backup, offsets are reused, and its consumers may skip messages`;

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
      : `then add nodes: each with an empty data_path, and --join, or a unique node_id and meta.join = true; messages get up to ${replicas} replicas as nodes join`,
  ];
}
