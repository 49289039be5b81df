import { FilterOffsets } from '../../sessions/delivery/filter-offsets.js';

interface OfflineReader {
  /** Returns the offset from which the group relies on the offline index, or undefined if it is online. */
  offlineSince(shard: number): number | undefined;
}

/** The offsets of the messages queued for a filter's offline share groups. Each group reads them from its own start. */
export class GroupOffsets<Reader extends OfflineReader> extends FilterOffsets {
  /** The backlogs of all groups with this filter. */
  readonly readers = new Set<Reader>();

  /** Takes one step, because a group that is restored between two steps could need lower offsets. */
  lower(offsets: Map<number, number>): Iterable<void> {
    for (const reader of this.readers)
      for (const [shard, offset] of offsets) offsets.set(shard, Math.min(offset, reader.offlineSince(shard) ?? offset));
    return [];
  }
}
