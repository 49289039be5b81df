// Recovers one segment from its file and the WAL after a shutdown or crash.
//
// Invariants:
//   - The file must contain all bytes that precede the first batch in the WAL. In a relaxed shard, the latest
//     checkpoint may be further on. The file must then contain all bytes up to that checkpoint.
//   - Invalid data in this required part becomes a corrupt range, and the segment keeps its end. A validation failure
//     never truncates a segment.
//   - Bytes after the required part may not have been synced, so they are rewritten from the WAL.
//   - Each WAL batch directly follows the previous one.

import { assert } from '@robustmq/stdx/assert';
import { reportMiB } from '@robustmq/stdx/byte-progress-reporter';
import { extendDigest, readHeader } from '../batch/batch-format.js';
import type { StoredProducers } from '../batch/producer-table.js';
import { JournalError } from '../model/errors.js';
import { decodeSidecar } from '../segment/index-sidecar.js';
import type { Segment } from '../segment/segment.js';
import { sidecarFileName } from '../segment/segment.js';
import type { SegmentFiles } from '../segment/segment-file-handles.js';
import { scanSegment } from '../segment/segment-scan.js';
import type { DurableSegment } from '../wal-frames/checkpoint-state.js';

const WRITE_PARTS = 256;

export interface SegmentEvidence {
  /** The segment's batches in the WAL, in order. */
  readonly replayed: readonly Buffer[];
  readonly floor: DurableSegment | undefined;
  readonly indexIntervalBytes: number;
  /** See JournalDeps. */
  readonly onProgress?: (text: string) => void;
}

/** Restores the segment's state and its final producer table. Writes the file but does not sync it. */
export async function recoverSegment(
  files: SegmentFiles,
  segment: Segment,
  evidence: SegmentEvidence & { readonly producers: StoredProducers },
): Promise<void> {
  const { floor, producers } = evidence;
  const replayed = untilOffsetGap(batchesFrom(evidence.replayed, floor?.bytes ?? 0), floor);
  const firstReplayed = replayed[0] && readHeader(replayed[0]);
  const mustHold = firstReplayed?.position ?? floor?.bytes ?? 0;
  const mustReach = firstReplayed?.baseOffset ?? floor?.endOffset ?? segment.baseOffset;
  segment.startIndex(evidence.indexIntervalBytes);
  if (mustHold > 0) await recoverFile(files, segment, { mustHold, mustReach, ...evidence });
  assert(segment.bytes <= mustHold, 'recovery reads the file only up to its durable end');
  segment.advanceTo({ bytes: mustHold, endOffset: segment.endOffset });
  segment.noteWritten(mustHold);
  if (replayed.length === 0 && mustHold === 0) return;
  if ((await files.exists(segment.fileName)) && (await files.size(segment.fileName)) > mustHold)
    await files.truncate(segment.fileName, mustHold); // the WAL has the rest
  for (const batch of replayed) {
    if (applyBatch(segment, producers, batch)) continue;
    throw new JournalError('CORRUPT', `the WAL lacks a batch of ${segment.fileName} at offset ${segment.endOffset}`);
  }
  const onWritten = reportMiB(`restoring the segment ${segment.fileName}`, evidence.onProgress);
  for (let at = 0, position = mustHold; at < replayed.length; at += WRITE_PARTS) {
    const parts = replayed.slice(at, at + WRITE_PARTS);
    await files.write(segment.fileName, parts, position);
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    position += bytes;
    onWritten(bytes);
  }
  segment.noteWritten(segment.bytes);
  assert(segment.bytes >= mustHold && segment.endOffset >= mustReach, 'recovery never shortens durable data');
}

/** Returns the batches that start at or after `position`, which is usually all of them. */
function batchesFrom(batches: readonly Buffer[], position: number): readonly Buffer[] {
  const first = batches.findIndex((batch) => (readHeader(batch)?.position ?? 0) >= position);
  return first < 0 ? [] : batches.slice(first);
}

/**
 * Drops the batches from the first one that follows its predecessor's bytes but skips offsets. Version 0.3.0 wrote such
 * a batch after it had rejected an invalid payload, and crashed instead of acknowledging it.
 */
function untilOffsetGap(batches: readonly Buffer[], floor: DurableSegment | undefined): readonly Buffer[] {
  let previous: Pick<DurableSegment, 'bytes' | 'endOffset'> | undefined = floor;
  for (const [index, batch] of batches.entries()) {
    const header = readHeader(batch);
    if (!header) break;
    if (header.position === previous?.bytes && header.baseOffset > previous.endOffset) return batches.slice(0, index);
    previous = { bytes: header.position + batch.length, endOffset: header.baseOffset + header.offsetSpan };
  }
  return batches;
}

