// Caches the label indexes of segments. An index is built by the first query, updated by later queries, and saved to a
// file once its segment is closed. Appends do not touch the indexes, so a shard that is never queried by key or tag has
// none.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { Offset } from '@robustmq/storage-adapter';
import { labelFileName, type Segment } from '../segment/segment.js';
import type { SegmentFiles } from '../segment/segment-file-handles.js';
import type { ShardLog } from '../shard/shard-log.js';
import type { ShardReader } from '../shard/shard-reader.js';
import { KeyTagIndex } from './key-tag-index.js';

/** The amount indexed per event-loop iteration. */
const PAGE = { maxRecords: 2048, maxBytes: 1 * MiB };

export interface LabelIndexesDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly files: SegmentFiles;
  readonly reader: ShardReader;
}

interface CachedIndex {
  index: KeyTagIndex | undefined;
  /** Whether the index file needs no write, because it was loaded from disk or a write was already attempted. */
  isWritten: boolean;
  readonly updates: SerialQueue;
}

export class KeyTagIndexCache {
  readonly #deps: LabelIndexesDeps;
  readonly #bytesMax: number;
  /** Least recently used first. Not an LRUCache: an index grows while cached, and one that is loading must stay. */
  readonly #cache = new Map<Segment, CachedIndex>();

  constructor(bytesMax: number, deps: LabelIndexesDeps) {
    this.#bytesMax = bytesMax;
    this.#deps = deps;
  }

  /** Returns the segment's index, updated to cover the records below the committed offset `to`. */
  async of(log: ShardLog, segment: Segment, to: number): Promise<KeyTagIndex> {
    const kept = this.#cache.get(segment) ?? { index: undefined, isWritten: false, updates: new SerialQueue() };
    this.#cache.delete(segment);
    this.#cache.set(segment, kept);
    const index = await kept.updates.run(async () => {
      kept.index ??= await this.#load(segment, kept);
      await this.#cover(log, kept.index, to);
      await this.#saveFile(log, segment, kept);
      return kept.index;
    });
    this.#evict(segment);
    return index;
  }

  async #load(segment: Segment, kept: CachedIndex): Promise<KeyTagIndex> {
    const bytes =
      segment.state === 'closed' && segment.isLocal && (await this.#deps.files.load(labelFileName(segment.fileName)));
    const index = bytes ? KeyTagIndex.decode(bytes, segment) : undefined;
    kept.isWritten = index !== undefined;
    return index ?? new KeyTagIndex(segment.baseOffset);
  }

  async #cover(log: ShardLog, index: KeyTagIndex, to: number): Promise<void> {
    const { reader, clock } = this.#deps;
    index.coverTo(Math.min(log.logStart, to)); // skip trimmed records
    while (index.upTo < to) {
      const { upTo } = index;
      // an offset within the segment
      const page = await reader.read(log, { from: index.upTo as Offset, ...PAGE }, { to });
      for (const record of page.records) index.add(record);
      index.coverTo(page.next);
      assert(index.upTo > upTo, 'a read below the end makes progress');
      if (index.upTo < to) await new Promise<void>((resolve) => clock.setImmediate(resolve));
    }
  }

  /** Saves the index of a closed segment. If that fails, the index is rebuilt after a restart. */
  async #saveFile(log: ShardLog, segment: Segment, kept: CachedIndex): Promise<void> {
    const { files, logger } = this.#deps;
    const isDue = !kept.isWritten && segment.state === 'closed' && segment.isLocal && segment.corrupt.length === 0;
    if (!isDue || kept.index?.upTo !== segment.endOffset || !log.segments.includes(segment)) return;
    kept.isWritten = true;
    const name = labelFileName(segment.fileName);
    try {
      await files.replace(name, kept.index.encode(segment));
      // retention or compaction removed the segment meanwhile
      if (!log.segments.includes(segment)) await files.remove([name]);
    } catch (error) {
      logger.warn(
        { file: name },
        `cannot save the key and tag index of a segment, so it will be rebuilt after a restart: ${errorMessage(error)}`,
      );
    }
  }

  #evict(used: Segment): void {
    let bytes = 0;
    for (const { index } of this.#cache.values()) bytes += index?.memoryBytes ?? 0;
    for (const [segment, { index }] of this.#cache) {
      if (bytes <= this.#bytesMax) return;
      if (segment === used || !index) continue;
      bytes -= index.memoryBytes;
      assert(bytes >= 0, 'the index memory count is not negative');
      this.#cache.delete(segment);
    }
  }
}
