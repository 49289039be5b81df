// Builds a writable shard from its metadata records and the local segments after a takeover.

import { assert } from '@robustmq/stdx/assert';
import { parseShardId } from '@robustmq/storage-adapter';
import { StoredProducers } from '../batch/producer-table.js';
import type { NodeDiskSet } from '../disk/node-disk-set.js';
import type { SegmentRecord } from '../model/meta-records.js';
import { readWholeSegment } from '../replica/read-whole-segment.js';
import type { RemoteSegmentReader } from '../replica/remote-segment-reader.js';
import { decodeSidecar, matchesSegment } from '../segment/index-sidecar.js';
import { Segment, sidecarFileName } from '../segment/segment.js';
import type { SegmentFiles } from '../segment/segment-file-handles.js';
import type { TieredSegmentReader } from '../segment/tiered-segment-reader.js';
import type { ShardLogState } from '../shard/shard-log-initial-state.js';
import type { TakenShard } from './writer-takeover.js';

export interface AssemblyDeps {
  readonly disks: NodeDiskSet;
  readonly files: SegmentFiles;
  readonly remote: RemoteSegmentReader;
  readonly tier: TieredSegmentReader;
  readonly producersMax: number;
  readonly indexIntervalBytes: number;
}

export async function assembleShard(taken: TakenShard, deps: AssemblyDeps): Promise<ShardLogState> {
  const { record } = taken.registered;
  const closed = taken.segments.slice(0, -1).map((segment) => closedSegment(record.uid, segment, deps));
  // The batches that this node received as a follower are not in the tail cache. They must be flushed before they can
  // be read.
  if (closed.some(({ isLocal, writtenBytes, bytes }) => isLocal && writtenBytes < bytes)) await deps.disks.flush();
  assert(taken.open.epoch === record.epoch, 'the open segment has the epoch of its writer');
  const open = new Segment({ shardUid: record.uid, epoch: taken.open.epoch, generation: 0 }, taken.open.base);
  const producers = new StoredProducers(deps.producersMax);
  const last = closed.at(-1);
  assert(last === undefined || last.endOffset <= open.baseOffset, 'segments do not overlap');
  // After a hole the producer table is unknown, so each producer's next batch is treated as its first.
  if (last && !isHole(last)) await loadProducers(last, producers, deps);
  return {
    id: parseShardId(record.name),
    uid: record.uid,
    config: record.config,
    logStart: record.logStart,
    segments: [...closed, open],
    producers,
  };
}

/** Returns the local replica if it is complete and intact, otherwise a segment that is read remotely. */
export function closedSegment(
  shardUid: number,
  record: SegmentRecord,
  { disks, remote, indexIntervalBytes }: AssemblyDeps,
): Segment {
  const { epoch, generation, replicas } = record;
  const here = disks.listed(record)?.store.find({ shardUid, epoch, generation });
  const segment =
    here?.isClosed && !here.isCorrupt ? here.segment : remoteSegment(shardUid, record, indexIntervalBytes);
  segment.noteRecord(record);
  segment.noteHolders(remote.holdersOf(segment, replicas));
  return segment;
}

function remoteSegment(shardUid: number, record: SegmentRecord, indexIntervalBytes: number): Segment {
  const segment = Segment.closed(shardUid, record);
  segment.noteElsewhere();
  if (isHole(segment)) segment.startIndex(indexIntervalBytes);
  return segment;
}

/** Returns whether the segment is a hole: it covers offsets that were lost, and has no data anywhere. */
const isHole = ({ bytes, baseOffset, endOffset }: Segment) => bytes === 0 && endOffset > baseOffset;

/** Loads the producer table as of the end of the segment. */
async function loadProducers(segment: Segment, producers: StoredProducers, deps: AssemblyDeps): Promise<void> {
  if (segment.isLocal && segment.producersAtEnd) return producers.restore(segment.producersAtEnd);
  if (segment.isLocal) {
    const bytes = await deps.files.load(sidecarFileName(segment.fileName));
    const sidecar = bytes && decodeSidecar(bytes, segment, deps.indexIntervalBytes);
    if (sidecar && matchesSegment(sidecar, segment)) return producers.restore(sidecar.producers);
  }
  try {
    for await (const { header, batch } of readWholeSegment(segment, deps)) {
      producers.take(header, batch);
      if (segment.generation > 0) return; // the opening batch of a compacted segment has the final table
    }
  } catch (error) {
    if (!segment.isLocal) throw error;
    // The segment is corrupt here, and no other replica is intact. Appends continue with an incomplete producer table.
  }
}
