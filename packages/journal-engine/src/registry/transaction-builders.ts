// Conditions and operations for the journal's metadata transactions.

import { MetaError, type Operation } from '@robustmq/meta-raft/client';
import { type CodedError, errorMessage } from '@robustmq/stdx/coded-error';
import { StorageError } from '@robustmq/storage-adapter';
import { JournalError } from '../model/errors.js';
import { encodeRecord, JOURNAL_KEYS, type Replica, type SegmentRecord } from '../model/meta-records.js';
import { parseSegmentFileName, segmentFileName } from '../segment/segment.js';
import { toStorageError } from './metadata-error-mapping.js';

/** Stays below etcd's default limit per transaction, because the journal must also run on etcd. */
export const OPERATIONS_MAX = 120;

/** A file that a node must delete. */
export interface Tombstone {
  readonly node: number;
  readonly file: string;
}

/** Returns a tombstone for each replica of a segment. */
export function tombstonesOf(
  shardUid: number,
  {
    epoch,
    generation,
    replicas,
  }: Pick<SegmentRecord, 'epoch' | 'generation'> & { readonly replicas: readonly Pick<Replica, 'node'>[] },
): Tombstone[] {
  const file = segmentFileName({ shardUid, epoch, generation });
  return replicas.map(({ node }) => ({ node, file }));
}

/**
 * Returns the tombstone name that covers all files of a deleted shard, including segments trimmed earlier. The name
 * uses epoch 0, which no segment has. An older version therefore finds no such file and just clears the tombstone.
 */
export function shardTombstoneName(shardUid: number): string {
  return segmentFileName({ shardUid, epoch: 0, generation: 0 });
}

/** Returns the uids of the shards that have a whole-shard tombstone. */
export function deletedShards(tombstones: readonly string[]): ReadonlySet<number> {
  const keys = tombstones.flatMap((name) => parseSegmentFileName(name) ?? []);
  return new Set(keys.filter(({ epoch }) => epoch === 0).map(({ shardUid }) => shardUid));
}

export const putTombstone = ({ node, file }: Tombstone): Operation => ({
  put: { key: JOURNAL_KEYS.tombstones(node) + file, value: Buffer.alloc(0) },
});

/** The fields of a segment, or of its record, that describe its objects. */
export type TieredContent = { readonly [Field in 'tier' | 'bytes' | 'digest']?: SegmentRecord[Field] | undefined };

/** Returns the operation that records a removed segment's objects for deletion, or none if it has no objects. */
export function putTierTombstone({ tier, bytes = 0, digest = 0 }: TieredContent): Operation[] {
  if (!tier) return [];
  return [
    { put: { key: JOURNAL_KEYS.tierTombstones + tier.objects, value: encodeRecord({ ...tier, bytes, digest }) } },
  ];
}

/** Returns how many leading segments one transaction can remove, given each segment's replica count. */
export function countPerTransaction(copies: readonly number[]): number {
  let operations = 1; // the shard record, or the replacement segment
  const tooMany = copies.findIndex((count) => {
    operations += 1 + count;
    return operations > OPERATIONS_MAX;
  });
  return tooMany < 0 ? copies.length : tooMany;
}

/**
 * Converts metadata client errors to UNAVAILABLE. A retry is safe, because the change either was not applied or is
 * idempotent.
 */
export async function withMetaErrors<T>(act: () => Promise<T>): Promise<T> {
  try {
    return await act();
  } catch (error) {
    if (error instanceof JournalError || error instanceof StorageError) throw error;
    if (error instanceof MetaError && error.code === 'FENCED') throw toStorageError(error);
    const code = (error as Partial<CodedError>).code ?? 'no code'; // any thrown value
    throw new JournalError('UNAVAILABLE', `the metadata service did not respond (${code}): ${errorMessage(error)}`, {
      cause: error,
    });
  }
}
