// The journal's keys and records in the metadata store. Records are JSON, so that any client of the store can read
// them.
//
//   journal/nodes/<nodeId>                     JournalNodeRecord
//   journal/next-uid                           the next shard uid to allocate, in decimal
//   journal/shards/<name>                      ShardRecord
//   journal/segments/<uid>/<epoch>             SegmentRecord; both numbers have ten digits, so that keys sort
//   journal/tombstones/<nodeId>/<fileName>     a segment file that the node must delete; epoch 0, which no
//                                              segment has, means all files of a deleted shard
//   journal/tier-tombstones/<objects>          TierTombstone: the objects of a removed segment, until they are deleted
//   journal/live/<nodeId>                      LiveRecord, attached to the node's lease
//   journal/progress/<nodeId>/<incarnation>    DiskProgress
//   journal/auditor                            the node id of the auditor, attached to its lease
//   journal/take-overs/<nodeId>/<shard>        a request for the node to take over the shard
//   journal/offsets/<group>/<shard>            a consumer group's committed offset; the group is percent-encoded
//                                              (offset-entries.ts)
//                                              or, if that is too long, `%` and its SHA-256 in hexadecimal
//   journal/generations/<group>                the group's highest generation, in decimal; the group as above
//   journal/claimed-epoch                      the highest epoch claimed by an exclusive writer, in decimal
//   journal/claims                             the highest epoch claimed by each named, concurrent writer
//   journal/newest-offsets                     rewritten by each offset commit of an exclusive or unclaimed writer
//   journal/newest-offsets/<writer>            the same for a named writer; holds the lowest epoch that may commit
//   journal/offset-contention                  rewritten by a process whose offset commits keep conflicting
//   journal/given-up/<incarnation>             GivenUpDisk: a disk declared lost, never accepted again
//   journal/lost/<uid>/<offset>                LostRange: offsets that only lost disks held
//   journal/recovered                          RecoveryRecord: permits fewer replicas while there are few nodes
//   journal/replication                        ReplicationPolicy: the operator's inputs to replica placement

import { createHash } from 'node:crypto';
import { assert } from '@robustmq/stdx/assert';
import type { ShardConfig, ShardId } from '@robustmq/storage-adapter';
import { JournalError } from './errors.js';
import type { RetentionPause } from './retention-pauses.js';

/** The metadata store's key limit, in bytes. These keys are ASCII. */
const KEY_LENGTH_MAX = 4_096;
const SHARD_LENGTH_MAX = 255;
const OFFSETS = 'journal/offsets/';
const GENERATIONS = 'journal/generations/';
/** The longest group name that fits into a generation key. */
const GROUP_LENGTH_MAX = KEY_LENGTH_MAX - GENERATIONS.length;
/** The longest group name that fits into an offset key with any shard name. */
const GROUP_LENGTH_SAFE = KEY_LENGTH_MAX - OFFSETS.length - '/'.length - SHARD_LENGTH_MAX;

const hashOfGroup = (group: string): string => `%${createHash('sha256').update(group).digest('hex')}`;

function nameOfGroup(group: string): string {
  const encoded = encodeURIComponent(group);
  return encoded.length <= GROUP_LENGTH_MAX ? encoded : hashOfGroup(group);
}

