// Recovers unreplicated shards at startup from the metadata, the WAL and the segment files.
//
// Invariants:
//   - A restart never appends to an existing segment. An open segment is closed at its recovered end, and a new segment
//     with the next epoch starts there. An empty segment is dropped, and its epoch is not reused.
//   - Recovered data is synced before its end is recorded in the metadata. Only then is the WAL released.
//   - Files unknown to the metadata are reported and left in place. Files with a tombstone are deleted.
//   - Data on a lost disk becomes a hole. Its offsets are not reused, readers skip them, and the loss is recorded.
//   - So do the offsets after an open segment on a disk that has lost data.
//   - After a crash, a relaxed shard continues beyond its reserved offsets.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { parseShardId } from '@robustmq/storage-adapter';
import { readHeader } from '../batch/batch-format.js';
import { StoredProducers } from '../batch/producer-table.js';
import type { OpenDisk } from '../disk/open-disk.js';
import { batchesBelow } from '../disk/recover-replicas.js';
import { recoverSegment, salvagedFloor } from '../disk/recover-segment.js';
import { writeSidecar } from '../disk/segment-flusher.js';
import { holeOf, ROLLBACK_LOSS, rollbackLoss } from '../lost-nodes/node-loss-plan.js';
import { endOfHole } from '../lost-nodes/restored-offset.js';
import { JournalError } from '../model/errors.js';
import { isReplicated, type LostRange, type Replica, type SegmentRecord } from '../model/meta-records.js';
import { isSameDisk } from '../model/replica-placement.js';
import { progressName } from '../registry/disk-progress-store.js';
import type {
  JournalMetadataStore,
  LoadedRegistry,
  RegisteredShard,
  ShardChange,
} from '../registry/journal-metadata-store.js';
import { obsoleteFiles } from '../registry/obsolete-files.js';
import { deletedShards } from '../registry/transaction-builders.js';
import { closedRecord } from '../segment/closed-segment-metadata.js';
import { decodeSidecar, matchesSegment } from '../segment/index-sidecar.js';
import { filesOfSegment, parseSegmentFileName, Segment, segmentFileName, sidecarFileName } from '../segment/segment.js';
import type { SegmentFiles } from '../segment/segment-file-handles.js';
import { withoutReservation, withReservation } from '../shard/offset-reservation.js';
import type { ShardLogState } from '../shard/shard-log-initial-state.js';
import { assignDisks } from './disk-assignment.js';

/** Shards recovered concurrently: enough to keep a disk busy without exhausting the thread pool. */
const CONCURRENCY = 8;

export interface RecoveryContext {
  readonly nodeId: number;
  /** The healthy disks. */
  readonly disks: readonly OpenDisk[];
  /** Whether all registered disks of this node are present. */
  readonly isComplete: boolean;
  /** This node's disks that an operator has declared lost. */
  readonly lostDisks: readonly string[];
  /** The segment files on all disks. */
  readonly files: SegmentFiles;
  readonly registry: JournalMetadataStore;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly indexIntervalBytes: number;
  readonly producersMax: number;
  /** See JournalDeps. */
  readonly onProgress: (text: string) => void;
}

export interface RecoveredShard {
  readonly state: ShardLogState;
  readonly registered: RegisteredShard;
  /** The disk on which the shard continues. */
  readonly disk: OpenDisk;
}

interface Chain {
  readonly registered: RegisteredShard;
  /** The disk with the shard's newest segment, or undefined if that disk is lost. */
  readonly disk: OpenDisk | undefined;
  readonly closed: Segment[];
  /**
   * The segments that are open or prepared in the metadata. `dropped` holds their old metadata records, which recovery
   * replaces.
   */
  readonly reopened: Segment[];
  /** The segments on lost disks, which readers skip. */
  readonly holes: { readonly hole: SegmentRecord; readonly end: LostRange['end'] }[];
  readonly dropped: SegmentRecord[];
  readonly producers: StoredProducers;
  readonly end: number;
  /** Set if the disk may have lost records after the recovered end. `end` is then that of the hole. */
  readonly lost?: LostRange;
}

