// The disks of one node. Finds the disk that holds a segment and selects the disk for the next one.

import { assert } from '@robustmq/stdx/assert';
import type { DiskStatus } from '../model/disk-state.js';
import type { LiveRecord, Replica, SegmentRecord } from '../model/meta-records.js';
import { isSameDisk, withMostSpace } from '../model/replica-placement.js';
import type { SegmentKey } from '../model/replica-transport.js';
import type { LocalReplica } from '../replica/local-replica.js';
import type { Segment } from '../segment/segment.js';
import type { HomeDisk } from '../shard/open-shard-handles.js';
import type { JournalDisk } from './journal-disk.js';
import type { FailedDisk } from './missing-disk-check.js';

/** The state of a disk, for status output. */
export interface DiskReport {
  readonly directory: string;
  readonly status: DiskStatus;
  readonly freeBytes: number;
  /** The number of shards that this node writes to the disk. */
  readonly shards: number;
}

export interface MissingDisks {
  /** The disks that could not be opened at startup. */
  readonly failed: readonly FailedDisk[];
  /** Whether all registered disks of this node are present. */
  readonly isComplete: boolean;
}

export class NodeDiskSet {
  readonly all: readonly JournalDisk[];
  readonly #failed: readonly FailedDisk[];
  readonly #isComplete: boolean;

  constructor(all: readonly JournalDisk[], { failed, isComplete }: MissingDisks) {
    assert(new Set(all.map(({ replica }) => replica.incarnation)).size === all.length, 'the disks are distinct');
    this.all = all;
    this.#failed = failed;
    this.#isComplete = isComplete;
  }

  /** Whether all disks of this node are present and healthy. Only then can a tombstone be applied to all of them. */
  get isWhole(): boolean {
    return this.#isComplete && this.all.every(({ state }) => !state.failed);
  }

  get reports(): readonly DiskReport[] {
    const failed = this.#failed.map(({ directory, cause }) => ({
      directory,
      status: { kind: 'failed', cause } as const,
    }));
    return [
      ...this.all.map((disk) => ({
        directory: disk.directory,
        status: disk.state.status,
        freeBytes: disk.freeBytes,
        shards: [...disk.shards()].length,
      })),
      ...failed.map((disk) => ({ ...disk, freeBytes: 0, shards: 0 })),
    ];
  }

  /** The liveness record that peers read. Undefined if all disks have failed, so that peers treat the node as down. */
  get live(): LiveRecord | undefined {
    const disks = this.all
      .filter(({ state }) => !state.failed)
      .map((disk) => ({
        incarnation: disk.replica.incarnation,
        freeBytes: disk.freeBytes,
        leads: [...disk.shards()].length,
        open: disk.open,
        ...whyFull(disk),
      }));
    return disks[0] && { ...disks[0], ...(disks.length > 1 ? { disks } : {}) };
  }

  /** The status of the healthiest disk. One disk is enough for the node to work. */
  get status(): DiskStatus {
    const all = this.all.map(({ state }) => state.status);
    const best = all.find(({ kind }) => kind === 'writable') ?? all.find(({ kind }) => kind === 'read-only') ?? all[0];
    assert(best, 'a node has a disk');
    return best;
  }

  of(replica: Replica): JournalDisk | undefined {
    return this.all.find((disk) => isSameDisk(disk.replica, replica));
  }

  /** Returns the disk that the metadata lists for a segment, unless it has failed. */
  listed({ replicas }: SegmentRecord): JournalDisk | undefined {
    return this.all.find(({ replica, state }) => !state.failed && replicas.some((one) => isSameDisk(one, replica)));
  }

  /** Returns the disk that has a file of the segment. */
  holding(fileName: string): JournalDisk | undefined {
    return this.all.find(({ files, state }) => files.holds(fileName) && !state.failed);
  }

  /** The disk for the next segment. A full disk is chosen only if all are full. Undefined if all have failed. */
  get next(): JournalDisk | undefined {
    const writable = this.all.filter(isWritable);
    return withMostSpace(writable.length > 0 ? writable : this.all.filter(({ state }) => !state.failed));
  }

  /**
   * Returns whether the disk's shards should move to another disk or node. Returns false for a hung disk. Its pending
   * writes have no outcome yet, so only the other replicas can determine the log end. Those replicas keep acknowledging
   * appends in the meantime.
   */
  shouldLeave({ state }: HomeDisk): boolean {
    if (state.failed) return true;
    return !state.hangs && state.status.kind === 'read-only' && this.all.some(isWritable);
  }

  /** Returns this node's replica of a segment, ignoring failed disks. */
  find(key: SegmentKey): LocalReplica | undefined {
    for (const { store, state } of this.all) {
      const copy = state.failed ? undefined : store.find(key);
      if (copy) return copy;
    }
    return undefined;
  }

  /** Returns whether no more data will be written to the segment's file. */
  isDoneWith(segment: Segment): boolean {
    return segment.writtenBytes >= segment.bytes || this.all.some(({ flusher }) => flusher.hasGivenUp(segment));
  }

  forget(key: SegmentKey): void {
    for (const { store } of this.all) store.forget(key);
  }

  *copies(): Generator<LocalReplica> {
    for (const { store } of this.all) yield* store.all();
  }

  /** Writes all durable batches to the segment files. */
  async flush(): Promise<void> {
    await Promise.all(this.all.map(({ flusher }) => flusher.flush()));
  }
}

function whyFull({ state, isUnstable }: JournalDisk): Pick<LiveRecord, 'full' | 'hangs'> {
  if (state.hangs) return { full: true, hangs: 'now' };
  if (state.status.kind === 'read-only') return { full: true };
  return isUnstable ? { full: true, hangs: 'before' } : {};
}

const isWritable = ({ state }: JournalDisk) => state.status.kind === 'writable';
