// An LRU cache of the sparse indexes of closed segments, loaded on demand.

import { LRUCache } from 'lru-cache';
import { JournalError } from '../model/errors.js';
import { decodeSidecar, matchesSegment } from './index-sidecar.js';
import { type Segment, sidecarFileName } from './segment.js';
import type { SegmentFiles } from './segment-file-handles.js';
import { type SegmentBytes, scanSegment } from './segment-scan.js';
import { SparseIndex } from './sparse-index.js';
import { isReadFromTier, type TieredSegmentReader } from './tiered-segment-reader.js';

/** The index of a full segment takes about 400 KB, so the cache takes at most 50 MB. */
const LOADED_MAX = 128;

export class IndexCache {
  readonly #files: SegmentFiles;
  readonly #intervalBytes: number;
  readonly #tier: TieredSegmentReader;
  readonly #loaded = new LRUCache<Segment, Promise<SparseIndex>>({ max: LOADED_MAX });

  constructor(files: SegmentFiles, intervalBytes: number, tier: TieredSegmentReader) {
    this.#files = files;
    this.#tier = tier;
    this.#intervalBytes = intervalBytes;
  }

  async of(segment: Segment): Promise<SparseIndex> {
    if (segment.index) return segment.index;
    const loading = this.#loaded.get(segment) ?? this.#load(segment);
    this.#loaded.set(segment, loading);
    loading.catch(() => this.#loaded.delete(segment));
    return await loading;
  }

  forget(segment: Segment): void {
    this.#loaded.delete(segment);
  }

  async #load(segment: Segment): Promise<SparseIndex> {
    const isTiered = isReadFromTier(segment);
    const bytes = isTiered
      ? await this.#tier.sidecarOf(segment)
      : await this.#files.load(sidecarFileName(segment.fileName));
    const sidecar = bytes && decodeSidecar(bytes, segment, this.#intervalBytes);
    if (sidecar && matchesSegment(sidecar, segment)) return sidecar.index;
    if (isTiered) return await this.#rebuild(segment, this.#tier.bytesOf(segment));
    if (await this.#files.exists(segment.fileName)) return await this.#rebuild(segment, this.#files);
    throw new JournalError('CORRUPT', `segment file ${segment.fileName} is missing; restore it from a backup`);
  }

  /** Rebuilds the index by scanning the segment, if the sidecar is missing or corrupt. */
  async #rebuild(segment: Segment, from: SegmentBytes): Promise<SparseIndex> {
    const index = new SparseIndex(this.#intervalBytes);
    for await (const step of scanSegment(from, segment, { from: 0, to: segment.bytes }))
      if (step.kind === 'batch') index.add(step.header.baseOffset, step.position, step.header.timestampMs);
    return index;
  }
}
