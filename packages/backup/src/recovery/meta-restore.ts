// `meta restore`: creates a new cluster from a metadata snapshot after all disks are lost.

import { restoreSnapshot } from '@robustmq/meta-raft';
import { type Config, EXIT_CODES, type ExitCode } from '@robustmq/node-runtime';
import {
  type EmptyDirectories,
  fillDataDirectory,
  metaDirectoryError,
  openStandalone,
  randomSeed,
} from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { assertNotArchive } from '../backups/backup-location.js';
import type { OfflineTerminal } from '../backups/offline-terminal.js';
import { restoreRetentionState } from '../backups/restore-retention-state.js';
import { assertMayRestore, separateCluster } from '../backups/separate-cluster.js';

export interface RestoreFlags {
  readonly from: string;
  readonly takeOver?: boolean | undefined;
}

/** Restores the metadata into an empty data directory. See docs/recovery.md. */
export async function restoreMeta(
  config: Config,
  { from: file, takeOver = false }: RestoreFlags,
  { print, result, auditOffline }: OfflineTerminal,
): Promise<ExitCode> {
  const { node_id: nodeId, cluster_name: clusterName } = config;
  const nowMs = systemClock.wallTime();
  assertNotArchive(file);
  await assertMayRestore(config, nowMs);
  const fill = async ({ disk, metaDirectory: directory }: EmptyDirectories) => {
    const options = { file, directory, clusterName, nodeId, groups: config.meta.groups };
    const state = await restoreSnapshot(options, { disk, prng: createPrng(randomSeed()) });
    await using standalone = await openStandalone(config, { directory, disk });
    await separateCluster(config, standalone.meta.client, { takeOver, isMetadataOnly: true, nowMs });
    await restoreRetentionState(standalone.meta.client);
    return state;
  };
  const { keys, revision } = await fillDataDirectory(config, fill, { isMetadataOnly: true }).catch((error: unknown) => {
    throw metaDirectoryError(error);
  });
  // The settings of this node may not show which storage the brokers use.
  if (!takeOver)
    print(
      "this cluster does not use the original's messages in Redis, PostgreSQL, S3 or tiered storage, nor its bridges. If the original is lost, restore with --take-over instead",
    );
  await auditOffline(config, `restored the metadata from ${file}`);
  result({ nodeId, keys, revision, takeOver }, [
    `done: ${keys} keys, as of revision ${revision}. Node ${nodeId} is now a single-node cluster`,
    'start it, then add nodes: each with an empty directory, and --join, or a unique node_id and meta.join = true',
  ]);
  return EXIT_CODES.ok;
}
