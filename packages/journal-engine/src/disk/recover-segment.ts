// Brings one segment back after a stop of whatever kind: its file, and what the WAL has beyond it.
//
// Invariants:
//   - The file must hold exactly the bytes before the first batch the WAL has, or all bytes of the newest checkpoint
//     when those are more: of a relaxed shard it may have what the WAL got later. Anything else there is damage: it
//     becomes a corrupt range of that size, the segment keeps its end. Nothing is ever cut because it does not
//     validate.
//   - Bytes of the file behind that point were never synced for sure: they are written again from the WAL.
//   - A batch of the WAL goes exactly behind the one before it.

import { assert } from '@robustmq/stdx/assert';
import { reportMiB } from '@robustmq/stdx/progress';
import { readHeader } from '../batch/batch-format.js';
import type { StoredProducers } from '../batch/stored-producers.js';
import { JournalError } from '../model/errors.js';
import type { Segment } from '../segment/segment.js';
import { sidecarFileName } from '../segment/segment.js';
import type { SegmentFiles } from '../segment/segment-files.js';
import { scanSegment } from '../segment/segment-scan.js';
import { decodeSidecar } from '../segment/sidecar.js';
import type { DurableSegment } from '../wal-frames/checkpoint-state.js';

const WRITE_PARTS = 256;

export interface SegmentEvidence {
  /** The segment's batches in the WAL, in order; empty when it has none. */
  readonly replayed: readonly Buffer[];
  readonly floor: DurableSegment | undefined;
  readonly indexIntervalBytes: number;
  /** See JournalDeps. */
  readonly onProgress?: (text: string) => void;
}

/** Fills in everything about the segment, and the producers as of its end. The file is written but not synced. */
export async function recoverSegment(
  files: SegmentFiles,
  segment: Segment,
  evidence: SegmentEvidence & { readonly producers: StoredProducers },
): Promise<void> {
  const { floor, producers } = evidence;
  const replayed = batchesFrom(evidence.replayed, floor?.bytes ?? 0);
  const firstReplayed = replayed[0] && readHeader(replayed[0]);
  const mustHold = firstReplayed?.position ?? floor?.bytes ?? 0;
  const mustReach = firstReplayed?.baseOffset ?? floor?.endOffset ?? segment.baseOffset;
  segment.startIndex(evidence.indexIntervalBytes);
  if (mustHold > 0) await recoverFile(files, segment, { mustHold, mustReach, ...evidence });
  assert(segment.bytes <= mustHold, 'no more is taken of a file than it has to hold: the rest is in the log');
  segment.goOnAt({ bytes: mustHold, endOffset: segment.endOffset });
  segment.noteWritten(mustHold);
  if (replayed.length === 0 && mustHold === 0) return;
  if ((await files.exists(segment.fileName)) && (await files.size(segment.fileName)) > mustHold)
    await files.truncate(segment.fileName, mustHold); // the WAL has it from here on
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
  assert(segment.bytes >= mustHold && segment.endOffset >= mustReach, 'what was durable is never shortened');
}

/** Returns the batches that begin at the position or behind it; usually all. */
function batchesFrom(batches: readonly Buffer[], position: number): readonly Buffer[] {
  const first = batches.findIndex((batch) => (readHeader(batch)?.position ?? 0) >= position);
  return first < 0 ? [] : batches.slice(first);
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
    segment.goOnAt({ bytes: mustHold, endOffset: mustReach });
    return;
  }
  const from = await adoptSidecar(files, segment, part);
  let damaged = false;
  // Compaction leaves gaps, so a gap alone is damage only where nothing was compacted.
  const goOnAt = (bytes: number, endOffset: number) => {
    const from = segment.endOffset;
    if (endOffset > from && (damaged || segment.generation === 0)) segment.markCorrupt(from, endOffset);
    segment.goOnAt({ bytes, endOffset });
    damaged = false;
  };
  const onRead = reportMiB(`checking the segment ${segment.fileName}`, part.onProgress);
  for await (const step of scanSegment(files, segment, { from, to: mustHold })) {
    if (step.kind === 'damage') {
      damaged = true;
      continue;
    }
    goOnAt(step.position, step.header.baseOffset);
    applyBatch(segment, producers, step.batch);
    onRead(step.batch.length);
  }
  if (segment.endOffset < mustReach) goOnAt(mustHold, mustReach);
  const { corrupt, bytes, endOffset } = segment;
  if (corrupt.length > 0) segment.goOnAt({ bytes, endOffset, digest: part.floor?.digest ?? 0 });
}

/**
 * Takes over the sidecar of a segment, so that what it covers is not scanned again. Only of generation 0, which is
 * appended to and never rewritten: beside a later generation the sidecar of a compaction may lie that a crash
 * interrupted.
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

/** Takes one intact batch as the next of the segment; false when it is not the next. */
function applyBatch(segment: Segment, producers: StoredProducers, batch: Buffer): boolean {
  const header = readHeader(batch);
  if (!header || header.position !== segment.bytes || header.baseOffset !== segment.endOffset) return false;
  segment.extend(header, batch);
  producers.take(header, batch);
  return true;
}