export const JOURNAL_KEYS = {
  nextUid: 'journal/next-uid',
  claimedEpoch: 'journal/claimed-epoch',
  claims: 'journal/claims',
  /** The common prefix of the two previous keys. */
  allClaims: 'journal/claim',
  nodes: 'journal/nodes/',
  node: (nodeId: number) => `journal/nodes/${nodeId}`,
  shards: 'journal/shards/',
  shard: (name: string) => `journal/shards/${name}`,
  segments: 'journal/segments/',
  segmentsOf: (uid: number) => `journal/segments/${tenDigits(uid)}/`,
  segment: (uid: number, epoch: number) => `journal/segments/${tenDigits(uid)}/${tenDigits(epoch)}`,
  live: 'journal/live/',
  liveNode: (nodeId: number) => `journal/live/${nodeId}`,
  /** Reports of unreachable nodes, one key per node and client. The value is the client's node id, if it has one. */
  unreached: 'journal/unreached/',
  unreachedBy: (nodeId: number, client: string) => `journal/unreached/${nodeId}/${client}`,
  progress: 'journal/progress/',
  progressOf: ({ node, incarnation }: Replica) => `journal/progress/${node}/${incarnation}`,
  auditor: 'journal/auditor',
  takeOvers: (nodeId: number) => `journal/take-overs/${nodeId}/`,
  tombstones: (nodeId: number) => `journal/tombstones/${nodeId}/`,
  tierTombstones: 'journal/tier-tombstones/',
  newestOffsets: 'journal/newest-offsets',
  offsetContention: 'journal/offset-contention',
  offsets: OFFSETS,
  newestOffsetsOf: (writer: string) => `journal/newest-offsets/${writer}`,
  offset: offsetKey,
  givenUp: 'journal/given-up/',
  lost: 'journal/lost/',
  lostRange: (uid: number, from: number) => `journal/lost/${tenDigits(uid)}/${from}`,
  recovered: 'journal/recovered',
  policy: 'journal/replication',
  /** The common prefix of the two previous keys. */
  recoveredAndPolicy: 'journal/re',
  generationOf: (group: string) => GENERATIONS + nameOfGroup(group),
} as const;

function offsetKey(group: string, shard: ShardId): string {
  const key = `${OFFSETS}${nameOfGroup(group)}/${shard}`;
  return key.length <= KEY_LENGTH_MAX ? key : `${OFFSETS}${hashOfGroup(group)}/${shard}`;
}

/**
 * Returns the key prefixes of a group's offsets. A long group name may fit into a key only together with a short shard
 * name. Such a group has two prefixes, one plain and one hashed.
 */
export function offsetPrefixesOf(group: string): readonly string[] {
  const name = nameOfGroup(group);
  const names = name.length <= GROUP_LENGTH_SAFE ? [name] : [name, hashOfGroup(group)];
  return names.map((each) => `${OFFSETS}${each}/`);
}

/**
 * Identifies a disk of a node. A replaced or wiped disk has a new incarnation, and never votes on the old disk's
 * segments.
 */
export interface Replica {
  readonly node: number;
  readonly incarnation: string;
}

/** `drains`: the node gets no new segments, and its existing ones move to other nodes. */
export type NodeMode = 'serves' | 'drains';

export interface JournalNodeRecord {
  /** The incarnation of the node's first disk. */
  readonly incarnation: string;
  /** All disks of the node, including missing ones. Absent in records from single-disk versions. */
  readonly disks?: readonly KnownDisk[];
  /** Defaults to `serves`. */
  readonly mode?: NodeMode;
  /** Set if the node was removed from the cluster, so that peers may continue without it. */
  readonly isAway?: true;
  /**
   * Set if JournalOptions.twoNodePolicy is `continue`, or with `isFactorCapped`. If all nodes have it, the replica count
   * is capped at their number, and one of two continues alone.
   */
  readonly leftAlone?: 'goes on';
  /** Limits `leftAlone` to the cap: neither of two nodes continues alone. */
  readonly waitsForPeer?: true;
  readonly zone?: string;
  /** The node's `replicationFactor` option, or 1 if unset. Absent if its version ignores zones and the ReplicationPolicy. */
  readonly configuredFactor?: number;
}

/** The operator's inputs to replica placement. Writers and the re-replication controller converge on them. */
export interface ReplicationPolicy {
  /** The replication factor of existing and new shards. It overrides the nodes' options. */
  readonly replicationFactor?: number | undefined;
  /**
   * `nodes`: the server has derived `replicationFactor` from its journal nodes, and may raise it. `operator`: the shards
   * must keep their factor, although `replicationFactor` is unset. A factor without a source is the operator's.
   */
  readonly factorSource?: 'nodes' | 'operator' | undefined;
  /** Set until the replicas are evenly distributed. */
  readonly rebalance?: true | undefined;
  /** Overrides `repairBytesPerSecond` until all replicas are in place. */
  readonly bytesPerSecond?: number | undefined;
}

