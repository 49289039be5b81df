// Builds the journal of a new node from restored metadata. The data comes either from the directories of old nodes or
// from a backup.
//
// All metadata records of old nodes, disks and writers are replaced. Shards keep their names and offsets, because
// sessions refer to both. Segments are copied and verified batch by batch. The old directories are not modified.
//
// Invariants:
//   - Data is synced before the metadata refers to it. An interrupted restore must be restarted in an empty directory.
//   - No offset is ever reused, even if the old directories are incomplete. Otherwise a session with that offset as its
//     cursor would skip the new message.

import { randomUUID } from 'node:crypto';
import type { MetaClient, Operation } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import type { StoredRecord } from '@robustmq/storage-adapter';
import { type Disk, nodeDisk, Wal } from '@robustmq/wal';
import { extendDigest } from '../batch/batch-format.js';
import { openJournalDirectory } from '../disk/directory-lock-and-identity.js';
import { check, checkMeta } from '../model/errors.js';
import {
  encodeRecord,
  JOURNAL_KEYS,
  type LostRange,
  type Replica,
  type SegmentRecord,
  type ShardRecord,
} from '../model/meta-records.js';
import { checkOptions } from '../model/option-checks.js';
import { type RetentionPause, withPause } from '../model/retention-pauses.js';
import { JournalMetadataStore } from '../registry/journal-metadata-store.js';
import { updateReplicationPolicy } from '../registry/replication-policy.js';
import { OPERATIONS_MAX, withMetaErrors } from '../registry/transaction-builders.js';
import { closedRecordAt } from '../segment/closed-segment-metadata.js';
import { segmentFileName } from '../segment/segment.js';
import { DirectoryFiles } from '../segment/segment-file-handles.js';
import { BackupSegmentWriter } from './backup-segment-writer.js';
import { holeOf } from './node-loss-plan.js';
import { batchesOfAny, OfflineJournalReader, type SourceDirectories } from './offline-journal-reader.js';
import { OFFSETS_OF_SEGMENT_MAX, restoredOffset } from './restored-offset.js';
import { type ChainSegment, restoredChain } from './restored-segment-chain.js';

export interface JournalRestoreOptions {
  /** The new node's journal directory. It must be empty or not exist. */
  readonly directory: string;
  readonly clusterName: string;
  readonly nodeId: number;
  /** The number of replicas that the shards get as nodes join. */
  readonly replicationFactor: number;
  /**
   * The surviving directories. If there are none, each shard starts empty, at an offset above all its previous offsets.
   */
  readonly from: readonly SourceDirectories[];
  /** Supplies the records instead of `from`. Default: none. */
  readonly backup?: JournalBackup;
  /**
   * Returns how many offsets a shard skips after its restored `end`. Offsets are reused unless that exceeds all that
   * it has assigned since. Default, and for an empty shard: it continues at the Unix time in microseconds.
   */
  readonly offsetGap?: ((shard: string, end: number) => number | undefined) | undefined;
}

export interface JournalBackup {
  /** The time between the backup and the restore, which does not count toward retention. */
  readonly pause: RetentionPause;
  readonly segmentBytes: number;
  /** Returns a shard's log end and its records in offset order. A shard that the backup lacks is restored empty. */
  shard(name: string): { readonly end: number; readonly pages: AsyncIterable<readonly StoredRecord[]> } | undefined;
}

export interface JournalRestoreResult {
  readonly shards: number;
  readonly records: number;
  /** The offset ranges that the metadata lists but that could not be restored, because no directory has them intact. */
  readonly lost: readonly LostRange[];
  /** The number of shards that were created after the metadata snapshot. Their names are unknown. */
  readonly unknownShards: number;
  /** For each shard that has records: its first offset, and the skipped offsets after its last record. */
  readonly extents?: readonly {
    readonly shard: string;
    readonly logStart: number;
    readonly gap: { readonly from: number; readonly to: number };
  }[];
}

const FILES_MAX = 64;
/** The size of one write. */
const WRITE_BYTES = 4 * 1024 * 1024;