export async function recoverShards(context: RecoveryContext, loaded: LoadedRegistry): Promise<RecoveredShard[]> {
  await removeTombstoned(context, loaded);
  const present = new Set(await context.files.list());
  const alone = loaded.shards.filter(({ record }) => !isReplicated(record));
  const owned = alone.filter(({ record }) => isOwn(context, loaded.segments.get(record.uid)));
  let done = 0;
  const chains = await mapConcurrently(owned, async (registered) => {
    const records = loaded.segments.get(registered.record.uid) ?? [];
    const chain = await recoverChain(context, { registered, records, present });
    context.onProgress(`recovering the messages on this disk, ${++done} of ${owned.length} shards so far`);
    return chain;
  });
  await context.files.syncAll(); // before the ends are recorded in the metadata
  const homes = assignDisks(
    context.disks,
    chains.map(({ disk }) => disk),
  );
  for (const chain of chains)
    await context.registry.recordLosses(chain.registered.record.uid, lossesOf(chain, context.clock.wallTime()));
  const changes = chains.map((chain, index) => changeOf(chain, at(homes, index).replica));
  const registered = await context.registry.changeAll(changes);
  await removeDropped(context, chains);
  reportUnknownFiles(context, loaded, present);
  return chains.map((chain, index) => ({
    ...stateOf(context, chain, at(registered, index)),
    disk: at(homes, index),
  }));
}

/** Returns whether this node must recover the shard, because it wrote the newest segment. */
function isOwn({ nodeId }: RecoveryContext, segments: readonly SegmentRecord[] | undefined): boolean {
  return segments?.at(-1)?.replicas[0]?.node === nodeId;
}

async function mapConcurrently<A, B>(items: readonly A[], act: (item: A) => Promise<B>): Promise<B[]> {
  const results: B[] = [];
  const left = [...items.entries()].reverse();
  const worker = async () => {
    for (let next = left.pop(); next; next = left.pop()) results[next[0]] = await act(next[1]);
  };
  await Promise.all(Array.from({ length: Math.min(CONCURRENCY, items.length) }, worker));
  return results;
}

async function recoverChain(
  context: RecoveryContext,
  input: {
    registered: RegisteredShard;
    records: readonly SegmentRecord[];
    present: ReadonlySet<string>;
  },
): Promise<Chain> {
  const { registered, records, present } = input;
  const producers = new StoredProducers(context.producersMax);
  const newest = records.at(-1);
  const disk = newest && diskOf(context, newest);
  const chain: Chain = { registered, disk, closed: [], reopened: [], holes: [], dropped: [], producers, end: 0 };
  let end = registered.record.logStart;
  for (const [index, record] of records.entries()) {
    context.onProgress(`opening the shard ${registered.record.name}, ${index} of ${records.length} segments so far`);
    const home = diskOf(context, record);
    const name = { shardUid: registered.record.uid, epoch: record.epoch, generation: record.generation };
    const base = record.state === 'prepared' ? baseOfPrepared(home?.replayed.of(name) ?? [], end) : record.base;
    let segment = new Segment(name, base);
    if (!home && isLost(context, record)) {
      segment = replaceWithHole(context, chain, { base: segment.baseOffset, record });
    } else if (record.state === 'closed') {
      segment = await recoverClosed(context, segment, { record, home, present });
      chain.closed.push(segment);
    } else if (home) {
      await recoverOpen(context, chain, { segment, record, home });
    }
    assert(segment.endOffset >= segment.baseOffset, 'a segment does not end before it starts');
    end = segment.endOffset;
  }
  if (chain.reopened.every((segment) => segment.isEmpty)) await loadProducers(context, chain);
  const { name: shard, reservedOffsets = 0 } = registered.record;
  if (chain.reopened.some(({ shardUid, epoch }) => disk?.partial.has(progressName(shardUid, epoch)))) {
    const lost = rollbackLoss(shard, end, context.clock.wallTime());
    context.logger.error({ shard, from: end }, ROLLBACK_LOSS);
    return { ...chain, end: lost.to, lost };
  }
  if (reservedOffsets > 0)
    context.logger.warn(
      { shard, from: end, to: end + reservedOffsets },
      'a relaxed shard was not closed and may have lost its newest records: it continues after a gap in its offsets',
    );
  return { ...chain, end: end + reservedOffsets };
}

