// Deletes the segment files that this node's disks no longer need, while the journal is running.
//
// Invariants:
//   - A file is never deleted while the metadata lists its disk as a replica of the segment.
//   - An unlisted file is deleted if it has a tombstone or is obsolete. Obsolete means that the metadata can never list
//     it again.
//   - An obsolete file that a local shard still reads is deleted only after the shard releases it.
//   - Any other unlisted file must first get a tombstone. While the tombstone exists, this node's replica cannot become
//     valid.
//   - The cleanup checks the disk itself, not only the in-memory state. A disk that was offline may still have files
//     that were deleted everywhere else.

import type { JournalDisk } from '../disk/journal-disk.js';
import type { NodeDiskSet } from '../disk/node-disk-set.js';
import type { SegmentRecord } from '../model/meta-records.js';
import type { JournalMetadataStore, LoadedRegistry } from '../registry/journal-metadata-store.js';
import { isOnlyTiered, obsoleteFiles, surplusFiles } from '../registry/obsolete-files.js';
import { deletedShards } from '../registry/transaction-builders.js';
import type { IndexCache } from '../segment/index-cache.js';
import {
  filesOfSegment,
  parseSegmentFileName,
  type Segment,
  type SegmentName,
  segmentFileName,
} from '../segment/segment.js';
import type { OpenShardHandles } from '../shard/open-shard-handles.js';

export interface SegmentFileCleanupDeps {
  readonly registry: JournalMetadataStore;
  readonly disks: NodeDiskSet;
  readonly indexes: IndexCache;
  readonly shards: OpenShardHandles;
  /** See ReplicaSupervisor.preserveDiverged(). */
  readonly preserveDiverged: (loaded: LoadedRegistry) => Promise<void>;
}

export class SegmentFileCleanup {
  readonly #deps: SegmentFileCleanupDeps;

  constructor(deps: SegmentFileCleanupDeps) {
    this.#deps = deps;
  }

