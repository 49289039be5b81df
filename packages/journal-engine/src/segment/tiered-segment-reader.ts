// Reads segments from the object store.

import { errorMessage } from '@robustmq/stdx/coded-error';
import { StorageError } from '@robustmq/storage-adapter';
import type { TierLocation } from '../model/meta-records.js';
import { ObjectBlockCache } from './object-block-cache.js';
import type { ObjectStore } from './object-store.js';
import type { Segment } from './segment.js';
import type { SegmentBytes } from './segment-scan.js';
import { indexKey } from './tier-object-keys.js';

/** The size of one read request: large enough to amortize its latency, small enough for short reads. */
const BLOCK_BYTES = 512 * 1024;

export class TieredSegmentReader {
  readonly #store: ObjectStore | undefined;
  readonly #blocks: ObjectBlockCache | undefined;

  constructor(store: ObjectStore | undefined, { cacheBytes }: { cacheBytes: number }) {
    this.#store = store;
    this.#blocks = store && new ObjectBlockCache(store, { blockBytes: BLOCK_BYTES, cacheBytes });
  }

  get fetchedBytes(): number {
    return this.#blocks?.fetchedBytes ?? 0;
  }

  /** Returns a reader for scanSegment(). Throws StorageError UNAVAILABLE if this node has no object store. */
  bytesOf(segment: Segment): SegmentBytes {
    const location = this.#locationOf(segment);
    const blocks = this.#blocks;
    if (!blocks) throw notConfigured(segment);
    return { read: (_name, into, position) => blocks.read(location, into, position) };
  }

  /** Returns the stored sidecar, or undefined if it is missing. Throws StorageError UNAVAILABLE. */
  async sidecarOf(segment: Segment): Promise<Buffer | undefined> {
    if (!this.#store) throw notConfigured(segment);
    const key = indexKey(this.#locationOf(segment).objects);
    return await this.#store.read(key).catch((cause: unknown) => {
      throw new StorageError('UNAVAILABLE', `cannot read ${key} from the object store: ${errorMessage(cause)}`, {
        cause,
      });
    });
  }

  /** Evicts a segment's cached blocks after a checksum failure, so that the next reader fetches them again. */
  evict(segment: Segment): void {
    this.#blocks?.forget(this.#locationOf(segment).objects);
  }

  #locationOf(segment: Segment): TierLocation {
    if (!segment.tier) throw new StorageError('UNAVAILABLE', `${segment.fileName} is on no disk this node can reach`);
    return segment.tier;
  }
}

/** Returns whether readers use the object store, because the local file is missing or corrupt. */
export function isReadFromTier({ tier, isLocal, corrupt }: Segment): boolean {
  return tier !== undefined && (!isLocal || corrupt.length > 0);
}

function notConfigured({ baseOffset, endOffset }: Segment): StorageError {
  return new StorageError(
    'UNAVAILABLE',
    `offsets ${baseOffset} to ${endOffset - 1} are in an object store, but this node has none configured: restore the journal.tier setting`,
  );
}