/** Restores the journal. Throws JournalError or WalError if a directory cannot be opened. */
export async function restoreJournal(
  meta: MetaClient,
  options: JournalRestoreOptions,
  given: { readonly disk?: Disk; readonly clock?: Clock } = {},
): Promise<JournalRestoreResult> {
  checkMeta(meta);
  checkOptions(check, 'options', options, ['clusterName']);
  check.integer('nodeId', options.nodeId);
  check.nonEmptyString('directory', options.directory);
  check.integer('replicationFactor', options.replicationFactor, { low: 1 });
  check.array('from', options.from);
  checkOptions(check, 'deps', given);
  check.known('restoreJournal()', options, [
    'directory',
    'clusterName',
    'nodeId',
    'replicationFactor',
    'from',
    'backup',
    'offsetGap',
  ]);
  check.known('deps', given, ['disk', 'clock']);
  const { nodeId: node, directory } = options;
  const { disk = nodeDisk(), clock = systemClock } = given;
  const deps = { disk, clock };
  const { incarnation, segmentsDirectory, walDirectory, lock } = await openJournalDirectory(disk, directory, options);
  const sources: OfflineJournalReader[] = [];
  const files = await DirectoryFiles.open(disk, segmentsDirectory, { openFilesMax: FILES_MAX, syncFailed: () => {} });
  try {
    // Create an empty WAL, because a repair would report a missing one as damage.
    await (await Wal.open({ directory: walDirectory, name: 'journal' }, deps, () => {})).close();
    for (const from of options.from) sources.push(await OfflineJournalReader.open(from, deps));
    const found = (await Promise.all(sources.map((source) => source.segments()))).flat();
    const { shards, segments } = await new JournalMetadataStore(meta, node).load();
    await clearNodeRecords(meta);
    await registerDisk(meta, { node, directory, incarnation });
    if (options.replicationFactor > 1)
      await withMetaErrors(() => meta.put(JOURNAL_KEYS.recovered, encodeRecord({ atMs: clock.wallTime() })));
    await restorePolicy(meta, options.replicationFactor);
    const restorer = new ShardRestorer(files, {
      home: { node, incarnation },
      replication: options.replicationFactor,
      atMs: clock.wallTime(),
      offsetGap: options.offsetGap,
    });
    for (const { record } of shards) {
      const own = found.filter(({ name }) => name.shardUid === record.uid);
      const listed = segments.get(record.uid) ?? [];
      const restored = options.backup
        ? await restorer.restoreBackup(record, listed, options.backup)
        : await restorer.restore(record, listed, restoredChain(own));
      await files.syncAll(); // before the metadata refers to them
      await putInOrder(meta, restored);
    }
    const known = new Set(shards.map(({ record }) => record.uid));
    const unknown = new Set(found.map(({ name }) => name.shardUid).filter((uid) => !known.has(uid)));
    const { records, lost, extents } = restorer;
    return { shards: shards.length, records, lost, unknownShards: unknown.size, extents };
  } finally {
    for (const source of sources) await source.close();
    await files.closeAll();
    await lock.release();
  }
}

async function clearNodeRecords(meta: MetaClient): Promise<void> {
  const { nodes, live, unreached, auditor, givenUp, lost, segments, recovered, progress } = JOURNAL_KEYS;
  const prefixes = [
    nodes,
    live,
    progress,
    unreached,
    givenUp,
    lost,
    segments,
    'journal/take-overs/',
    'journal/tombstones/',
  ];
  const then: Operation[] = [auditor, recovered].map((key) => ({ delete: { key } }));
  then.push(...prefixes.map((prefix) => ({ delete: { prefix } })));
  await withMetaErrors(() => meta.transact({ when: [], then }));
}

/** Keeps a cluster-wide factor in line with the restored shards, and drops a change that was in progress. */
async function restorePolicy(meta: MetaClient, replicationFactor: number): Promise<void> {
  await updateReplicationPolicy(meta, (policy, revision) => {
    if (revision === 0) return undefined;
    const { factorSource } = policy;
    if (policy.replicationFactor !== undefined && replicationFactor > 1) return { replicationFactor, factorSource };
    const isChosen = policy.replicationFactor === 1 || factorSource === 'operator';
    return isChosen ? { factorSource: 'operator' } : {};
  });
}

/** Registers the new disk, so that the node recognizes its files at startup. */
async function registerDisk(
  meta: MetaClient,
  { node, directory, incarnation }: Replica & { readonly directory: string },
): Promise<void> {
  const record = { incarnation, disks: [{ incarnation, directory }] };
  await withMetaErrors(() => meta.put(JOURNAL_KEYS.node(node), encodeRecord(record)));
}

interface RestoredShard {
  readonly shard: ShardRecord;
  readonly segments: readonly SegmentRecord[];
}