  /** Deletes the files that have tombstones. Throws metadata or disk errors; the next call resumes the work. */
  async removeTombstoned(): Promise<void> {
    const { registry, disks } = this.#deps;
    const settled: string[] = [];
    const tombstones = await registry.tombstones();
    const deleted = deletedShards(tombstones);
    const staying = await this.#removeShards(deleted);
    await this.#revokeConfirmations(tombstones);
    for (const name of tombstones) {
      const key = parseSegmentFileName(name);
      const isOfDeleted = key !== undefined && deleted.has(key.shardUid);
      const isSettled = isOfDeleted
        ? !staying.has(key.shardUid)
        : !key || (await this.#removeTombstoned(key)) === 'settled';
      if (isSettled) settled.push(name);
    }
    if (settled.length > 0 && disks.isWhole) await registry.clearTombstones(settled);
  }

  /**
   * Finds unneeded files that have no tombstone. There are two kinds:
   *   - Replicas that were copied or moved while their segment was being removed.
   *   - Replicas on a disk that had left the replica set before the segment was closed.
   *
   * Also drops the in-memory replicas of empty segments, which have no file.
   */
  async sweep(): Promise<void> {
    const found = new Map<JournalDisk, readonly string[]>();
    for (const disk of this.#working) found.set(disk, await disk.files.list());
    const copies = this.#working.map((disk) => {
      return { disk, names: [...disk.store.all()].map(({ segment }) => segment.fileName) };
    });
    // Load the metadata after listing the files, so that no listed file is newer than the metadata.
    const loaded = await this.#deps.registry.load();
    await this.#deps.preserveDiverged(loaded);
    const surplus = new Set<string>(); // one tombstone covers all disks of this node
    for (const [disk, names] of found) {
      for (const key of obsoleteFiles(names, loaded)) await this.#removeObsolete(key, disk);
      const { replica, copier } = disk;
      for (const key of surplusFiles(names, loaded, { replica, keeps: (file) => copier.keeps(file) }))
        surplus.add(segmentFileName(key));
      // This node confirmed some replicas that the metadata never listed. Revoke the confirmations, so that the next
      // sweep deletes the files.
      const unlisted = surplusFiles(names, loaded, { replica, keeps: () => false });
      await copier.takeBackAll(unlisted, () => this.#deps.registry.startInstance());
    }
    for (const { disk, names } of copies)
      for (const key of obsoleteFiles(names, loaded)) if (!this.#segmentInUse(key)) this.#forget(key, disk);
    await this.#deps.registry.addOwnTombstones([...surplus]); // the tombstone keeps the replica invalid until it is deleted
  }

  /** Deletes only the obsolete files, for a journal without peers, which never sweeps. Throws metadata or disk errors. */
  async removeObsolete(): Promise<void> {
    for (const disk of this.#working) {
      const names = await disk.files.list(); // first, so that no listed file is newer than the metadata
      for (const key of obsoleteFiles(names, await this.#deps.registry.load())) await this.#removeObsolete(key, disk);
    }
  }

  /** A replica that was copied here and then moved on is still confirmed, which would keep its file until a sweep. */
  async #revokeConfirmations(tombstones: readonly string[]): Promise<void> {
    const keys = tombstones.flatMap((name) => parseSegmentFileName(name) ?? []);
    const { registry } = this.#deps;
    for (const { copier } of this.#working) {
      const moved: SegmentName[] = [];
      // Skip the files of deleted and rewritten segments: a revocation would abort running compactions for nothing.
      for (const key of keys.filter((one) => copier.keeps(one)))
        if ((await registry.findSegment(key.shardUid, key.epoch))?.record.generation === key.generation)
          moved.push(key);
      await copier.takeBackAll(moved, () => registry.startInstance());
    }
  }

  get #working(): readonly JournalDisk[] {
    return this.#deps.disks.all.filter(({ state }) => !state.failed);
  }

  /**
   * Deletes all files of deleted shards. Returns the shards that this node still reads, whose files are deleted later.
   */
  async #removeShards(uids: ReadonlySet<number>): Promise<ReadonlySet<number>> {
    const staying = new Set<number>();
    for (const disk of uids.size > 0 ? this.#working : []) {
      const copies = [...disk.store.all()].map(({ segment }) => segment.fileName);
      const segments = new Map<string, SegmentName>();
      const { underWay } = disk.copier; // read first, so that a copy that finishes during the listing is not missed
      for (const name of [...(await disk.files.list()), ...copies, ...underWay]) {
        const key = parseSegmentFileName(name);
        if (key && uids.has(key.shardUid)) segments.set(segmentFileName(key), key);
      }
      for (const key of segments.values())
        if ((await this.#removeObsolete(key, disk)) === 'later') staying.add(key.shardUid);
    }
    return staying;
  }

  async #removeTombstoned(key: SegmentName): Promise<'settled' | 'later'> {
    const { registry, disks } = this.#deps;
    const found = await registry.findSegment(key.shardUid, key.epoch);
    if (found?.record.generation !== key.generation) {
      const outcomes: unknown[] = [];
      for (const disk of this.#working) outcomes.push(await this.#removeObsolete(key, disk));
      return outcomes.includes('later') ? 'later' : 'settled';
    }
    const listed = disks.listed(found.record); // the replica on this disk is valid after all
    for (const disk of this.#working) {
      // A disk that was offline may still have the file.
      if (disk === listed || !(disk.has(key) || (await disk.files.exists(segmentFileName(key))))) continue;
      if (isOnlyTiered(found.record)) disk.copier.takeBack(key);
      await disk.copier.remove(key, async () => {
        this.#switchToRemote(key, found.record);
        await this.#remove(key, disk);
      });
    }
    // Let the caller clear the tombstone even if a confirmed replica was kept. That replica cannot become valid while
    // the tombstone exists.
    return 'settled';
  }

  async #removeObsolete(key: SegmentName, disk: JournalDisk): Promise<'settled' | 'later'> {
    if (this.#segmentInUse(key)) return 'later'; // deleted after the shard releases it
    disk.copier.takeBack(key);
    return (await disk.copier.remove(key, () => this.#remove(key, disk))) ? 'settled' : 'later';
  }

  async #remove(key: SegmentName, disk: JournalDisk): Promise<void> {
    this.#forget(key, disk);
    await disk.files.remove(filesOfSegment(segmentFileName(key)));
  }

  #forget(key: SegmentName, { store, files }: JournalDisk): void {
    const copy = store.find(key);
    if (!copy) return;
    if (copy.segment.writtenBytes < copy.segment.bytes) files.removedSegments++; // it may be only in the WAL
    copy.segment.discard();
    this.#deps.indexes.forget(copy.segment);
    store.forget(key);
  }

  /** Switches a local shard to remote replicas before its local replica of a closed segment is deleted. */
  #switchToRemote(key: SegmentName, { replicas }: SegmentRecord): void {
    const segment = this.#segmentInUse(key);
    if (!segment) return;
    segment.noteElsewhere();
    this.#deps.indexes.forget(segment);
    segment.noteHolders(replicas);
  }

  #segmentInUse({ shardUid, epoch, generation }: SegmentName): Segment | undefined {
    for (const { log } of this.#deps.shards.all())
      if (log.uid === shardUid) return log.segments.find((one) => one.epoch === epoch && one.generation === generation);
    return undefined;
  }
}