interface FilePart extends SegmentEvidence {
  readonly mustHold: number;
  readonly mustReach: number;
  readonly producers: StoredProducers;
}

async function recoverFile(files: SegmentFiles, segment: Segment, part: FilePart): Promise<void> {
  const { mustHold, mustReach, producers } = part;
  if (!(await files.exists(segment.fileName))) {
    segment.markCorrupt(segment.endOffset, mustReach);
    segment.advanceTo({ bytes: mustHold, endOffset: mustReach });
    return;
  }
  const from = await adoptSidecar(files, segment, part);
  let damaged = false;
  // Compaction leaves offset gaps. A gap therefore proves corruption only in generation 0, which has never been
  // compacted.
  const resumeAt = (bytes: number, endOffset: number) => {
    const from = segment.endOffset;
    if (endOffset > from && (damaged || segment.generation === 0)) segment.markCorrupt(from, endOffset);
    segment.advanceTo({ bytes, endOffset });
    damaged = false;
  };
  const onRead = reportMiB(`checking the segment ${segment.fileName}`, part.onProgress);
  for await (const step of scanSegment(files, segment, { from, to: mustHold })) {
    if (step.kind === 'damage') {
      damaged = true;
      continue;
    }
    resumeAt(step.position, step.header.baseOffset);
    applyBatch(segment, producers, step.batch);
    onRead(step.batch.length);
  }
  if (segment.endOffset < mustReach) resumeAt(mustHold, mustReach);
  const { corrupt, bytes, endOffset } = segment;
  if (corrupt.length > 0) segment.advanceTo({ bytes, endOffset, digest: part.floor?.digest ?? 0 });
}

/**
 * Loads the segment's sidecar, so that the range it covers need not be scanned. This is safe only for generation 0,
 * which is append-only. The sidecar of a later generation may be left over from a compaction that a crash interrupted.
 */
async function adoptSidecar(files: SegmentFiles, segment: Segment, part: FilePart): Promise<number> {
  if (segment.generation > 0) return 0;
  const bytes = await files.load(sidecarFileName(segment.fileName));
  const sidecar = bytes && decodeSidecar(bytes, segment, part.indexIntervalBytes);
  if (!sidecar || sidecar.bytes > part.mustHold) return 0;
  segment.restore(sidecar);
  part.producers.restore(sidecar.producers);
  return sidecar.bytes;
}

/** Appends an intact batch to the segment. Returns false if the batch is out of sequence. */
function applyBatch(segment: Segment, producers: StoredProducers, batch: Buffer): boolean {
  const header = readHeader(batch);
  if (!header || header.position !== segment.bytes || header.baseOffset !== segment.endOffset) return false;
  segment.extend(header, batch);
  producers.take(header, batch);
  return true;
}

/** Returns how far the segment's file is intact without a gap, reading at most `bytesMax` bytes. */
export async function intactPrefix(
  files: SegmentFiles,
  segment: Segment,
  bytesMax = Number.POSITIVE_INFINITY,
): Promise<DurableSegment> {
  const { shardUid, epoch, baseOffset, fileName } = segment;
  let prefix = { shardUid, epoch, endOffset: baseOffset, bytes: 0, digest: 0 };
  const to = (await files.exists(fileName)) ? Math.min(bytesMax, await files.size(fileName)) : 0;
  for await (const step of scanSegment(files, segment, { from: 0, to })) {
    if (step.kind === 'damage') break;
    const { header, batch, position } = step;
    const endOffset = header.baseOffset + header.offsetSpan;
    const bytes = position + batch.length;
    prefix = { shardUid, epoch, endOffset, bytes, digest: extendDigest(prefix.digest, batch) };
  }
  return prefix;
}

/** Returns the durable end of a segment on a disk that has lost data. Its file may have more than its WAL records. */
export async function salvagedFloor(
  files: SegmentFiles,
  segment: Segment,
  floor: DurableSegment | undefined,
): Promise<DurableSegment | undefined> {
  const prefix = await intactPrefix(files, segment);
  if (prefix.bytes <= (floor?.bytes ?? 0)) return floor;
  await files.write(segment.fileName, [], prefix.bytes); // an empty write, so that the file is included in the next sync
  return prefix;
}
