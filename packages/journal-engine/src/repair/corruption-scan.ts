// Scans a journal directory for corruption and reports the lost records. Reads the whole directory and modifies
// nothing.

import type { Disk } from '@robustmq/wal';
import { extendDigest } from '../batch/batch-format.js';
import { IDENTITY, type Identity, readIdentity } from '../disk/directory-lock-and-identity.js';
import { OfflineJournalReader } from '../lost-nodes/offline-journal-reader.js';
import { JournalError } from '../model/errors.js';
import { disksOf, type Replica, type SegmentRecord, type ShardRecord } from '../model/meta-records.js';
import { isSameDisk } from '../model/replica-placement.js';
import type { LoadedRegistry } from '../registry/journal-metadata-store.js';
import { segmentFileName } from '../segment/segment.js';
import type { DurableSegment } from '../wal-frames/checkpoint-state.js';
import { type DamagedFile, SalvagedLog } from './wal-salvage.js';

/** A range of a shard's records that is not intact in this directory. */
export interface LostRecords {
  readonly shard: string;
  readonly from: number;
  /** The next offset that may have a record. */
  readonly to: number;
  /** `most`: the range is an upper bound, and there may have been fewer records. */
  readonly count: 'exact' | 'most';
  /** The timestamp of a neighboring record in Unix milliseconds, if there is one. */
  readonly nearMs: number | undefined;
}

export interface DiskDamage {
  readonly directory: string;
  readonly files: readonly DamagedFile[];
  readonly lost: readonly LostRecords[];
  /** Whether startup would reject the directory. Corruption inside segment files does not prevent startup. */
  readonly isRefused: boolean;
  /** Whether other disks hold replicas of its segments. If so, this disk is refilled from them. */
  readonly isShared: boolean;
  /** The records that no other disk has. They are lost if this disk is refilled. */
  readonly onlyHere: readonly LostRecords[];
}

export interface SurveyedDisk {
  readonly damage: DiskDamage;
  readonly log: SalvagedLog;
  readonly replica: Replica;
  readonly isIdentityDamaged: boolean;
  /** The ends of the open segments, which startup would close. */
  readonly open: readonly DurableSegment[];
}

export interface SurveyOptions extends Identity {
  readonly directory: string;
  /** The incarnations of the node's other directories. */
  readonly others: readonly string[];
}

/**
 * Scans a directory. Throws JournalError: CORRUPT if the disk cannot be identified, FORMAT_UNSUPPORTED or
 * DIRECTORY_FOREIGN.
 */
export async function surveyDisk(
  loaded: LoadedRegistry,
  options: SurveyOptions,
  { disk }: { readonly disk: Disk },
): Promise<SurveyedDisk> {
  const { directory, nodeId: node } = options;
  const { incarnation, isDamaged } = await identifyDisk(loaded, options, disk);
  const replica = { node, incarnation };
  const log = await SalvagedLog.read(disk, `${directory}/wal`);
  const files: DamagedFile[] = [...log.damaged];
  if (isDamaged) files.unshift({ path: `${directory}/${IDENTITY}`, why: 'the disk identity is unreadable' });
  const isRefused = files.length > 0;
  const journal = await OfflineJournalReader.of(`${directory}/segments`, log.replayed, disk);
  const lost: LostRecords[] = [];
  const onlyHere: LostRecords[] = [];
  const open: DurableSegment[] = [];
  let isShared = false;
  try {
    for (const { record: shard } of loaded.shards) {
      let base = shard.logStart;
      for (const record of loaded.segments.get(shard.uid) ?? []) {
        if (!record.replicas.some((one) => isSameDisk(one, replica))) {
          base = record.end ?? record.base;
          continue;
        }
        isShared ||= record.replicas.length > 1;
        const found = await readSegment(
          { journal, log },
          shard,
          record.state === 'prepared' ? { ...record, base } : record,
        );
        lost.push(...found.lost);
        if (found.isDamaged)
          files.push({ path: `${directory}/segments/${found.fileName}`, why: 'it contains corrupt records' });
        if (record.state !== 'closed' && found.end.bytes > 0) open.push(found.end);
        const from = Math.max(base, shard.logStart);
        const to = found.end.endOffset;
        if (record.replicas.length === 1 && record.tier === undefined && to > from)
          onlyHere.push({ shard: shard.name, from, to, count: 'most', nearMs: undefined });
        base = found.end.endOffset;
      }
    }
  } finally {
    await journal.close();
  }
  return {
    damage: { directory, files, lost, isRefused, isShared, onlyHere },
    log,
    replica,
    isIdentityDamaged: isDamaged,
    open,
  };
}

