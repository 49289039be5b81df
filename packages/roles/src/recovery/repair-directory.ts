// Finds what is damaged in the data directory of a stopped node, says what would be lost, and repairs the rest.
//
// A copy of the metadata is mended first, whatever comes of it: it says which shards there are, and which disks. Then
// the journal is read. A repair does the same to the directory itself.

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type DiskDamage, type LostRecords, lookAtJournal, repairJournal } from '@robustmq/journal-engine/client';
import { copyMetadata, type RepairedMetadata, repairMetadata } from '@robustmq/meta-raft';
import type { MetaClient } from '@robustmq/meta-raft/client';
import {
  type Config,
  checkDataDirectory,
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
import { metaClientFor } from '../rpc-clients/meta-client.js';
import { randomSeed } from '../rpc-clients/random-seed.js';
import { openAlone } from './standalone-metadata.js';

export interface DamagedFile {
  readonly path: string;
  readonly why: string;
}

interface DamagedIdentity extends DamagedFile {
  readonly error: RuntimeError;
}

export interface DirectoryDamage {
  /** Damaged files, each with what is wrong with it. */
  readonly files: readonly DamagedFile[];
  readonly lostMessages: readonly LostRecords[];
  /** Changes of the metadata that are lost, and the keys of those that can be read. */
  readonly lostChanges: number;
  readonly lostKeys: readonly string[];
  /** Whether more changes may be lost, of the last second before the node stopped. */
  readonly mayLackChanges: boolean;
  /** Directories of the journal that begin anew, and get what they had from other nodes. */
  readonly refilled: readonly string[];
  /** Why the node is to be replaced instead; undefined when a repair helps. */
  readonly refusal: string | undefined;
  /** False: a start takes the directory as it is. */
  readonly needsRepair: boolean;
}

const NOTHING: RepairedMetadata = {
  files: [],
  lostKeys: [],
  lostChanges: 0,
  mayLackChanges: false,
  refusal: undefined,
};

/**
 * Looks at a directory, or repairs it: `look` changes nothing there. To be called while no process has the directory.
 * RuntimeError DATA_PATH_IN_USE, DATA_PATH_MISMATCH; MetaError and JournalError for files that cannot be read.
 */
export async function repairDirectory(config: Config, disk: Disk, what: 'look' | 'repair'): Promise<DirectoryDamage> {
  const { data_path: path } = config;
  const lock = await disk.lock(path).catch((error: unknown) => {
    throw new RuntimeError(
      'DATA_PATH_IN_USE',
      `the data directory is taken: ${errorMessage(error)}. Stop that server first`,
      {
        cause: error,
      },
    );
  });
  const stamp = new Date(systemClock.wallTime()).toISOString().replaceAll(':', '-');
  const copy = join(path, `repair-look-${process.pid}`);
  try {
    return await new DirectoryRepair(config, disk, { stamp, copy, what }).run();
  } finally {
    await rm(copy, { recursive: true, force: true });
    await lock.release();
  }
}

interface RepairPlace {
  readonly stamp: string;
  readonly copy: string;
  readonly what: 'look' | 'repair';
}

class DirectoryRepair {
  readonly #config: Config;
  readonly #disk: Disk;
  readonly #place: RepairPlace;

  constructor(config: Config, disk: Disk, place: RepairPlace) {
    this.#config = config;
    this.#disk = disk;
    this.#place = place;
  }

  async run(): Promise<DirectoryDamage> {
    const identity = await this.#identity();
    if (!hasMetadata(this.#config)) {
      await using remote = await this.#remoteMetadata();
      return await this.#goOn(identity, NOTHING, remote.client);
    }
    const mended = await this.#mend(this.#place.copy);
    const isNamed = !mended.files.some((file) => file.path.endsWith('/meta.json'));
    // Two files that name different nodes are no damage: the settings name another node.
    if (identity?.error && !isNamed) throw identity.error;
    if (mended.refusal !== undefined) return damageOf(this.#filesOf(identity, mended), mended, []);
    await using alone = await openAlone(this.#config, { directory: this.#place.copy, disk: this.#disk });
    return await this.#goOn(identity, mended, alone.meta.client);
  }

  /** The metadata can be read now: it says what the journal should have. */
  async #goOn(
    identity: DamagedIdentity | undefined,
    mended: RepairedMetadata,
    meta: MetaClient,
  ): Promise<DirectoryDamage> {
    const damage = damageOf(this.#filesOf(identity, mended), mended, await this.#journal(meta));
    if (this.#place.what === 'repair') {
      if (mended.files.length > 0) await this.#mend(join(this.#config.data_path, 'meta'));
      if (identity) await this.#renewIdentity(meta);
    }
    return damage;
  }

  #filesOf(identity: DamagedIdentity | undefined, { files }: RepairedMetadata): readonly DamagedFile[] {
    const { copy } = this.#place;
    const here = files.map(({ path, why }) => ({
      path: path.replace(copy, join(this.#config.data_path, 'meta')),
      why,
    }));
    return identity ? [identity, ...here] : here;
  }

  /** The damage of identity.json; undefined when it is whole, and agrees with the settings. */
  async #identity(): Promise<DamagedIdentity | undefined> {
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
      return { path: join(path, 'identity.json'), why: 'it does not say any more whose directory this is', error };
    }
  }

  async #remoteMetadata(): Promise<AsyncDisposable & { readonly client: MetaClient }> {
    const deps = { clock: systemClock, prng: createPrng(randomSeed()), logger: nullLogger };
    const client = await metaClientFor(this.#config, deps);
    return { client, [Symbol.asyncDispose]: () => client.close() };
  }

  async #mend(directory: string): Promise<RepairedMetadata> {
    const { node_id: nodeId, cluster_name: clusterName, data_path: path } = this.#config;
    const from = join(path, 'meta');
    if (directory !== from) await copyMetadata({ from, to: directory }, { disk: this.#disk });
    const options = { nodeId, clusterName, dataDirectory: directory, stamp: this.#place.stamp };
    return await repairMetadata(options, { disk: this.#disk, clock: systemClock, prng: createPrng(randomSeed()) });
  }

  async #journal(meta: MetaClient): Promise<readonly DiskDamage[]> {
    const { node_id: nodeId, cluster_name: clusterName, data_path: path, journal } = this.#config;
    const directories = journal.data_dirs.length > 0 ? journal.data_dirs : [join(path, 'journal')];
    const options = { nodeId, clusterName, directories };
    const deps = { disk: this.#disk, meta };
    if (this.#place.what === 'look') return await lookAtJournal(options, deps);
    return await repairJournal({ ...options, stamp: this.#place.stamp }, deps);
  }

  /** Writes identity.json anew with its former id, by which others know the directory. */
  async #renewIdentity(meta: MetaClient): Promise<void> {
    const { data_path: path, cluster_name: clusterName, node_id: nodeId, meta: settings } = this.#config;
    const registered = (await listNodes(meta)).find((node) => node.nodeId === nodeId);
    await copyFiles(this.#disk, {
      from: path,
      to: join(path, `before-repair-${this.#place.stamp}`),
      only: ['identity.json'],
    });
    const options = { path, clusterName, nodeId, metadata: settings.backend };
    await renewIdentity(options, { disk: this.#disk }, registered?.dataDirectoryId);
  }
}

/** Whether the metadata lies in the directory. */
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
    ...{ lostChanges, lostKeys, mayLackChanges, refusal },
    refilled: disks.filter(isRefilled).map(({ directory }) => directory),
    needsRepair: files.length > 0 || disks.some(({ isRefused }) => isRefused),
  };
}