async function putInOrder(meta: MetaClient, { shard, segments }: RestoredShard): Promise<void> {
  const operations: Operation[] = [
    ...segments.map((record) => ({
      put: { key: JOURNAL_KEYS.segment(shard.uid, record.epoch), value: encodeRecord(record) },
    })),
    { put: { key: JOURNAL_KEYS.shard(shard.name), value: encodeRecord(shard) } },
  ];
  for (let at = 0; at < operations.length; at += OPERATIONS_MAX)
    await withMetaErrors(() => meta.transact({ when: [], then: operations.slice(at, at + OPERATIONS_MAX) }));
}

interface CopiedSegment {
  /** Undefined if the segment has no records below the limit. */
  readonly record: SegmentRecord | undefined;
  /** The offset ranges that are intact in no replica. */
  readonly gaps: readonly Pick<LostRange, 'from' | 'to'>[];
}

type OffsetRange = Pick<LostRange, 'from' | 'to'>;

/**
 * Subtracts known holes from a range. The `recover` and `restore` commands create holes to skip offsets. Any loss
 * within those holes has already been reported. `known` is sorted by offset.
 */
function withoutHoles({ from, to }: OffsetRange, known: readonly SegmentRecord[]): OffsetRange[] {
  const parts: OffsetRange[] = [];
  let next = from;
  for (const { base, end = base, replicas, tier } of known) {
    if (replicas.length > 0 || tier || end <= next || base >= to) continue;
    if (base > next) parts.push({ from: next, to: base });
    next = end;
  }
  if (next < to) parts.push({ from: next, to });
  // Drop ranges of exactly OFFSETS_OF_SEGMENT_MAX offsets. No real segment is that long, so such a range is a hole that
  // was created after the metadata snapshot.
  return parts.filter((part) => part.to - part.from !== OFFSETS_OF_SEGMENT_MAX);
}

class ShardRestorer {
  readonly #files: DirectoryFiles;
  readonly #home: Replica;
  readonly #replication: number;
  readonly #atMs: number;
  readonly #offsetGap: JournalRestoreOptions['offsetGap'];
  readonly lost: LostRange[] = [];
  readonly extents: NonNullable<JournalRestoreResult['extents']>[number][] = [];
  records = 0;

  constructor(
    files: DirectoryFiles,
    {
      home,
      replication,
      atMs,
      offsetGap,
    }: Pick<JournalRestoreOptions, 'offsetGap'> & {
      readonly home: Replica;
      readonly replication: number;
      readonly atMs: number;
    },
  ) {
    this.#files = files;
    this.#home = home;
    this.#replication = replication;
    this.#atMs = atMs;
    this.#offsetGap = offsetGap;
  }

