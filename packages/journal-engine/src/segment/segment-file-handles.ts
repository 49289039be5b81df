// Access to segment files, with a bounded cache of open file descriptors per disk.
//
// Invariants:
//   - A dirty file is synced before it is closed, because a new descriptor might not report a failed write-back.
//   - A file is not closed during a read, write or sync.
//   - syncAll() resolves when all writes before the call are durable, even with concurrent syncs.
//   - A failed sync is reported once, and all later syncs fail. Otherwise a later sync could succeed although the
//     kernel has dropped the data.

import { join } from 'node:path';
import { assert } from '@robustmq/stdx/assert';
import { isOutOfDescriptors } from '@robustmq/stdx/file-descriptor-limit';
import type { Disk, DiskFile } from '@robustmq/wal';
import { stemOf } from './segment.js';

/** Segment files by name, on any disk of this node (disk/multi-disk-files.ts). */
export interface SegmentFiles {
  read(name: string, into: Uint8Array, position: number): Promise<number>;
  size(name: string): Promise<number>;
  /** Writes to a file, creating it if necessary. The write is durable after syncAll(). */
  write(name: string, parts: readonly Uint8Array[], position: number): Promise<void>;
  truncate(name: string, bytes: number): Promise<void>;
  /**
   * Makes all earlier writes and directory changes durable. If `besides` names a file, only that file's disk is synced.
   * Otherwise all disks are synced. A failure is permanent.
   */
  syncAll(besides?: string): Promise<void>;
  /**
   * Atomically replaces a small file that can be rebuilt. The file is not synced and may be corrupt after a crash, so
   * its content needs a checksum.
   */
  replace(name: string, bytes: Uint8Array): Promise<void>;
  /** Reads a small file. Returns undefined if it does not exist. */
  load(name: string): Promise<Buffer | undefined>;
  exists(name: string): Promise<boolean>;
  list(): Promise<string[]>;
  /** Durably deletes files. Missing files are ignored. */
  remove(names: readonly string[]): Promise<void>;
}

interface OpenFile {
  readonly file: Promise<DiskFile>;
  users: number;
  dirty: boolean;
  syncing: Promise<void> | undefined;
  removed: boolean;
}

interface Use {
  readonly mode: 'read' | 'read-write';
  readonly dirties: boolean;
}

export interface DirectoryFilesOptions {
  readonly openFilesMax: number;
  readonly syncFailed: (error: unknown) => void;
  /** Awaited before files with records are deleted. */
  readonly beforeRemoval?: (() => Promise<void>) | undefined;
}

/** Maximum concurrent syncs. The Node.js thread pool is shared with the WAL. */
const SYNCS = 4;

const READ: Use = { mode: 'read', dirties: false };
const WRITE: Use = { mode: 'read-write', dirties: true };

/** The segment files of one disk. */
export class DirectoryFiles implements SegmentFiles {
  readonly directory: string;
  readonly #disk: Disk;
  readonly #options: DirectoryFilesOptions;
  /** Least recently used first. */
  readonly #open = new Map<string, OpenFile>();
  /** Files that a rename is about to replace. A cached descriptor would be stale, and on Windows block the rename. */
  readonly #replacing = new Set<string>();
  /** The existing file names, grouped by segment. */
  readonly #names = new Map<string, Set<string>>();
  /** Whether the directory needs a sync. Initially true, because a killed process may have left unsynced entries. */
  #namesChanged = true;
  #syncingNames: Promise<void> | undefined;
  /** The first sync failure. All later syncs fail with it. */
  #failure: { readonly cause: unknown } | undefined;
  #isClosed = false;
  /** Grows whenever a file with records is deleted, or records that were still to be written to one. */
  removedSegments = 0;

  private constructor(disk: Disk, directory: string, options: DirectoryFilesOptions) {
    this.#disk = disk;
    this.directory = directory;
    this.#options = options;
  }

  static async open(disk: Disk, directory: string, options: DirectoryFilesOptions): Promise<DirectoryFiles> {
    const files = new DirectoryFiles(disk, directory, options);
    for (const name of await disk.list(directory)) files.#addName(name);
    return files;
  }

  /** Returns whether this directory has any file of the segment. */
  holds(name: string): boolean {
    return this.#names.has(stemOf(name));
  }

