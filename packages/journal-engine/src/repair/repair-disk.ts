// Discards the corrupt data in a journal's directories, so that the node can start with the rest.
//
//   back up the corrupt files  →  write the WAL's batches to segment files  →  record their ends in a new WAL
//
// Invariants:
//   - The WAL is replaced last and atomically, so an interrupted repair can be rerun.
//   - A disk with replicated data is emptied, because its record of acknowledgements and fences is no longer reliable.
//     It becomes a new disk that has never voted, and is refilled from the other replicas.

import { join } from 'node:path';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { copyFiles, type Disk, type DiskLock, nodeDisk, replaceLog } from '@robustmq/wal';
import { readHeader } from '../batch/batch-format.js';
import { IDENTITY, type Identity, readIdentity, writeIdentity } from '../disk/directory-lock-and-identity.js';
import { batchesBelow } from '../disk/recover-replicas.js';
import { check } from '../model/errors.js';
import { disksOf } from '../model/meta-records.js';
import { checkOptions } from '../model/option-checks.js';
import { isSameDisk } from '../model/replica-placement.js';
import { JournalMetadataStore, type LoadedRegistry } from '../registry/journal-metadata-store.js';
import { segmentFileName } from '../segment/segment.js';
import { DirectoryFiles } from '../segment/segment-file-handles.js';
import { encodeCheckpointState } from '../wal-frames/checkpoint-state.js';
import { WAL_KIND } from '../wal-frames/frame-kind.js';
import { type DiskDamage, type SurveyedDisk, surveyDisk } from './corruption-scan.js';

export interface JournalRepairOptions extends Identity {
  readonly directories: readonly string[];
}

export interface JournalRepairDeps {
  /** Default: the file system. */
  readonly disk?: Disk;
  /** The metadata store with the shard and segment records. It is only read. */
  readonly meta: MetaClient;
}

const FILES_MAX = 64;

/** Checks the arguments, and returns the dependencies with their defaults. */
function resolveDeps(options: JournalRepairOptions, deps: JournalRepairDeps): Required<JournalRepairDeps> {
  checkOptions(check, 'options', options, ['clusterName']);
  check.integer('nodeId', options.nodeId);
  for (const path of check.array('directories', options.directories))
    check.nonEmptyString('one of the directories', path);
  checkOptions(check, 'deps', deps, ['meta']);
  check.known('the repair', options, ['clusterName', 'nodeId', 'directories', 'stamp']);
  check.known('deps', deps, ['disk', 'meta']);
  return { disk: deps.disk ?? nodeDisk(), meta: deps.meta };
}

/** Reports the corruption in each directory, skipping missing ones. Throws like surveyDisk(). */
export async function inspectJournal(
  options: JournalRepairOptions,
  given: JournalRepairDeps,
): Promise<readonly DiskDamage[]> {
  const deps = resolveDeps(options, given);
  const loaded = await new JournalMetadataStore(deps.meta, options.nodeId).load();
  return (await surveyAll(loaded, options, deps)).map(({ damage }) => damage);
}

/**
 * Repairs the directories that startup would reject. First backs up the affected files to `before-repair-<stamp>` in
 * each directory. Throws WalError DIRECTORY_IN_USE or the errors of surveyDisk().
 */
export async function repairJournal(
  options: JournalRepairOptions & { readonly stamp: string },
  given: JournalRepairDeps,
): Promise<readonly DiskDamage[]> {
  const deps = resolveDeps(options, given);
  check.string('stamp', options.stamp);
  const { disk, meta } = deps;
  const loaded = await new JournalMetadataStore(meta, options.nodeId).load();
  const locks: DiskLock[] = [];
  try {
    for (const directory of options.directories)
      if (await disk.exists(directory)) locks.push(await disk.lock(directory));
    const surveyed = await surveyAll(loaded, options, deps);
    for (const found of surveyed) {
      if (!found.damage.isRefused) continue;
      const backup = join(found.damage.directory, `before-repair-${options.stamp}`);
      if (found.damage.isShared) await setAside(disk, found.damage.directory, backup);
      else await repairDisk(disk, { loaded, found, backup, identity: options });
    }
    return surveyed.map(({ damage }) => damage);
  } finally {
    for (const lock of locks) await lock.release();
  }
}

