// Accesses segment files by name across all disks of a node.
//
// Invariants:
//   - All files of a segment are on one disk. Each generation of a segment counts as a separate segment, so generations
//     may be on different disks. A new segment is created through its disk, not through this class.
//   - A failed disk is not read if another disk has the file. If two healthy disks have it, either will do, because
//     both files are complete (cluster/node-replica-server.ts).

import { JournalError } from '../model/errors.js';
import type { DirectoryFiles, SegmentFiles } from '../segment/segment-file-handles.js';

export interface DiskWithFiles {
  readonly files: DirectoryFiles;
  readonly state: { readonly failed: boolean };
}

export class MultiDiskFiles implements SegmentFiles {
  readonly #disks: readonly DiskWithFiles[];

  constructor(disks: readonly DiskWithFiles[]) {
    this.#disks = disks;
  }

  async read(name: string, into: Uint8Array, position: number): Promise<number> {
    return await this.#of(name).read(name, into, position);
  }

  async size(name: string): Promise<number> {
    return await this.#of(name).size(name);
  }

  async write(name: string, parts: readonly Uint8Array[], position: number): Promise<void> {
    await this.#of(name).write(name, parts, position);
  }

  async truncate(name: string, bytes: number): Promise<void> {
    await this.#of(name).truncate(name, bytes);
  }

  async syncAll(besides?: string): Promise<void> {
    const disks = besides === undefined ? this.#disks.map(({ files }) => files) : [this.#of(besides)];
    await Promise.all(disks.map((files) => files.syncAll()));
  }

  async replace(name: string, bytes: Uint8Array): Promise<void> {
    await this.#of(name).replace(name, bytes);
  }

  async load(name: string): Promise<Buffer | undefined> {
    return await this.#holderOf(name)?.load(name);
  }

  async exists(name: string): Promise<boolean> {
    return (await this.#holderOf(name)?.exists(name)) === true;
  }

  async list(): Promise<string[]> {
    return (await Promise.all(this.#disks.map(({ files }) => files.list()))).flat();
  }

  /** Deletes files from all disks. An error on one disk does not stop the others. */
  async remove(names: readonly string[]): Promise<void> {
    const failures: unknown[] = [];
    for (const { files } of this.#disks) {
      const here = names.filter((name) => files.holds(name));
      if (here.length > 0) await files.remove(here).catch((error: unknown) => failures.push(error));
    }
    if (failures.length > 0) throw failures[0];
  }

  /** Throws if no disk has the file. Retention or compaction may have deleted it. */
  #of(name: string): DirectoryFiles {
    const files = this.#holderOf(name);
    if (!files) throw new JournalError('CORRUPT', `no disk has ${name}; restore it from a backup`);
    return files;
  }

  /** Returns the files of a disk that has `name`, preferring a healthy disk. */
  #holderOf(name: string): DirectoryFiles | undefined {
    const holders = this.#disks.filter(({ files }) => files.holds(name));
    return (holders.find(({ state }) => !state.failed) ?? holders[0])?.files;
  }
}