export interface KnownDisk {
  readonly incarnation: string;
  /** The disk's last known directory, for messages. */
  readonly directory: string;
}

/** What a disk has reported about its contents (disk/rollback-detector.ts). */
export interface DiskProgress {
  /** All frames of the disk's WAL below this sequence were durable. */
  readonly sequence: number;
  /** The segments, as `<uid>/<epoch>`, of which the disk has less than it may have acknowledged. */
  readonly incomplete: readonly string[];
}

export interface ShardWriter {
  readonly node: number;
  readonly token: string;
}

/**
 * The state that a live node reports. The top-level fields describe the node's first healthy disk. If the node has
 * several healthy disks, `disks` lists them all.
 */
export interface LiveRecord extends LiveDisk {
  readonly disks?: readonly LiveDisk[];
  /** Repeats JournalNodeRecord.zone, which an older version drops when it rewrites that record. */
  readonly zone?: string;
  /** The live nodes that this one cannot reach. */
  readonly unreachable?: readonly number[];
}

export interface LiveDisk {
  readonly incarnation: string;
  readonly freeBytes: number;
  /** The number of shards that the node writes to this disk. */
  readonly leads: number;
  /**
   * The number of open segments on this disk, including follower replicas. Absent in records from single-disk versions.
   */
  readonly open?: number;
  /** Set if the disk currently accepts no records, because it is full or hung. */
  readonly full?: true;
  /** Set if the disk is hung (`now`) or was hung recently (`before`). Distinguishes a hang from a lack of space. */
  readonly hangs?: 'now' | 'before';
}

export interface ShardRecord {
  readonly name: string;
  readonly uid: number;
  readonly config: ShardConfig;
  /** The highest epoch ever assigned to a writer of this shard. */
  readonly epoch: number;
  /** The replication factor of the open segment. Absent for an unreplicated shard. */
  readonly replication?: number;
  /**
   * The node that assigned the epoch, and a token. The token is unique to the node instance and the attempt, so that no
   * node mistakes another node's change for its own.
   */
  readonly writer?: ShardWriter;
  /** The highest epoch with which an exclusive writer has claimed the shard (writer-fencing.ts), if any. */
  readonly claimedEpoch?: number;
  /** The highest epoch claimed by each named, concurrent writer. */
  readonly claims?: Readonly<Record<string, number>>;
  readonly logStart: number;
  /** The number of offsets beyond the durable end that readers may have seen (shard/offset-reservation.ts). */
  readonly reservedOffsets?: number;
  /** The periods that the shard spent in a backup, oldest first. */
  readonly pauses?: readonly RetentionPause[];
  /** Set if the shard's user reclaims records, so that the size limit must wait for that. */
  readonly isReclaimed?: boolean;
}

/**
 * Returns whether the shard uses the replication protocol, so that any node can take it over. It still does after its
 * factor was lowered to 1.
 */
export function isReplicated({ replication = 1, writer }: Pick<ShardRecord, 'replication' | 'writer'>): boolean {
  return replication > 1 || writer !== undefined;
}

/** Whether the shard acknowledges records before they are durable. A replicated shard never does. */
export function isRelaxed(record: Pick<ShardRecord, 'config' | 'replication'>): boolean {
  return record.config.durability?.kind === 'relaxed' && !isReplicated(record);
}

/** A disk that an operator has declared permanently lost. */
export interface GivenUpDisk {
  readonly node: number;
  /** The disk's last known directory, for messages. */
  readonly directory: string;
  readonly atMs: number;
}

/** An offset range of a shard that no disk has any more. Readers skip it. */
export interface LostRange {
  readonly shard: string;
  readonly from: number;
  /** The next offset that may have a record. */
  readonly to: number;
  /** `unknown`: the lost records end at or before `to`. */
  readonly end: 'known' | 'unknown';
  readonly atMs: number;
  /**
   * `rollback`: disks lost data, and no remaining one is known to have all acknowledged records. `divergence`: a disk
   * returned with records that the cluster had continued without. `lostDisk`: a node has started without the only disk
   * that had them. Absent if their nodes were declared lost.
   */
  readonly cause?: 'rollback' | 'divergence' | 'lostDisk';
  /** Set if a replica has survived the disks that were declared lost, and may have all their records. */
  readonly isPossible?: boolean;
  /** After a divergence, the node and the file that keep the records. */
  readonly node?: number;
  readonly file?: string;
}