/** Normally the end of the previous segment. Version 0.3.0 skipped offsets after it had rejected an invalid payload. */
function baseOfPrepared([first]: readonly Buffer[], previousEnd: number): number {
  const header = first && readHeader(first);
  return header?.kind === 'opening' ? Math.max(previousEnd, header.baseOffset) : previousEnd;
}

function diskOf({ disks }: RecoveryContext, { replicas }: SegmentRecord): OpenDisk | undefined {
  return disks.find(({ replica }) => replicas.some((other) => isSameDisk(replica, other)));
}

/** Returns whether all replicas of the segment were declared lost, now or at an earlier startup. */
function isLost({ lostDisks }: RecoveryContext, { replicas, tier }: SegmentRecord): boolean {
  return tier === undefined && replicas.every(({ incarnation }) => lostDisks.includes(incarnation));
}

/** Replaces a segment with a hole: a closed segment with no data and no replicas, whose offsets are not reused. */
function replaceWithHole(
  { clock, logger, indexIntervalBytes }: RecoveryContext,
  chain: Chain,
  { base, record }: { base: number; record: SegmentRecord },
): Segment {
  const { name: shard, uid } = chain.registered.record;
  const end = record.end ?? endOfHole(base, clock.wallTime());
  const hole = holeOf(record, { base, end });
  const segment = holeSegment(uid, hole, indexIntervalBytes);
  chain.closed.push(segment);
  if (record.replicas.length === 0) return segment; // already a hole
  chain.holes.push({ hole, end: record.end === undefined ? 'unknown' : 'known' });
  logger.error({ shard, from: base, to: end }, 'records are lost: their disk was declared lost');
  return segment;
}

/** Returns one range for each run of new holes. The trimmed part is no loss. */
function lossesOf({ registered: { record }, holes }: Chain, atMs: number): LostRange[] {
  const ranges: LostRange[] = [];
  for (const { hole, end } of holes) {
    const { base, end: to = base } = hole;
    if (to <= Math.max(base, record.logStart)) continue;
    const from = (ranges.at(-1)?.to === base ? ranges.pop()?.from : undefined) ?? Math.max(base, record.logStart);
    ranges.push({ shard: record.name, from, to, end, atMs, cause: 'lostDisk' });
  }
  return ranges;
}

function holeSegment(shardUid: number, hole: SegmentRecord, indexIntervalBytes: number): Segment {
  const segment = Segment.closed(shardUid, hole);
  segment.noteElsewhere();
  segment.startIndex(indexIntervalBytes);
  return segment;
}

/** Recovers a closed segment. Its file is usually complete, but after a crash its tail may be only in the WAL. */
async function recoverClosed(
  context: RecoveryContext,
  written: Segment,
  input: { record: SegmentRecord; home: OpenDisk | undefined; present: ReadonlySet<string> },
): Promise<Segment> {
  const { record, home, present } = input;
  const closed = Segment.closed(written.shardUid, record);
  const isGone = record.tier !== undefined && (record.replicas.length === 0 || !present.has(closed.fileName));
  // Ignore WAL batches beyond the segment's end. A disk that failed may have stored batches that it never acknowledged.
  const batches = record.generation === 0 ? batchesBelow(home?.replayed.of(closed) ?? [], record.bytes ?? 0) : [];
  if (isGone || !home) {
    closed.noteElsewhere(); // the object store has the complete segment, so ignore the WAL
  } else if (batches.length > 0) {
    const producers = new StoredProducers(context.producersMax);
    const floor = home.replayed.floorOf(written);
    await recoverSegment(home.files, written, { ...context, replayed: batches, floor, producers });
    if (written.endOffset !== record.end || written.bytes !== record.bytes)
      throw new JournalError(
        'CORRUPT',
        `${written.fileName} ends at ${written.endOffset}, but the metadata closed it at ${record.end}: restore the data directory`,
      );
    await writeSidecar(home.files, written, producers.encode());
    written.close(record);
    written.noteRecord(record);
    return written;
  } else if (!present.has(closed.fileName) && closed.bytes > 0) {
    closed.markCorrupt(closed.baseOffset, closed.endOffset);
    context.logger.error({ file: closed.fileName }, 'a closed segment is missing: its records cannot be read');
  }
  return closed;
}

