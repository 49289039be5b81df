// Uploads a local closed segment to the object store and verifies it.
//
// Invariants:
//   - An upload succeeds only after it has been read back and every batch checksum and the segment digest match,
//     whatever the store responded to the writes.
//   - Only one part is in memory at a time.

import { assert } from '@robustmq/stdx/assert';
import { StoredProducers } from '../batch/producer-table.js';
import { JournalError } from '../model/errors.js';
import type { TierLocation } from '../model/meta-records.js';
import type { IndexCache } from '../segment/index-cache.js';
import { decodeSidecar, encodeSidecar, matchesSegment } from '../segment/index-sidecar.js';
import { ObjectBlockCache } from '../segment/object-block-cache.js';
import type { ObjectStore } from '../segment/object-store.js';
import { type Segment, sidecarFileName } from '../segment/segment.js';
import type { SegmentFiles } from '../segment/segment-file-handles.js';
import { allBytesOf } from '../segment/segment-scan.js';
import { indexKey, partKey } from '../segment/tier-object-keys.js';
import { verifySegment } from '../segment/verify-segment.js';

export interface SegmentUploaderDeps {
  readonly store: ObjectStore;
  readonly files: SegmentFiles;
  readonly indexes: IndexCache;
  readonly indexIntervalBytes: number;
  readonly isStopped: () => boolean;
}

export class SegmentUploader {
  readonly #deps: SegmentUploaderDeps;

  constructor(deps: SegmentUploaderDeps) {
    this.#deps = deps;
  }

  /**
   * Returns `stored` after a successful verification, or `damaged` if the local file is corrupt. Throws StorageError if
   * the store fails, JournalError CORRUPT if the data read back differs, and JournalError UNAVAILABLE if the journal is
   * closing.
   */
  async upload(segment: Segment, location: TierLocation): Promise<'stored' | 'damaged'> {
    const { store } = this.#deps;
    const source = allBytesOf(segment, this.#deps.files);
    assert(segment.state === 'closed' && location.partBytes > 0, 'only closed segments are uploaded');
    for (let part = 0; part * location.partBytes < segment.bytes; part++) {
      if (this.#deps.isStopped()) throw new JournalError('UNAVAILABLE', 'the journal is closing');
      const from = part * location.partBytes;
      const bytes = Buffer.alloc(Math.min(location.partBytes, segment.bytes - from));
      const read = await source.read(segment.fileName, bytes, from);
      if (read < bytes.length) return 'damaged';
      await this.#put(partKey(location.objects, part), bytes);
    }
    const sidecar = await this.#sidecar(segment);
    await this.#put(indexKey(location.objects), sidecar);
    if ((await this.#verify(segment, location)) === 'damaged') return 'damaged';
    const stored = await store.read(indexKey(location.objects));
    if (!stored?.equals(sidecar)) throw corruptUpload(location);
    return 'stored';
  }

  /** Stores an object. After a lost response, checks whether the object exists. */
  async #put(key: string, bytes: Buffer): Promise<void> {
    const { store } = this.#deps;
    try {
      await store.put(key, bytes);
    } catch (error) {
      const { code } = error as { code?: unknown }; // any thrown value
      const isThere = code === 'UNKNOWN_OUTCOME' && (await store.read(key, { from: 0, bytes: 1 })) !== undefined;
      if (!isThere) throw error;
    }
  }

  async #verify(segment: Segment, location: TierLocation): Promise<'stored' | 'damaged'> {
    const once = { blockBytes: location.partBytes, cacheBytes: location.partBytes }; // only one part in memory at a time
    const blocks = new ObjectBlockCache(this.#deps.store, once);
    const { bytes, digest, endOffset: end } = segment;
    const record = { bytes, digest, end };
    const there = { read: (_name: string, into: Uint8Array, at: number) => blocks.read(location, into, at) };
    if (await verifySegment(there, segment, record)) return 'stored';
    if (await verifySegment(allBytesOf(segment, this.#deps.files), segment, record)) throw corruptUpload(location);
    return 'damaged';
  }

  /**
   * Returns the local sidecar. Rebuilds a missing one without the producer table, which only the newest segment needs.
   */
  async #sidecar(segment: Segment): Promise<Buffer> {
    const { files, indexes, indexIntervalBytes } = this.#deps;
    const bytes = await files.load(sidecarFileName(segment.fileName));
    const sidecar = bytes && decodeSidecar(bytes, segment, indexIntervalBytes);
    if (bytes && sidecar && matchesSegment(sidecar, segment)) return bytes;
    return encodeSidecar(segment, await indexes.of(segment), new StoredProducers(1).encode());
  }
}

function corruptUpload({ objects }: TierLocation): JournalError {
  return new JournalError('CORRUPT', `the data read back from the object store differs from the upload ${objects}`);
}
