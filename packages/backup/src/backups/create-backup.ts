// Backs up a running cluster. The backup contains every message that was acknowledged before the backup started, unless
// the cluster deleted the message before it was copied.
//
// The order of the copies matters:
//   1. The metadata. It comes first, so that no cursor in it is beyond the copied records.
//   2. The session logs. A broker may stop, and its log may then be deleted before step 6. If a log is deleted even
//      before step 2, the copied metadata may still refer to it, so the backup returns to step 1.
//   3. The delayed messages. A message that becomes due is appended to a message shard, and is then deleted from the
//      delayed messages. So either step 3 or step 4 copies it.
//   4. The log ends of all message shards and streams, then their records up to those ends. Streams come first, because
//      a short retention deletes their records even if nobody has read them.
//   5. The retained messages, so that none is older than a copied message of its topic.
//   6. The session logs again, so that they contain the PUBREL of each copied QoS 2 message. Otherwise the restored
//      broker would mistake a new message with the same packet id for a duplicate.
//   7. The dead letters of queues. A job is stored there before it leaves its shard, so step 4 or step 7 copies it. A
//      restore needs their shard in the metadata, so if it was created after step 1, the backup returns to step 1.
//   8. The manifest, after all files are durable.

import { RuntimeError } from '@robustmq/node-runtime';
import type { ShardId } from '@robustmq/storage-adapter';
import { type BackupFile, putFile, readFile } from './backup-store.js';
import {
  assertComplete,
  discardRun,
  listBackups,
  listOwnFiles,
  type Pruned,
  type PruneOptions,
  prune,
} from './catalog.js';
import { type Inventory, type SnapshotDecoder, takeInventory } from './inventory.js';
import {
  type BackupShard,
  backupNameAt,
  encodeManifest,
  filesOf,
  type Manifest,
  markerOf,
  snapshotOf,
  timeOfBackupName,
} from './manifest.js';
import { ShardCopier, type ShardCopierDeps } from './shard-copier.js';
import { isStream, kindOf, type ShardKind } from './shard-kinds.js';

export interface BackupOptions {
  readonly clusterName: string;
  /** Eight hexadecimal digits. The backups of other clusters in the store are ignored. */
  readonly clusterId: string;
  readonly version: string;
  /** The settings as TOML, without secrets. */
  readonly settings: string;
  /** The fraction of time spent reading messages, above 0 and at most 1. */
  readonly pace: number;
  /** The number of backups to retain, including this one. Default: all. */
  readonly keep?: number | undefined;
}

export interface BackupDeps extends ShardCopierDeps {
  readonly metadata: { readonly snapshot: () => AsyncIterable<Buffer>; readonly keys: SnapshotDecoder };
  /** Rejects if this run has lost the backup lock. Called before the manifest is written and before pruning. */
  readonly confirm?: () => Promise<void>;
  readonly onDelete?: PruneOptions['onDelete'];
}

export interface CreatedBackup extends Pruned {
  readonly manifest: Manifest;
  /** The size of the files that are not shared with earlier backups. */
  readonly newBytes: number;
}

/** The metadata snapshot is repeated if a broker stops during it. This many attempts allow for a rolling restart. */
const SNAPSHOT_ATTEMPTS_MAX = 10;

/** The caller holds the backup lock. Errors: BACKUP_REFUSED, BACKUP_FAILED, and those of the dependencies. */
export async function createBackup(options: BackupOptions, deps: BackupDeps): Promise<CreatedBackup> {
  const { store, clock, confirm = async () => {} } = deps;
  const { newestMs, previous } = await inspectStore(options, deps);
  // Names stay unique and ordered, even within one second or after the clock has moved back.
  const name = backupNameAt(Math.max(clock.wallTime(), newestMs + 1000), options.clusterId);
  const pruning = { run: name, keep: options.keep, confirm, onDelete: deps.onDelete };
  // Prune before copying too. This deletes the files of an interrupted run. If the disk is full, the operator can also
  // free space for this backup by lowering `keep`.
  const before = await prune(store, pruning);
  let manifest: Manifest;
  try {
    await store.put(markerOf(name), []);
    manifest = await copyCluster({ ...options, name, previous }, deps);
    await confirm();
    await assertComplete(store, manifest);
    await store.delete(markerOf(name)); // first, so that no finished backup has a marker
    await store.put(`${name}.json`, [encodeManifest(manifest)]);
  } catch (error) {
    await discardRun(store, name).catch(() => {}); // the next run deletes the files
    throw error;
  }
  const own = filesOf(manifest).filter((file) => file.name.startsWith(`files/${name}`));
  const { deleted, retained } = await prune(store, pruning);
  return {
    manifest,
    newBytes: own.reduce((sum, { bytes }) => sum + bytes, 0),
    deleted: [...deleted, ...before.deleted],
    retained,
  };
}

/** Refuses a store in which a newer version has backed up this cluster. */
async function inspectStore({ clusterId }: BackupOptions, { store }: BackupDeps) {
  const files = await listOwnFiles(store, clusterId);
  let previous: Manifest | undefined;
  for await (const { manifest, problem } of listBackups(store, files)) {
    if (problem?.code === 'BACKUP_REFUSED') throw problem;
    previous ??= manifest;
  }
  return { newestMs: files.reduce((ms, { writer }) => Math.max(ms, timeOfBackupName(writer) || 0), 0), previous };
}

