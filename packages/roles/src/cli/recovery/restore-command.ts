// `restore`: creates a new cluster from a metadata snapshot and the surviving journal directories.

import { cp, lstat, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type JournalRestored, type OldDirectories, restoreJournal } from '@robustmq/journal-engine/client';
import { type RestoredState, restoreSnapshot } from '@robustmq/meta-raft';
import type { MetaClient } from '@robustmq/meta-raft/client';
import {
  type Config,
  EXIT_CODES,
  type ExitCode,
  type LoadedConfig,
  openDataDirectory,
  RuntimeError,
} from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { type Disk, directoryHolder, nodeDisk } from '@robustmq/wal';
import { forgetAllHolders } from '../../claim/claim-record.js';
import { replicationFactorForNewShards } from '../../node/replica-count.js';
import { metaDirectoryError } from '../../recovery/meta-directory-error.js';
import { removeRequest, writeRequest } from '../../recovery/recovery-request.js';
import { openStandalone } from '../../recovery/standalone-metadata.js';
import { randomSeed } from '../../rpc-clients/random-seed.js';
import type { RestoreClusterFlags } from './recovery-flags.js';

/** Restores into an empty data directory, under any node id. See docs/recovery.md. */
export async function restoreCluster(
  loaded: LoadedConfig,
  { from, journal = [] }: RestoreClusterFlags,
  print: (line: string) => unknown,
): Promise<ExitCode> {
  const { config } = loaded;
  const { node_id: nodeId, cluster_name: clusterName, data_path: path } = config;
  const disk = nodeDisk();
  for (const directory of journal) await assertLeftOver(disk, directory);
  await using data = await openDataDirectory({ path, clusterName, nodeId, metadata: config.meta.backend }, { disk });
  const target = config.journal.data_dirs[0] ?? data.within('journal');
  await assertEmpty(disk, target);
  const meta = data.within('meta');
  try {
    await assertEmpty(disk, meta);
    await writeRequest(disk, path, 'restoring'); // blocks startup until the restore is complete
    const options = { file: from, directory: meta, clusterName, nodeId };
    const state = await restoreSnapshot(options, { disk, prng: createPrng(randomSeed()) });
    await using alone = await openStandalone(config, { directory: meta, disk });
    await forgetAllHolders(alone.meta.client);
    const copies = journal.map((directory, at) => ({ directory, wal: join(path, `restore-${at}`) }));
    const replicationFactor = await replicationFactorForNewShards(loaded, alone.meta.client);
    const restoring = { meta: alone.meta.client, target, replicationFactor, copies, disk };
    const restored = await restoreMessages(config, restoring);
    await removeRequest(disk, path);
    for (const line of describe(config, { state, restored, replicationFactor, from: journal })) print(line);
    return EXIT_CODES.ok;
  } catch (error) {
    throw metaDirectoryError(error);
  }
}

interface RestoreContext {
  readonly meta: MetaClient;
  readonly target: string;
  readonly replicationFactor: number;
  readonly copies: readonly { readonly directory: string; readonly wal: string }[];
  readonly disk: Disk;
}

async function restoreMessages(config: Config, restoring: RestoreContext): Promise<JournalRestored> {
  const { meta, target, replicationFactor, copies, disk } = restoring;
  const { node_id: nodeId, cluster_name: clusterName } = config;
  try {
    const from: OldDirectories[] = [];
    for (const { directory, wal } of copies) {
      // A killed process leaves its lock behind as a socket, which cannot be copied.
      await cp(join(directory, 'wal'), wal, {
        recursive: true,
        filter: async (file) => !(await lstat(file)).isSocket(),
      });
      from.push({ segments: join(directory, 'segments'), wal });
    }
    const options = { directory: target, clusterName, nodeId, replicationFactor, from };
    return await restoreJournal(meta, options, { disk, clock: systemClock });
  } finally {
    for (const { wal } of copies) await rm(wal, { recursive: true, force: true });
  }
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

async function assertEmpty(disk: Disk, directory: string): Promise<void> {
  const names = (await disk.list(directory)).filter((name) => !name.startsWith('LOCK'));
  if (names.length === 0) return;
  const found = names.slice(0, 3).join(', ');
  throw new RuntimeError(
    'DATA_PATH_MISMATCH',
    `${directory} is not empty (${found}). Restore into an empty data_path; nothing was changed`,
  );
}

interface RestoreResult {
  readonly state: RestoredState;
  readonly restored: JournalRestored;
  readonly replicationFactor: number;
  readonly from: readonly string[];
}

function describe(
  { node_id: node }: Config,
  { state, restored, replicationFactor: copies, from }: RestoreResult,
): string[] {
  const { keys, revision } = state;
  const { shards, records, lost, unknownShards } = restored;
  const gaps = lost.map(
    ({ shard, from: start, to }) => `LOST: shard ${shard}, offsets ${start} to ${to - 1}: not found in any directory`,
  );
  const messages =
    from.length === 0
      ? ['MESSAGES ARE NOT RESTORED: no --journal was given. Sessions, subscriptions, users and rules are restored']
      : [`messages: ${records} records of ${shards} shards, from ${from.join(', ')}`, ...gaps];
  const younger = `${unknownShards} shards were created after the snapshot: their names are unknown, so they are skipped`;
  return [
    `metadata: ${keys} keys, as of revision ${revision}`,
    ...messages,
    ...(unknownShards > 0 ? [younger] : []),
    `done: node ${node} is now a single-node cluster. Start it`,
    copies === 1
      ? 'each message has one replica (journal.replication_factor): for more, empty the directory, set it to 3 and restore again'
      : `then add nodes: each with an empty data_path, a unique node_id, and meta.join = true; messages get up to ${copies} replicas as nodes join`,
  ];
}
