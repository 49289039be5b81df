// Finds the files that a disk no longer needs. Pure.

import type { Replica, SegmentRecord, ShardRecord } from '../model/meta-records.js';
import { isSameDisk } from '../model/replica-placement.js';
import { parseSegmentFileName, type SegmentName } from '../segment/segment.js';
import type { LoadedRegistry } from './journal-metadata-store.js';

/**
 * Returns the files of segments that the metadata can never list again, because they were trimmed, merged or rewritten.
 */
export function obsoleteFiles(names: readonly string[], loaded: LoadedRegistry): SegmentName[] {
  return filesWhere(names, loaded, isObsolete);
}

/**
 * Returns the surplus files: replicas that the metadata does not list, of segments that are fully replicated. A disk is
 * left with such a file when it drops out of a replica set. `keeps` protects replicas that may soon be listed.
 */
export function surplusFiles(
  names: readonly string[],
  loaded: LoadedRegistry,
  { replica: disk, keeps }: { readonly replica: Replica; readonly keeps: (file: SegmentName) => boolean },
): SegmentName[] {
  return filesWhere(names, loaded, (file, { replication = 1 }, segments) => {
    const record = segments.find(({ epoch, generation }) => epoch === file.epoch && generation === file.generation);
    if (record?.state !== 'closed') return false;
    if (isOnlyTiered(record)) return true;
    const isListed = record.replicas.some((replica) => isSameDisk(replica, disk));
    return record.replicas.length >= replication && !isListed && !keeps(file);
  });
}

/**
 * Returns whether the segment is only in the object store. No disk is ever listed for it again, even one that has
 * confirmed a replica.
 */
export function isOnlyTiered({ tier, replicas }: SegmentRecord): boolean {
  return tier !== undefined && replicas.length === 0;
}

function filesWhere(
  names: readonly string[],
  { shards, segments }: LoadedRegistry,
  goes: (file: SegmentName, shard: ShardRecord, segments: readonly SegmentRecord[]) => boolean,
): SegmentName[] {
  const byUid = new Map(shards.map(({ record }) => [record.uid, record]));
  return names.flatMap((name) => {
    const file = name.endsWith('.log') ? parseSegmentFileName(name) : undefined;
    const shard = file && byUid.get(file.shardUid);
    return file && shard && goes(file, shard, segments.get(file.shardUid) ?? []) ? [file] : [];
  });
}

/**
 * Returns whether the segment was replaced or removed. Returns false if the file's epoch or generation is newer than
 * the loaded metadata.
 */
function isObsolete(
  { epoch, generation }: SegmentName,
  shard: ShardRecord,
  segments: readonly SegmentRecord[],
): boolean {
  if (epoch > shard.epoch) return false;
  const record = segments.find((segment) => segment.epoch === epoch);
  return !record || generation < record.generation;
}