/** Marks a cluster that was recovered from its surviving nodes. */
export interface RecoveryRecord {
  readonly atMs: number;
}

/**
 * The location of a closed segment in the object store (segment/tier-object-keys.ts). Recorded only after the objects
 * have been read back and verified.
 */
export interface TierLocation {
  /** The key prefix of the objects. */
  readonly objects: string;
  /** The size of each object in bytes. The last object holds the remainder. */
  readonly partBytes: number;
}

export interface SegmentRecord {
  readonly epoch: number;
  /**
   *   prepared  registered in advance, so that the writer can roll without waiting; base is not yet known
   *   open      accepts batches from the writer of this epoch
   *   closed    end, bytes and digest are final
   */
  readonly state: 'prepared' | 'open' | 'closed';
  readonly base: number;
  readonly generation: number;
  /**
   * For an open segment, the fixed replica set with the writer first. For a closed segment, the disks that hold the
   * complete segment. Empty if the segment is only in the object store.
   */
  readonly replicas: readonly Replica[];
  /** Open segments only. `all`: some replicas were declared lost, so every remaining replica must vote on the end. */
  readonly votes?: 'all';
  readonly end?: number;
  readonly bytes?: number;
  readonly digest?: number;
  readonly firstTimestampMs?: number;
  readonly lastTimestampMs?: number;
  /** Closed segments only. */
  readonly tier?: TierLocation;
  /** The highest generation that a compaction has started. Defaults to `generation`. */
  readonly begun?: number;
  /** The append time of the oldest tombstone that compaction left in the segment, if any. */
  readonly oldestTombstoneMs?: number;
}

/** A metadata record with the revision that a transaction compares. */
export interface Registered<Value> {
  readonly record: Value;
  readonly revision: number;
}

type MetaRecord =
  | JournalNodeRecord
  | LiveRecord
  | ShardRecord
  | SegmentRecord
  | TierTombstone
  | DiskProgress
  | GivenUpDisk
  | LostRange
  | RecoveryRecord
  | ReplicationPolicy;

export function encodeRecord(record: MetaRecord): Buffer {
  return Buffer.from(JSON.stringify(record));
}

/** The objects of a removed segment, with that segment's size and digest. */
export interface TierTombstone extends TierLocation {
  readonly bytes: number;
  readonly digest: number;
}

/** Compares two records by their JSON. Both must have been built or decoded with the same field order. */
export function isSameRecord<Value extends ShardRecord | SegmentRecord>(a: Value, b: Value): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

export function decodeShard(key: string, value: Buffer): ShardRecord {
  const record = parse(key, value) as Partial<ShardRecord>; // validated below
  if (typeof record.name !== 'string' || !isCount(record.uid) || !isCount(record.epoch) || !isCount(record.logStart))
    throw unreadable(key);
  if (!record.config) throw unreadable(key);
  // Version 0.3.0 accepted a configuration without a cleanup policy.
  const config = typeof record.config.cleanup === 'string' ? record.config : { ...record.config, cleanup: 'delete' };
  return { ...record, config } as ShardRecord; // validated above
}

export function decodeSegment(key: string, value: Buffer): SegmentRecord {
  const record = parse(key, value) as Partial<SegmentRecord>; // validated below
  if (!isCount(record.epoch) || !isCount(record.base) || !isCount(record.generation)) throw unreadable(key);
  const { state } = record;
  if (state !== 'prepared' && state !== 'open' && state !== 'closed') throw unreadable(key);
  if (state === 'closed' && (!isCount(record.end) || !isCount(record.bytes) || !isCount(record.digest)))
    throw unreadable(key);
  const { tier } = record;
  if (tier && (typeof tier.objects !== 'string' || !isCount(tier.partBytes) || tier.partBytes === 0))
    throw unreadable(key);
  return record as SegmentRecord; // validated above
}

