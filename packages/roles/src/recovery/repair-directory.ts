// Finds damage in the data directory of a stopped node, reports the data loss, and repairs the rest.
//
// Even a dry run first repairs a temporary copy of the metadata, because the journal scan needs its list of shards and
// disks. Then the journal is scanned. A real repair also applies the changes to the directory itself.

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type DiskDamage, inspectJournal, type LostRecords, repairJournal } from '@robustmq/journal-engine/client';
import { copyMetadata, type RepairedMetadata, repairMetadata } from '@robustmq/meta-raft';
import type { MetaClient } from '@robustmq/meta-raft/client';
import {
  type Config,
  checkDataDirectory,
  joinRecordDamage,
  listNodes,
  NotDamaged,
  RuntimeError,
  renewIdentity,
} from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { copyFiles, type Disk } from '@robustmq/wal';
import { preserveOwnership } from '../data-directory/file-ownership.js';
import { damagedJoinRecord } from '../join/damaged-record.js';
import { metaClientFor } from '../rpc-clients/create-meta-client.js';
import { randomSeed } from '../rpc-clients/random-seed.js';
import { openStandalone } from './standalone-metadata.js';

export interface DamagedFile {
  readonly path: string;
  readonly why: string;
}

interface DamagedIdentity extends DamagedFile {
  readonly error: RuntimeError;
}

export interface DirectoryDamage {
  /** The damaged files, each with a reason. */
  readonly files: readonly DamagedFile[];
  readonly lostMessages: readonly LostRecords[];
  /** The number of lost metadata changes, and their keys where readable. */
  readonly lostChanges: number;
  readonly lostKeys: readonly string[];
  /** Whether further changes from the last minute before the node stopped may be lost. */
  readonly mayLackChanges: boolean;
  /** Journal directories that are reset and then refilled from replicas on other nodes. */
  readonly refilled: readonly string[];
  /** The reason why the node must be replaced; undefined if it can be repaired. */
  readonly refusal: string | undefined;
  /** False if the node can start without a repair. */
  readonly needsRepair: boolean;
}

const NO_DAMAGE: RepairedMetadata = {
  files: [],
  lostKeys: [],
  lostChanges: 0,
  mayLackChanges: false,
  refusal: undefined,
};

/**
 * Inspects (a dry run) or repairs a data directory that no process is using. Errors: RuntimeError DATA_PATH_IN_USE or
 * DATA_PATH_MISMATCH; MetaError or JournalError for unreadable files.
 */
export async function repairDirectory(
  config: Config,
  disk: Disk,
  what: 'inspect' | 'repair',
): Promise<DirectoryDamage> {
  const { data_path: path } = config;
  using ownership = preserveOwnership(config);
  const lock = await disk
    .lock(path)
    .catch((error: unknown) => {
      throw new RuntimeError(
        'DATA_PATH_IN_USE',
        `the data directory is in use: ${errorMessage(error)}. Stop that server first`,
        { cause: error },
      );
    })
    .catch(ownership.cancelIfRefused);
  const stamp = new Date(systemClock.wallTime()).toISOString().replaceAll(':', '-');
  const copy = join(path, `repair-look-${process.pid}`);
  try {
    return await new DirectoryRepair(config, disk, { stamp, copy, what }).run();
  } finally {
    await rm(copy, { recursive: true, force: true });
    await lock.release();
  }
}

interface RepairRun {
  /** The time of the repair, as it appears in the names of backup copies. */
  readonly stamp: string;
  /** The directory for the temporary copy of the metadata. */
  readonly copy: string;
  readonly what: 'inspect' | 'repair';
}

class DirectoryRepair {
  readonly #config: Config;
  readonly #disk: Disk;
  readonly #run: RepairRun;

  constructor(config: Config, disk: Disk, run: RepairRun) {
    this.#config = config;
    this.#disk = disk;
    this.#run = run;
  }