  /** Restores one shard. `known` lists its segments in the metadata. */
  async restore(
    old: ShardRecord,
    known: readonly SegmentRecord[],
    chain: readonly ChainSegment[],
  ): Promise<RestoredShard> {
    const { name } = old;
    const segments: SegmentRecord[] = [];
    const recordLost = (from: number, to: number) => {
      for (const range of withoutHoles({ from, to }, known))
        this.lost.push({ shard: name, ...range, end: 'known', atMs: this.#atMs });
    };
    let end: number | undefined;
    for (const part of chain) {
      const { record: copied, gaps } = await this.#copy(part);
      if (!copied || (copied.end ?? 0) <= old.logStart) continue; // already trimmed by retention
      if (end !== undefined && copied.base > end) {
        recordLost(end, copied.base);
        const before = segments.at(-1);
        if (before && copied.epoch > before.epoch + 1)
          segments.push(holeOf({ ...copied, epoch: before.epoch + 1, generation: 0 }, { base: end, end: copied.base }));
      }
      for (const gap of gaps)
        if (gap.to > old.logStart) this.lost.push({ shard: name, ...gap, end: 'known', atMs: this.#atMs });
      segments.push(copied);
      end = copied.end ?? end;
    }
    const foundEnd = end ?? old.logStart;
    const knownEnd = Math.max(foundEnd, ...known.map((segment) => segment.end ?? segment.base));
    recordLost(foundEnd, knownEnd);
    const lastEpoch = Math.max(old.epoch, ...chain.map(({ segment }) => segment.name.epoch));
    const base = this.#nextOffset(name, segments, knownEnd, { fromMs: this.#atMs, toMs: this.#atMs });
    return this.#reopen({ ...old, epoch: lastEpoch }, segments, base);
  }

  /** Restores one shard from a backup. */
  async restoreBackup(
    old: ShardRecord,
    known: readonly SegmentRecord[],
    backup: JournalBackup,
  ): Promise<RestoredShard> {
    const { end = old.logStart, pages = [] } = backup.shard(old.name) ?? {};
    const { segmentBytes, pause } = backup;
    const options = { shardUid: old.uid, firstEpoch: old.epoch + 1, segmentBytes, home: this.#home };
    const builder = new BackupSegmentWriter(this.#files, options);
    for await (const records of pages) {
      await builder.add(records);
      this.records += records.length;
    }
    const segments = await builder.finish();
    const knownEnd = known.reduce((most, segment) => Math.max(most, segment.end ?? segment.base), end);
    const pauses = withPause(old.pauses ?? [], pause);
    const base = this.#nextOffset(old.name, segments, knownEnd, pause);
    return this.#reopen({ ...old, epoch: old.epoch + segments.length, pauses }, segments, base);
  }

  #nextOffset(shard: string, segments: readonly SegmentRecord[], end: number, pause: RetentionPause): number {
    const gap = segments.length > 0 ? this.#offsetGap?.(shard, end) : undefined;
    if (gap === undefined) return restoredOffset(end, { backupMs: pause.fromMs, nowMs: pause.toMs });
    check.integer('offsetGap', gap, { low: 1 });
    return end + gap;
  }

  /** Appends a hole, and an open segment that starts at `base`. */
  #reopen({ name, uid, config, pauses, ...old }: ShardRecord, segments: SegmentRecord[], base: number): RestoredShard {
    const foundEnd = segments.at(-1)?.end ?? old.logStart;
    const holeEpoch = old.epoch + 1;
    const epoch = holeEpoch + 1;
    assert(
      segments.every((segment) => segment.epoch < holeEpoch),
      'segment epochs increase',
    );
    const logStart = Math.max(old.logStart, segments[0]?.base ?? base);
    if (segments.length > 0) {
      segments.push(holeOf({ epoch: holeEpoch, generation: 0 }, { base: foundEnd, end: base }));
      this.extents.push({ shard: name, logStart, gap: { from: foundEnd, to: base } });
    }
    segments.push({ epoch, state: 'open', base, generation: 0, replicas: [this.#home] });
    const shared = {
      replication: this.#replication,
      writer: { node: this.#home.node, token: `restored/${randomUUID()}` },
    };
    const shard = { name, uid, config, epoch, ...(this.#replication > 1 ? shared : {}), logStart };
    return { shard: pauses ? { ...shard, pauses } : shard, segments };
  }

  async #copy({ segment, copies, limit }: ChainSegment): Promise<CopiedSegment> {
    const { name, base } = segment;
    const gaps: Pick<LostRange, 'from' | 'to'>[] = [];
    const file = segmentFileName(name);
    let written = 0;
    let parts: Buffer[] = [];
    let position = 0;
    let digest = 0;
    let end = base;
    let firstTimestampMs: number | undefined;
    let lastTimestampMs = 0;
    const flush = async () => {
      const bytes = parts.reduce((sum, { length }) => sum + length, 0);
      assert(parts.length === 0 || written + bytes === position, 'the batches of one write are contiguous');
      if (parts.length > 0) await this.#files.write(file, parts, written);
      parts = [];
    };
    for await (const { header, batch } of batchesOfAny(copies)) {
      // Batches beyond the start of the next segment belong to no segment.
      if (header.baseOffset >= limit && header.recordCount > 0) break;
      // A jump in the byte position means that batches are missing. A jump in offsets alone can result from compaction.
      if (header.position !== position && header.baseOffset > end) gaps.push({ from: end, to: header.baseOffset });
      if (header.position !== position || position - written >= WRITE_BYTES) {
        await flush();
        written = header.position;
      }
      parts.push(batch);
      position = header.position + batch.length;
      digest = extendDigest(digest, batch);
      end = header.baseOffset + header.offsetSpan;
      this.records += header.recordCount;
      if (header.kind === 'records') firstTimestampMs ??= header.timestampMs;
      lastTimestampMs = Math.max(lastTimestampMs, header.timestampMs);
    }
    await flush();
    if (end === base) {
      await this.#files.remove([file]);
      return { record: undefined, gaps };
    }
    const extent = { bytes: position, endOffset: end, digest, firstTimestampMs, lastTimestampMs };
    return { record: closedRecordAt({ ...name, baseOffset: base }, extent, [this.#home]), gaps };
  }
}