  #path(name: string): string {
    return join(this.directory, name);
  }

  async read(name: string, into: Uint8Array, position: number): Promise<number> {
    return await this.#use(name, READ, (file) => file.read(into, position));
  }

  async size(name: string): Promise<number> {
    return await this.#use(name, READ, (file) => file.size());
  }

  async write(name: string, parts: readonly Uint8Array[], position: number): Promise<void> {
    await this.#use(name, WRITE, (file) => file.write(parts, position));
  }

  async truncate(name: string, bytes: number): Promise<void> {
    await this.#use(name, WRITE, (file) => file.truncate(bytes));
  }

  async syncAll(): Promise<void> {
    const dirty = [...this.#open.values()].filter((open) => open.dirty || open.syncing);
    const worker = async () => {
      for (let next = dirty.pop(); next; next = dirty.pop()) await this.#sync(next);
    };
    await Promise.all(Array.from({ length: Math.min(SYNCS, dirty.length) }, worker));
    await this.#syncNames();
  }

  async replace(name: string, bytes: Uint8Array): Promise<void> {
    const temporary = this.#path(`${name}.tmp`);
    const file = await this.#disk.open(temporary, 'read-write');
    try {
      await file.truncate(0);
      await file.write([bytes], 0);
    } finally {
      await file.close();
    }
    await this.#disk.rename(temporary, this.#path(name));
    this.#addName(name);
    this.#namesChanged = true;
  }

  /** Renames a file over an existing one. Running reads continue on the old file. Durable after syncAll(). */
  async move(from: string, to: string): Promise<void> {
    assert(from !== to, 'the source and the target differ');
    this.#replacing.add(to);
    try {
      await this.#forget(from);
      await this.#forget(to);
      await this.#disk.rename(this.#path(from), this.#path(to));
    } finally {
      this.#replacing.delete(to);
    }
    this.#removeName(from);
    this.#addName(to);
    this.#namesChanged = true;
  }

  async load(name: string): Promise<Buffer | undefined> {
    if (!(await this.#disk.exists(this.#path(name)))) return undefined;
    const file = await this.#disk.open(this.#path(name), 'read');
    try {
      const bytes = Buffer.alloc(await file.size());
      const read = await file.read(bytes, 0);
      return bytes.subarray(0, read);
    } finally {
      await file.close();
    }
  }

  async exists(name: string): Promise<boolean> {
    return this.#open.has(name) || (await this.#disk.exists(this.#path(name)));
  }

  async list(): Promise<string[]> {
    return await this.#disk.list(this.directory);
  }

  async remove(names: readonly string[]): Promise<void> {
    const { beforeRemoval } = this.#options;
    const segments = names.filter((name) => name.endsWith('.log') && this.holds(name)).length;
    if (beforeRemoval && segments > 0) await beforeRemoval();
    this.removedSegments += segments;
    for (const name of names) {
      await this.#forget(name);
      await this.#removeFile(this.#path(name));
      this.#removeName(name);
    }
    if (names.length > 0) await this.#synced(this.#disk.syncDirectory(this.directory));
  }

  /** Deletes a file, tolerating a missing file and a concurrent deletion. */
  async #removeFile(path: string): Promise<void> {
    if (!(await this.#disk.exists(path))) return;
    await this.#disk.remove(path).catch(async (error: unknown) => {
      if (await this.#disk.exists(path)) throw error;
    });
  }

  /** Drops the cached descriptor before the file is deleted or replaced. */
  async #forget(name: string): Promise<void> {
    const open = this.#open.get(name);
    this.#open.delete(name);
    if (open) open.removed = true;
    if (open && open.users === 0) await (await open.file).close();
  }

  async closeAll(): Promise<void> {
    this.#isClosed = true;
    const files = [...this.#open.values()];
    this.#open.clear();
    for (const { file } of files) await (await file).close();
  }

  #addName(name: string): void {
    const names = this.#names.get(stemOf(name)) ?? new Set<string>();
    this.#names.set(stemOf(name), names.add(name));
  }

  #removeName(name: string): void {
    const names = this.#names.get(stemOf(name));
    names?.delete(name);
    if (names?.size === 0) this.#names.delete(stemOf(name));
  }

  async #use<T>(name: string, { mode, dirties }: Use, act: (file: DiskFile) => Promise<T>): Promise<T> {
    const open = this.#acquire(name, mode);
    open.users++; // prevents the file from being closed
    try {
      const file = await open.file;
      if (dirties) open.dirty = true;
      return await act(file);
    } finally {
      open.users--;
      assert(open.users >= 0, 'the use count of a file is not negative');
      if (open.removed && open.users === 0) await open.file.then((file) => file.close()).catch(() => {});
      else await this.#closeIdle({ dirties });
    }
  }

  #acquire(name: string, mode: 'read' | 'read-write'): OpenFile {
    const known = this.#open.get(name);
    if (known) {
      this.#open.delete(name);
      this.#open.set(name, known);
      return known;
    }
    // Always opened read-write, so that one descriptor serves the readers and the writer.
    const file = this.#openFile(name, mode);
    const removed = mode === 'read' && this.#replacing.has(name);
    const open: OpenFile = { file, users: 0, dirty: false, syncing: undefined, removed };
    if (!removed) this.#open.set(name, open);
    file.catch(() => {
      if (this.#open.get(name) === open) this.#open.delete(name);
    });
    return open;
  }

  async #openFile(name: string, mode: 'read' | 'read-write'): Promise<DiskFile> {
    const exists = await this.#disk.exists(this.#path(name));
    // Let the disk reject with its own error.
    if (!exists && mode === 'read') return await this.#disk.open(this.#path(name), 'read');
    const file = await this.#disk.open(this.#path(name), 'read-write');
    if (exists) return file;
    this.#addName(name);
    // Set the flag only after the file exists. A directory sync that runs during the creation clears the flag, but may
    // not cover the new file.
    this.#namesChanged = true;
    return file;
  }

  /** Closes idle files beyond the limit. Only a writer waits for a dirty file to be synced. */
  async #closeIdle({ dirties }: Pick<Use, 'dirties'>): Promise<void> {
    for (const [name, open] of this.#open) {
      if (this.#open.size <= this.#options.openFilesMax) return;
      if (open.users > 0 || (open.dirty && !dirties)) continue;
      if (open.dirty) await this.#sync(open);
      if (open.users > 0 || open.dirty || this.#open.get(name) !== open) continue; // the file was used in the meantime
      this.#open.delete(name);
      await (await open.file).close();
    }
  }

  /** Syncs a dirty file. A call during a sync waits for it, and syncs again if the file was written since. */
  async #sync(open: OpenFile): Promise<void> {
    while (open.syncing) await open.syncing;
    if (!open.dirty || open.removed) return;
    open.dirty = false; // a write during the sync sets it again
    open.users++;
    open.syncing = this.#synced(open.file.then((file) => file.datasync()));
    try {
      await open.syncing;
    } catch (error) {
      open.dirty = true;
      throw error;
    } finally {
      open.syncing = undefined;
      open.users--;
      assert(open.users >= 0, 'the use count of a file is not negative');
      if (open.removed && open.users === 0) await open.file.then((file) => file.close()).catch(() => {});
    }
  }

  /** Syncs the directory, with the same semantics as #sync(). */
  async #syncNames(): Promise<void> {
    while (this.#syncingNames) await this.#syncingNames;
    if (!this.#namesChanged) return;
    this.#namesChanged = false;
    this.#syncingNames = this.#synced(this.#disk.syncDirectory(this.directory));
    try {
      await this.#syncingNames;
    } catch (error) {
      this.#namesChanged = true;
      throw error;
    } finally {
      this.#syncingNames = undefined;
    }
  }

  /**
   * Waits for a sync and makes the first failure permanent, because a later sync could succeed although the kernel has
   * dropped the data.
   */
  async #synced(sync: Promise<void>): Promise<void> {
    try {
      await sync;
    } catch (error) {
      if (isOutOfDescriptors(error) && !this.#failure) {
        this.#namesChanged = true; // the directory was not opened, so its sync is still due
        throw error;
      }
      this.#failure ??= { cause: error };
      if (!this.#isClosed) this.#options.syncFailed(error);
    }
    if (this.#failure) throw this.#failure.cause;
  }
}
