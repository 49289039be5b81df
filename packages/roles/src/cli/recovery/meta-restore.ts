// `meta restore`: creates a new cluster from a metadata snapshot after all disks are lost.

import { type MetaError, restoreSnapshot } from '@robustmq/meta-raft';
import { type Config, EXIT_CODES, type ExitCode, openDataDirectory, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { CodedError } from '@robustmq/stdx/coded-error';
import { createPrng } from '@robustmq/stdx/prng';
import { nodeDisk } from '@robustmq/wal';
import { preserveOwnership } from '../../data-directory/file-ownership.js';
import { randomSeed } from '../../rpc-clients/random-seed.js';
import type { RestoreFlags } from './recovery-flags.js';

/** Restores the metadata into an empty data directory. See docs/recovery.md. */
export async function restoreMeta(
  config: Config,
  { from }: RestoreFlags,
  print: (line: string) => unknown,
): Promise<ExitCode> {
  const { node_id: nodeId, cluster_name: clusterName } = config;
  const disk = nodeDisk();
  using _ownership = preserveOwnership(config);
  await using directory = await openDataDirectory(
    { path: config.data_path, clusterName, nodeId, metadata: config.meta.backend },
    { disk, clock: systemClock },
  );
  try {
    const { keys, revision } = await restoreSnapshot(
      { file: from, directory: directory.within('meta'), clusterName, nodeId },
      { disk, prng: createPrng(randomSeed()) },
    );
    print(`done: ${keys} keys, as of revision ${revision}. Node ${nodeId} is now a single-node cluster`);
    print('start it, then add nodes: each with meta.join = true, an empty directory, and a unique id');
    return EXIT_CODES.ok;
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    const { code, message } = error as MetaError; // the only coded errors of a restore
    throw new RuntimeError(code === 'DIRECTORY_MISMATCH' ? 'DATA_PATH_MISMATCH' : 'DATA_PATH_CORRUPT', message, {
      cause: error,
    });
  }
}
