// `restore`: creates a new cluster from a backup, or from a metadata snapshot and the surviving journal directories.

import { cp, lstat, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { EXIT_CODES, type ExitCode, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { fillDataDirectory } from '@robustmq/roles';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { plural } from '@robustmq/stdx/internal/wording';
import { type Disk, directoryHolder, nodeDisk } from '@robustmq/wal';
import { isBackupSource } from '../backups/backup-location.js';
import type { OfflineTerminal } from '../backups/offline-terminal.js';
import { restoreCommand } from '../backups/read-commands.js';
import { nextSteps, type RestoredNode, restoreNode } from '../backups/restore-node.js';
import { assertMayRestore } from '../backups/separate-cluster.js';

/** Far below the offsets that a later restore derives from the clock. */
const OFFSET_GAP_MAX = 1e12;

export interface RestoreClusterFlags {
  readonly from: string;
  readonly takeOver?: boolean | undefined;
  readonly offsetGap?: number | undefined;
  readonly journal?: readonly string[] | undefined;
}

export async function restoreCluster(
  loaded: LoadedConfig,
  { from, journal = [], takeOver = false, offsetGap }: RestoreClusterFlags,
  terminal: OfflineTerminal,
): Promise<ExitCode> {
  if (offsetGap !== undefined && !(Number.isInteger(offsetGap) && offsetGap >= 1 && offsetGap <= OFFSET_GAP_MAX))
    throw new RuntimeError(
      'USAGE',
      `--offset-gap must be a whole number from 1 to ${OFFSET_GAP_MAX}, and exceed the messages that any stream has received since the backup`,
    );
  if (isBackupSource(from)) {
    if (journal.length === 0) return await restoreCommand(loaded, { from, takeOver, offsetGap }, terminal);
    throw new RuntimeError(
      'USAGE',
      `${from} is not a snapshot file, which --journal requires. A backup needs no --journal`,
    );
  }
  await assertMayRestore(loaded.config, clock.wallTime());
  for (const directory of journal) await assertLeftOver(nodeDisk(), directory);
  const restored = await fillDataDirectory(loaded.config, async (directories) => {
    const walCopyOf = (at: number) => join(loaded.config.data_path, `restore-${at}`);
    try {
      // A killed process leaves its lock behind as a socket, which cannot be copied.
      for (const [at, directory] of journal.entries())
        await cp(join(directory, 'wal'), walCopyOf(at), {
          recursive: true,
          filter: async (file) => !(await lstat(file)).isSocket(),
        });
      const old = journal.map((directory, at) => ({ segments: join(directory, 'segments'), wal: walCopyOf(at) }));
      const snapshot = { file: from, groups: loaded.config.meta.groups };
      const source = { snapshot, messages: { from: old }, takeOver, offsetGap, clock };
      return await restoreNode(loaded, directories, source);
    } finally {
      for (const at of journal.keys()) await rm(walCopyOf(at), { recursive: true, force: true });
    }
  });
  await terminal.auditOffline(loaded.config, `restored the cluster from ${[from, ...journal].join(', ')}`);
  const { state, replicationFactor, separation: warnings } = restored;
  const { shards, records, lost, unknownShards: skippedShards } = restored.journal;
  terminal.result(
    {
      nodeId: loaded.config.node_id,
      takeOver,
      metadata: { keys: state.keys, revision: state.revision },
      journal: { shards, records, lost, skippedShards },
      replicationFactor,
      warnings,
    },
    [...describeRestore(restored, journal), ...nextSteps(loaded, restored)],
  );
  return EXIT_CODES.ok;
}

async function assertLeftOver(disk: Disk, directory: string): Promise<void> {
  if (!(await disk.exists(join(directory, 'journal.json'))))
    throw new RuntimeError(
      'USAGE',
      `${directory} is not a journal directory: it has no journal.json. Specify the journal subdirectory of a node's data_path`,
    );
  const holder = await directoryHolder(directory);
  if (holder !== undefined)
    throw new RuntimeError('DATA_PATH_IN_USE', `${directory} is in use by process ${holder}: stop that node first`);
}

export function describeRestore({ state, journal: restored }: RestoredNode, from: readonly string[]): string[] {
  const { keys, revision } = state;
  const { shards, records, lost, unknownShards } = restored;
  const gaps = lost.map(
    ({ shard, from: start, to }) => `LOST: shard ${shard}, offsets ${start} to ${to - 1}: not found in any directory`,
  );
  const messages =
    from.length === 0
      ? ['MESSAGES ARE NOT RESTORED: no --journal was given. Sessions, subscriptions, users and rules are restored']
      : [`messages: ${plural(records, 'record')} of ${plural(shards, 'shard')}, from ${from.join(', ')}`, ...gaps];
  const younger = `skipped: ${plural(unknownShards, 'shard')} created after the snapshot, which is the only source of shard names`;
  return [
    `metadata: ${plural(keys, 'key')}, as of revision ${revision}`,
    ...messages,
    ...(unknownShards > 0 ? [younger] : []),
  ];
}