async function surveyAll(
  loaded: LoadedRegistry,
  { directories, ...identity }: JournalRepairOptions,
  { disk }: Required<JournalRepairDeps>,
): Promise<readonly SurveyedDisk[]> {
  const surveyed: SurveyedDisk[] = [];
  const identities = new Map<string, string>();
  for (const directory of directories) {
    const incarnation = await readIdentity(disk, directory, identity).catch(() => undefined);
    if (incarnation !== undefined) identities.set(directory, incarnation);
  }
  const registered = (loaded.node ? disksOf(loaded.node) : []).map(({ incarnation }) => incarnation);
  for (const directory of directories) {
    const own = identities.get(directory);
    const isUnregistered =
      own === undefined ? !(await disk.exists(join(directory, IDENTITY))) : !registered.includes(own);
    // A new disk is not damaged. Giving it the identity of the disk that it replaces would hide the loss of that disk.
    if (isUnregistered && !(await hasData(disk, directory))) continue;
    const others = [...identities].filter(([other]) => other !== directory).map(([, incarnation]) => incarnation);
    surveyed.push(await surveyDisk(loaded, { ...identity, directory, others }, { disk }));
  }
  return surveyed;
}

async function hasData(disk: Disk, directory: string): Promise<boolean> {
  for (const name of ['wal', 'segments']) if ((await disk.list(join(directory, name))).length > 0) return true;
  return false;
}

interface DiskRepair {
  readonly loaded: LoadedRegistry;
  readonly found: SurveyedDisk;
  readonly backup: string;
  readonly identity: Identity;
}

async function repairDisk(disk: Disk, { loaded, found, backup, identity }: DiskRepair): Promise<void> {
  const { damage, log, replica, isIdentityDamaged, open } = found;
  const { directory } = damage;
  if (isIdentityDamaged) {
    await copyFiles(disk, { from: directory, to: backup, only: [IDENTITY] });
    await writeIdentity(disk, directory, identity, replica.incarnation);
  }
  if (log.damaged.length === 0) return;
  const wal = join(directory, 'wal');
  await copyFiles(disk, { from: wal, to: join(backup, 'wal') });
  const files = await DirectoryFiles.open(disk, join(directory, 'segments'), {
    openFilesMax: FILES_MAX,
    syncFailed: () => {},
  });
  try {
    for (const { record: shard } of loaded.shards) {
      for (const record of loaded.segments.get(shard.uid) ?? []) {
        if (record.generation > 0 || !record.replicas.some((one) => isSameDisk(one, replica))) continue;
        const name = { shardUid: shard.uid, epoch: record.epoch, generation: 0 };
        for (const batch of batchesBelow(log.replayed.of(name), record.bytes ?? Number.MAX_SAFE_INTEGER))
          await files.write(segmentFileName(name), [batch], readHeader(batch)?.position ?? 0);
      }
    }
    await files.syncAll();
  } finally {
    await files.closeAll();
  }
  const state = { kind: WAL_KIND.checkpoint, payload: [encodeCheckpointState(open)] };
  await replaceLog(disk, wal, [state]);
}

/**
 * Moves the disk's contents to `backup`. The identity file moves first, because without it the directory counts as a
 * new disk.
 */
async function setAside(disk: Disk, directory: string, backup: string): Promise<void> {
  await disk.makeDirectory(backup);
  for (const name of [IDENTITY, 'wal', 'segments']) {
    if (!(await disk.exists(join(directory, name)))) continue;
    await disk.rename(join(directory, name), join(backup, name));
    await disk.syncDirectory(directory);
  }
  await disk.syncDirectory(backup);
}