export function decodeTierTombstone(key: string, value: Buffer): TierTombstone {
  const { objects, partBytes, bytes, digest } = parse(key, value) as Partial<TierTombstone>; // validated below
  if (typeof objects !== 'string' || !isCount(partBytes) || partBytes === 0 || !isCount(bytes) || !isCount(digest))
    throw unreadable(key);
  return { objects, partBytes, bytes, digest };
}

export function decodeNode(key: string, value: Buffer): JournalNodeRecord {
  const record = parse(key, value) as Partial<JournalNodeRecord>; // validated below
  if (typeof record.incarnation !== 'string') throw unreadable(key);
  const { incarnation, disks, leftAlone, zone, configuredFactor } = record;
  if (disks && !(Array.isArray(disks) && disks.every((disk) => typeof disk?.incarnation === 'string')))
    throw unreadable(key);
  return {
    incarnation,
    ...(record.mode && { mode: record.mode === 'drains' ? 'drains' : 'serves' }),
    ...(disks ? { disks } : {}),
    ...(record.isAway === true ? { isAway: true } : {}),
    ...(leftAlone === 'goes on' ? { leftAlone } : {}),
    ...(record.waitsForPeer === true ? { waitsForPeer: true } : {}),
    ...(typeof zone === 'string' ? { zone } : {}),
    ...(isCount(configuredFactor) ? { configuredFactor } : {}),
  };
}

export function decodeProgress(key: string, value: Buffer): DiskProgress {
  const { sequence, incomplete } = parse(key, value) as Partial<DiskProgress>; // validated below
  if (!isCount(sequence) || !Array.isArray(incomplete)) throw unreadable(key);
  return { sequence, incomplete };
}

export function decodePolicy(key: string, value: Buffer): ReplicationPolicy {
  const record: ReplicationPolicy = parse(key, value);
  const { replicationFactor = 1, bytesPerSecond = 1 } = record;
  if (![replicationFactor, bytesPerSecond].every((number) => isCount(number) && number > 0)) throw unreadable(key);
  return record;
}

export function disksOf({ incarnation, disks }: JournalNodeRecord): readonly KnownDisk[] {
  return disks ?? [{ incarnation, directory: 'its only directory' }];
}

export function decodeLive(key: string, value: Buffer): LiveRecord {
  const record = parse(key, value) as Partial<LiveRecord>; // validated below
  for (const disk of [record, ...(Array.isArray(record.disks) ? record.disks : [])])
    if (typeof disk?.incarnation !== 'string' || !isCount(disk.freeBytes) || !isCount(disk.leads))
      throw unreadable(key);
  if (record.unreachable !== undefined && !Array.isArray(record.unreachable)) throw unreadable(key);
  return record as LiveRecord; // validated above
}

export function decodeGivenUp(key: string, value: Buffer): GivenUpDisk {
  const record = parse(key, value) as Partial<GivenUpDisk>; // validated below
  if (!isCount(record.node) || typeof record.directory !== 'string') throw unreadable(key);
  return record as GivenUpDisk; // the required fields are validated above
}

export function decodeLost(key: string, value: Buffer): LostRange {
  const record = parse(key, value) as Partial<LostRange>; // validated below
  if (typeof record.shard !== 'string' || !isCount(record.from) || !isCount(record.to)) throw unreadable(key);
  return record as LostRange; // the required fields are validated above
}

function parse(key: string, value: Buffer): object {
  try {
    const parsed: unknown = JSON.parse(value.toString());
    if (typeof parsed === 'object' && parsed !== null) return parsed;
  } catch (cause) {
    throw unreadable(key, cause);
  }
  throw unreadable(key);
}

// isSafeInteger() does not narrow the type.
const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0;

const unreadable = (key: string, cause?: unknown) =>
  new JournalError(
    'CORRUPT',
    `the metadata record ${key} cannot be read; it may have been written by another version`,
    { cause },
  );

function tenDigits(value: number): string {
  assert(value >= 0 && value < 10 ** 10, 'a number in a key has at most ten digits, so that keys sort', value);
  return String(value).padStart(10, '0');
}