async function recoverOpen(
  context: RecoveryContext,
  chain: Chain,
  input: { segment: Segment; record: SegmentRecord; home: OpenDisk },
): Promise<void> {
  const { segment, record, home } = input;
  const { files, replayed } = home;
  let floor = replayed.floorOf(segment);
  if (home.partial.has(progressName(segment.shardUid, segment.epoch)))
    floor = await salvagedFloor(files, segment, floor);
  const evidence = { replayed: replayed.of(segment), floor, ...context };
  await recoverSegment(files, segment, { ...evidence, producers: chain.producers });
  chain.dropped.push(record);
  chain.reopened.push(segment);
  if (segment.isEmpty) return;
  for (const { from, to } of segment.corrupt)
    context.logger.error({ file: segment.fileName, from, to }, 'records cannot be read: their data is corrupt');
  if (segment.sidecarBytes < segment.bytes) await writeSidecar(files, segment, chain.producers.encode());
}

/** Loads the producer table from the last closed segment. Used if no open segment has records. */
async function loadProducers(context: RecoveryContext, chain: Chain): Promise<void> {
  const last = chain.closed.at(-1);
  if (!last?.isLocal || last.corrupt.length > 0) return;
  const bytes = await context.files.load(sidecarFileName(last.fileName));
  const sidecar = bytes && decodeSidecar(bytes, last, context.indexIntervalBytes);
  if (sidecar && matchesSegment(sidecar, last)) {
    chain.producers.restore(sidecar.producers);
    return;
  }
  const scanned = new Segment(last, last.baseOffset);
  const { endOffset, bytes: covered, digest, shardUid, epoch } = last;
  const floor = { shardUid, epoch, endOffset, bytes: covered, digest };
  await recoverSegment(context.files, scanned, { replayed: [], floor, ...context, producers: chain.producers });
  for (const { from, to } of scanned.corrupt) last.markCorrupt(from, to);
  if (scanned.corrupt.length === 0) await writeSidecar(context.files, scanned, chain.producers.encode());
}

/** Returns the change that closes non-empty segments, drops empty ones and opens the next epoch. */
function changeOf({ registered, reopened, dropped, holes, end, lost }: Chain, replica: Replica): ShardChange {
  const { record } = registered;
  assert(dropped.length === reopened.length, 'every reopened segment has a record to replace');
  const closed = reopened.flatMap((segment) => {
    const home = dropped.find(({ epoch }) => epoch === segment.epoch)?.replicas[0];
    return home && !segment.isEmpty ? closedRecord(segment, home) : [];
  });
  const skipped = lost ? [holeOfLoss(lost, record.epoch + 1)] : [];
  const epoch = record.epoch + skipped.length + 1;
  const next: SegmentRecord = { epoch, state: 'open', base: end, generation: 0, replicas: [replica] };
  return {
    from: registered,
    to: withReservation({ ...withoutReservation(record), epoch }),
    put: [...holes.map(({ hole }) => hole), ...closed, ...skipped, next],
    drop: dropped.filter(({ epoch: dead }) => !closed.some((segment) => segment.epoch === dead)),
    tombstones: [],
    lost,
  };
}

const holeOfLoss = ({ from, to }: LostRange, epoch: number): SegmentRecord =>
  holeOf({ epoch, generation: 0 }, { base: from, end: to });