async function identifyDisk(
  { node }: LoadedRegistry,
  options: SurveyOptions,
  disk: Disk,
): Promise<{ readonly incarnation: string; readonly isDamaged: boolean }> {
  const { directory, others } = options;
  const known = node ? disksOf(node) : [];
  let refusal: unknown;
  const stored = await readIdentity(disk, directory, options).catch((error: unknown) => {
    if (!(error instanceof JournalError) || error.code === 'FORMAT_UNSUPPORTED') throw error;
    refusal = error;
    return undefined;
  });
  if (stored !== undefined && (known.length === 0 || known.some(({ incarnation }) => incarnation === stored)))
    return { incarnation: stored, isDamaged: false };
  const away = known.filter(({ incarnation }) => !others.includes(incarnation));
  const own = away.find((one) => one.directory === directory) ?? (away.length === 1 ? away[0] : undefined);
  if (own) return { incarnation: own.incarnation, isDamaged: true };
  throw (
    refusal ??
    new JournalError(
      'CORRUPT',
      `${directory}/${IDENTITY} names a disk that is not in the metadata, and the disk cannot be identified otherwise`,
    )
  );
}

interface ReadSegment {
  readonly fileName: string;
  readonly lost: readonly LostRecords[];
  readonly isDamaged: boolean;
  readonly end: DurableSegment;
}

async function readSegment(
  { journal, log }: { readonly journal: OfflineJournalReader; readonly log: SalvagedLog },
  { name: shard, uid: shardUid, logStart }: ShardRecord,
  record: SegmentRecord,
): Promise<ReadSegment> {
  const { epoch, generation, base, state, end, bytes } = record;
  const name = { shardUid, epoch, generation };
  const lost: LostRecords[] = [];
  let position = 0;
  let endOffset = base;
  let digest = 0;
  let nearMs: number | undefined;
  const loses = (to: number, count: LostRecords['count']) => {
    const from = Math.max(endOffset, logStart);
    if (to > from) lost.push({ shard, from, to, count, nearMs });
  };
  let isDamaged = false;
  for await (const { header, batch } of journal.batches(
    { name, base },
    { from: 0, to: bytes ?? Number.MAX_SAFE_INTEGER },
  )) {
    if (header.position !== position) {
      isDamaged = true;
      nearMs ??= header.timestampMs;
      loses(header.baseOffset, 'exact');
    }
    position = header.position + batch.length;
    endOffset = header.baseOffset + header.offsetSpan;
    digest = extendDigest(digest, batch);
    if (header.offsetSpan > 0) nearMs = header.timestampMs;
  }
  const known = state === 'closed' ? { endOffset: end ?? base, bytes: bytes ?? 0 } : log.endOf(name);
  if (known.bytes > position) {
    isDamaged = true;
    loses(known.endOffset, 'exact');
  }
  let reached = { endOffset: Math.max(endOffset, known.endOffset), bytes: Math.max(position, known.bytes) };
  const unplaced = state === 'closed' ? 0 : log.unattributedAfter(name);
  if (unplaced > 0) {
    endOffset = reached.endOffset;
    loses(endOffset + unplaced, 'most');
    reached = { endOffset: endOffset + unplaced, bytes: reached.bytes + 1 };
    isDamaged = true;
  }
  return {
    fileName: segmentFileName(name),
    lost,
    isDamaged,
    end: { ...name, ...reached, digest: isDamaged ? 0 : digest },
  };
}