  async run(): Promise<DirectoryDamage> {
    const identity = await this.#findIdentityDamage();
    if (!hasMetadata(this.#config)) {
      await using remote = await this.#connectRemoteMetadata();
      return await this.#checkJournalAndApply(identity, NO_DAMAGE, remote.client);
    }
    const repaired = await this.#repairMetadata(this.#run.copy);
    const isMetaJsonIntact = !repaired.files.some((file) => file.path.endsWith('/meta.json'));
    // If both identity.json and meta.json disagree with the settings, the settings are wrong and nothing is damaged.
    if (identity?.error && !isMetaJsonIntact) throw identity.error;
    if (repaired.refusal !== undefined) return damageOf(this.#filesOf(identity, repaired), repaired, []);
    await using standalone = await openStandalone(this.#config, { directory: this.#run.copy, disk: this.#disk });
    return await this.#checkJournalAndApply(identity, repaired, standalone.meta.client);
  }

  /** Checks the journal against the metadata, which is now readable, and applies the repair if requested. */
  async #checkJournalAndApply(
    identity: DamagedIdentity | undefined,
    repaired: RepairedMetadata,
    meta: MetaClient,
  ): Promise<DirectoryDamage> {
    const damage = damageOf(this.#filesOf(identity, repaired), repaired, await this.#scanJournal(meta));
    if (this.#run.what === 'repair') {
      if (repaired.files.length > 0) await this.#repairMetadata(join(this.#config.data_path, 'meta'));
      if (identity) await this.#renewIdentity(meta);
    }
    return damage;
  }

  /** Lists the damaged files, with their paths in the data directory instead of those in the temporary copy. */
  #filesOf(identity: DamagedIdentity | undefined, { files }: RepairedMetadata): readonly DamagedFile[] {
    const { copy } = this.#run;
    const here = files.map(({ path, why }) => ({
      path: path.replace(copy, join(this.#config.data_path, 'meta')),
      why,
    }));
    return identity ? [identity, ...here] : here;
  }

  /** Returns the damage of identity.json, or undefined if the file is intact and matches the settings. */
  async #findIdentityDamage(): Promise<DamagedIdentity | undefined> {
    const { data_path: path, cluster_name: clusterName, node_id: nodeId, meta } = this.#config;
    try {
      await checkDataDirectory({ path, clusterName, nodeId, metadata: meta.backend }, this.#disk);
      return undefined;
    } catch (error) {
      if (
        !(error instanceof RuntimeError) ||
        error instanceof NotDamaged ||
        !/^DATA_PATH_(CORRUPT|MISMATCH)$/.test(error.code)
      )
        throw error;
      const damage = joinRecordDamage(path);
      // With a damaged join.json, the settings have the default node id, which must not be written to identity.json.
      if (damage !== undefined) throw damagedJoinRecord(damage);
      return { path: join(path, 'identity.json'), why: 'the node identity in it is unreadable', error };
    }
  }

  async #connectRemoteMetadata(): Promise<AsyncDisposable & { readonly client: MetaClient }> {
    const deps = { clock: systemClock, prng: createPrng(randomSeed()), logger: nullLogger };
    const client = await metaClientFor(this.#config, deps);
    return { client, [Symbol.asyncDispose]: () => client.close() };
  }

  async #repairMetadata(directory: string): Promise<RepairedMetadata> {
    const { node_id: nodeId, cluster_name: clusterName, data_path: path } = this.#config;
    const from = join(path, 'meta');
    if (directory !== from) await copyMetadata({ from, to: directory }, { disk: this.#disk });
    const options = { nodeId, clusterName, directory, backupSuffix: this.#run.stamp };
    return await repairMetadata(options, { disk: this.#disk, clock: systemClock, prng: createPrng(randomSeed()) });
  }

  async #scanJournal(meta: MetaClient): Promise<readonly DiskDamage[]> {
    const { node_id: nodeId, cluster_name: clusterName, data_path: path, journal } = this.#config;
    const directories = journal.data_dirs.length > 0 ? journal.data_dirs : [join(path, 'journal')];
    const options = { nodeId, clusterName, directories };
    const deps = { disk: this.#disk, meta };
    if (this.#run.what === 'inspect') return await inspectJournal(options, deps);
    return await repairJournal({ ...options, stamp: this.#run.stamp }, deps);
  }

  /** Rewrites identity.json with its previous id, by which peers identify the directory. */
  async #renewIdentity(meta: MetaClient): Promise<void> {
    const { data_path: path, cluster_name: clusterName, node_id: nodeId, meta: settings } = this.#config;
    const registered = (await listNodes(meta)).find((node) => node.nodeId === nodeId);
    await copyFiles(this.#disk, {
      from: path,
      to: join(path, `before-repair-${this.#run.stamp}`),
      only: ['identity.json'],
    });
    const options = { path, clusterName, nodeId, metadata: settings.backend };
    await renewIdentity(options, { disk: this.#disk }, registered?.dataDirectoryId);
  }
}

/** Whether the data directory contains the metadata. */
function hasMetadata({ roles, meta }: Config): boolean {
  return roles.includes('meta') && meta.backend !== 'etcd';
}

function damageOf(
  files: readonly DamagedFile[],
  { lostChanges, lostKeys, mayLackChanges, refusal }: RepairedMetadata,
  disks: readonly DiskDamage[],
): DirectoryDamage {
  const isRefilled = ({ isRefused, isShared }: DiskDamage) => isRefused && isShared;
  return {
    files: [...files.map(({ path, why }) => ({ path, why })), ...disks.flatMap((one) => one.files)],
    lostMessages: disks.flatMap((one) => (isRefilled(one) ? one.onlyHere : one.lost)),
    lostChanges,
    lostKeys,
    mayLackChanges,
    refusal,
    refilled: disks.filter(isRefilled).map(({ directory }) => directory),
    needsRepair: files.length > 0 || disks.some(({ isRefused }) => isRefused),
  };
}