async function copyCluster(
  options: BackupOptions & { readonly name: string; readonly previous: Manifest | undefined },
  deps: BackupDeps,
): Promise<Manifest> {
  const { name, version, clusterName: cluster } = options;
  const { store, clock } = deps;
  const settings = await putFile(store, `files/${name}-settings.toml`, [Buffer.from(options.settings)]);
  const createdMs = Math.floor(clock.wallTime());
  const copier = new ShardCopier(options, deps);
  const sessions = await copySessions(name, copier, deps);
  const { metadata } = sessions;
  const { shards, inventory } = await copyShards(copier, deps, sessions);
  const deadLetters = (await deps.storage.listShards()).filter((shard) => kindOf(shard) === 'dead-letters');
  // This happens once per tenant, because the shard is never deleted.
  if (deadLetters.some((shard) => !sessions.before.includes(shard))) return await copyCluster(options, deps);
  const messages = shards
    .filter((shard) => kindOf(shard.name) === 'messages')
    .reduce((n, one) => n + recordsOf(one), 0);
  const counts = { ...inventory.counts, messages, retained: copier.retained };
  return {
    name,
    version,
    cluster,
    createdMs,
    counts,
    metadata,
    settings,
    shards: await markCompacted(shards, inventory, deps),
  };
}

/** Compaction waits for a backup unless space is short. It leaves segments that the copied metadata does not have. */
async function markCompacted(
  shards: BackupShard[],
  before: Inventory,
  { metadata }: BackupDeps,
): Promise<BackupShard[]> {
  const sparseFilesOf = ({ name, files }: BackupShard) =>
    kindOf(name) === 'messages' && before.segments.has(name)
      ? files.filter(({ records, from, to }) => records < to - from)
      : [];
  if (shards.flatMap(sparseFilesOf).length === 0) return shards;
  const after = await takeInventory(metadata.keys(metadata.snapshot()));
  return shards.map((shard) => {
    const known = new Set(before.segments.get(shard.name)?.map(({ id }) => id));
    const merged = after.segments.get(shard.name)?.filter(({ id, isCompacted }) => isCompacted && !known.has(id));
    const files = sparseFilesOf(shard).filter(({ from, to }) =>
      merged?.some(({ base, end }) => base < to && from < end),
    );
    const first = files[0];
    const last = files.at(-1);
    return first && last ? { ...shard, compacted: { from: first.from, to: last.to } } : shard;
  });
}

interface CopiedSessions {
  readonly metadata: BackupFile;
  readonly logs: readonly (BackupShard | undefined)[];
  /** The shards that existed just before the snapshot, and just after it. */
  readonly before: readonly ShardId[];
  readonly all: readonly ShardId[];
}

/** Copies the metadata and the session logs that it refers to. */
async function copySessions(name: string, copier: ShardCopier, deps: BackupDeps): Promise<CopiedSessions> {
  const { store, storage } = deps;
  for (let attempt = 1; attempt <= SNAPSHOT_ATTEMPTS_MAX; attempt++) {
    const before = await storage.listShards();
    const metadata = await putFile(store, snapshotOf(name), deps.metadata.snapshot());
    const all = await storage.listShards();
    const logs: (BackupShard | undefined)[] = [];
    for (const shard of new Set([...before, ...all]))
      if (kindOf(shard) === 'session-log') logs.push(await copier.copyCaughtUp(shard));
    if (!logs.includes(undefined)) return { metadata, logs, before, all };
  }
  const message = `a broker stopped during each of ${SNAPSHOT_ATTEMPTS_MAX} metadata snapshots. Try again when the cluster is stable`;
  throw new RuntimeError('BACKUP_FAILED', message);
}

/**
 * Runs steps 3 to 7. The metadata snapshot is decoded only after the log ends are read, so that steps 1 to 4 are close
 * together in time.
 */
async function copyShards(copier: ShardCopier, deps: BackupDeps, { metadata, logs, all }: CopiedSessions) {
  const ofKind = (...kinds: ShardKind[]) => all.filter((shard) => kinds.includes(kindOf(shard)));
  const copied = [...logs];
  for (const shard of ofKind('delayed')) copied.push(await copier.copyCaughtUp(shard));
  const streamsFirst = ofKind('messages', 'other').sort((a, b) => Number(isStream(b)) - Number(isStream(a)));
  const ends = await Promise.all(streamsFirst.map((shard) => copier.describe(shard)));
  const inventory = await takeInventory(deps.metadata.keys(readFile(deps.store, metadata)));
  for (const described of ends) {
    if (described?.config.cleanup === 'compact') copied.push(await copier.copyCaughtUp(described.shard));
    else if (described) copied.push(await copier.copyToEnd(described, inventory.segments.get(described.shard) ?? []));
  }
  for (const shard of ofKind('retained')) copied.push(await copier.copyCaughtUp(shard));
  for (const shard of ofKind('session-log')) copied.push(await copier.copyCaughtUp(shard));
  for (const shard of ofKind('dead-letters')) copied.push(await copier.copyCaughtUp(shard));
  const latest = new Map(copied.flatMap((shard) => (shard ? [[shard.name, shard] as const] : [])));
  return { shards: [...latest.values()], inventory };
}

/**
 * Counts the records of a shard. A file that is shared with an earlier backup may start before the log start, and that
 * part is not counted.
 */
function recordsOf({ logStart, files }: BackupShard): number {
  return files.reduce((sum, { records, from, to }) => sum + Math.min(records, to - Math.max(from, logStart)), 0);
}
