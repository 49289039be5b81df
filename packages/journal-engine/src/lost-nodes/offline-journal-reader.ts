// Read-only access to a journal directory whose metadata is lost or outdated.

import type { Clock } from '@robustmq/stdx/clock';
import { type Disk, Wal } from '@robustmq/wal';
import { type BatchHeader, readHeader } from '../batch/batch-format.js';
import {
  parseSegmentFileName,
  Segment,
  type SegmentName,
  segmentFileName,
  sidecarFileName,
} from '../segment/segment.js';
import { DirectoryFiles } from '../segment/segment-file-handles.js';
import { scanSegment } from '../segment/segment-scan.js';
import { ReplayedBatches } from '../wal-frames/replayed-batches.js';

export interface SourceDirectories {
  /** The segments directory, which is not modified. */
  readonly segments: string;
  /** A copy of the WAL directory, because opening a WAL modifies it. */
  readonly wal: string;
}

/** A segment as found in one directory. */
export interface OldSegment {
  readonly name: SegmentName;
  readonly base: number;
  /** The size of the data in the file or the WAL. Of two replicas, the shorter is a prefix of the longer. */
  readonly bytes: number;
  /** Whether the sidecar exists. Compaction writes it once the segment file is complete. */
  readonly hasSidecar: boolean;
  readonly from: OfflineJournalReader;
}

export interface OldBatch {
  readonly header: BatchHeader;
  readonly batch: Buffer;
}

/** A byte range of a segment; `to` is exclusive. */
export interface PositionRange {
  readonly from: number;
  readonly to: number;
}

const WHOLE: PositionRange = { from: 0, to: Number.MAX_SAFE_INTEGER };
const FILES_MAX = 16;

export class OfflineJournalReader {
  readonly #files: DirectoryFiles;
  readonly #replayed: ReplayedBatches;

  private constructor(files: DirectoryFiles, replayed: ReplayedBatches) {
    this.#files = files;
    this.#replayed = replayed;
  }

  /** Throws WalError CORRUPT or JournalError FORMAT_UNSUPPORTED. */
  static async open(
    { segments, wal: directory }: SourceDirectories,
    { disk, clock }: { readonly disk: Disk; readonly clock: Clock },
  ): Promise<OfflineJournalReader> {
    const replayed = new ReplayedBatches();
    const wal = await Wal.open({ directory, name: 'journal' }, { disk, clock }, replayed.take);
    await wal.close();
    return await OfflineJournalReader.of(segments, replayed, disk);
  }

  /** Opens a segments directory together with batches that were already read from its WAL. */
  static async of(segments: string, replayed: ReplayedBatches, disk: Disk): Promise<OfflineJournalReader> {
    const files = await DirectoryFiles.open(disk, segments, { openFilesMax: FILES_MAX, syncFailed: () => {} });
    return new OfflineJournalReader(files, replayed);
  }

  async segments(): Promise<readonly OldSegment[]> {
    const named = (await this.#files.list()).flatMap((name) =>
      name.endsWith('.log') ? (parseSegmentFileName(name) ?? []) : [],
    );
    const written = this.#replayed.segments().map((segment) => ({ ...segment, generation: 0 }));
    const names = new Map([...named, ...written].map((name) => [segmentFileName(name), name]));
    const found = await Promise.all([...names.values()].map((name) => this.#inspect(name)));
    return found.flatMap((segment) => segment ?? []);
  }

  /**
   * Yields the intact batches between two batch boundaries, in order. Fills gaps in the file from the WAL, and skips
   * ranges that are in neither the file nor the WAL.
   */
  async *batches(
    { name, base }: Pick<OldSegment, 'name' | 'base'>,
    { from, to }: PositionRange = WHOLE,
  ): AsyncGenerator<OldBatch> {
    const segment = new Segment(name, base);
    const written = this.#written(name);
    let position = from;
    for await (const step of scanSegment(this.#files, segment, { from, to: Math.min(to, await this.#sizeOf(name)) })) {
      if (step.kind === 'damage') continue;
      if (step.position > position) yield* batchesWithin(written, { from: position, to: step.position });
      yield step;
      position = step.position + step.batch.length;
    }
    yield* batchesWithin(written, { from: position, to });
  }

  async close(): Promise<void> {
    await this.#files.closeAll();
  }

  async #inspect(name: SegmentName): Promise<OldSegment | undefined> {
    const last = this.#written(name).at(-1);
    const written = last ? (readHeader(last)?.position ?? 0) + last.length : 0;
    const bytes = Math.max(written, await this.#sizeOf(name));
    const hasSidecar = await this.#files.exists(sidecarFileName(segmentFileName(name)));
    for await (const { header } of this.batches({ name, base: 0 }))
      return { name, base: header.baseOffset, bytes, hasSidecar, from: this };
    return undefined;
  }

  /** The WAL contains only generation 0. */
  #written(name: SegmentName): readonly Buffer[] {
    return name.generation === 0 ? this.#replayed.of(name) : [];
  }

  async #sizeOf(name: SegmentName): Promise<number> {
    const file = segmentFileName(name);
    return (await this.#files.exists(file)) ? await this.#files.size(file) : 0;
  }
}

function* batchesWithin(written: readonly Buffer[], { from, to }: PositionRange): Generator<OldBatch> {
  for (const batch of written) {
    const header = readHeader(batch);
    if (header && header.position >= from && header.position < to) yield { header, batch };
  }
}

/** Yields the intact batches of a segment in order, reading from the other replicas only where the first has a gap. */
export async function* batchesOfAny(
  [first, ...others]: readonly OldSegment[],
  { from, to }: PositionRange = WHOLE,
): AsyncGenerator<OldBatch> {
  if (!first) return;
  let position = from;
  for await (const found of first.from.batches(first, { from, to })) {
    const { header, batch } = found;
    if (header.position > position) yield* batchesOfAny(others, { from: position, to: header.position });
    yield found;
    position = header.position + batch.length;
  }
  if (position < to) yield* batchesOfAny(others, { from: position, to });
}