function stateOf(
  { indexIntervalBytes }: RecoveryContext,
  { closed, reopened, producers, end, lost }: Chain,
  registered: RegisteredShard,
): Omit<RecoveredShard, 'disk'> {
  const { name, uid, config, epoch, logStart } = registered.record;
  const kept = reopened.filter((segment) => !segment.isEmpty);
  for (const segment of kept) segment.close();
  assert(
    [...closed, ...kept].every((segment) => segment.epoch < epoch),
    'a restart never appends to an existing segment',
  );
  const next = new Segment({ shardUid: uid, epoch, generation: 0 }, end);
  const skipped = lost ? [holeSegment(uid, holeOfLoss(lost, epoch - 1), indexIntervalBytes)] : [];
  const segments = [...closed, ...kept, ...skipped, next];
  return { state: { id: parseShardId(name), uid, config, logStart, segments, producers }, registered };
}

/**
 * Deletes from each disk the files that the metadata does not list for it. A file is deleted only if it has a
 * tombstone, is obsolete, or belongs on another disk of this node (disk/multi-disk-files.ts).
 */
async function removeTombstoned(context: RecoveryContext, loaded: LoadedRegistry): Promise<void> {
  const { disks, registry, isComplete } = context;
  const { tombstones } = loaded;
  const deleted = deletedShards(tombstones);
  for (const { files, replica } of disks) {
    const others = disks.filter((disk) => disk.files !== files);
    const isElsewhere = (name: string) =>
      others.some((other) => other.files.holds(name) && isListed(other.replica, loaded, name));
    const present = await files.list();
    const doubles = others.length > 0 ? present.filter(isElsewhere) : [];
    const ofDeleted = present.filter((name) => {
      const key = parseSegmentFileName(name);
      return key && deleted.has(key.shardUid);
    });
    const candidates = [...tombstones.flatMap(filesOfSegment), ...ofDeleted, ...doubles];
    const gone = candidates.filter((name) => !isListed(replica, loaded, name));
    // Left over from an interrupted compaction, or from a segment removed without a tombstone.
    const passed = obsoleteFiles(present, loaded).map(segmentFileName);
    // No temporary file is being written at startup, so all of them are leftovers.
    const drafts = present.filter((name) => name.endsWith('.tmp'));
    await files.remove([...passed.flatMap(filesOfSegment), ...gone, ...drafts]);
  }
  if (tombstones.length > 0 && isComplete) await registry.clearTombstones(tombstones);
}

/**
 * Returns whether the metadata lists the disk for the file. A listed replica is valid even if it has a tombstone,
 * because it was re-created after its removal.
 */
function isListed(disk: Replica, { segments }: LoadedRegistry, name: string): boolean {
  const key = parseSegmentFileName(name);
  const record = key && segments.get(key.shardUid)?.find(({ epoch }) => epoch === key.epoch);
  return record?.generation === key?.generation && record?.replicas.some((one) => isSameDisk(one, disk)) === true;
}

/** Deletes the files of dropped empty segments, which may contain an opening batch. */
async function removeDropped({ files }: RecoveryContext, chains: readonly Chain[]): Promise<void> {
  const empty = chains.flatMap(({ reopened }) => reopened.filter((segment) => segment.isEmpty && segment.bytes > 0));
  await files.remove(empty.flatMap(({ fileName }) => filesOfSegment(fileName)));
}

function reportUnknownFiles({ logger }: RecoveryContext, loaded: LoadedRegistry, present: ReadonlySet<string>): void {
  const known = new Set(loaded.shards.map(({ record }) => record.uid));
  const unknown = [...present].filter((name) => {
    const parsed = parseSegmentFileName(name);
    return parsed && !known.has(parsed.shardUid) && !loaded.tombstones.includes(name);
  });
  if (unknown.length > 0)
    logger.warn(
      { files: unknown.slice(0, 10), count: unknown.length },
      'found segment files of a shard that is not in the metadata: the shard was deleted while this node was down, or the metadata is outdated. Delete the files if no messages are missing',
    );
}
