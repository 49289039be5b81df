// The simulated disks of one machine with their mount points. Paths outside them do not exist.

import type { Disk, DiskFile, DiskLock } from '@robustmq/wal';
import type { SimDisk } from '@robustmq/wal/testing';

export class SimMounts implements Disk {
  readonly #mounts = new Map<string, SimDisk>();
  /** Overrides the free space reported for a mount point. */
  readonly freeBytesOverrides = new Map<string, number>();

  constructor(mounts: Readonly<Record<string, SimDisk>>) {
    for (const [path, disk] of Object.entries(mounts)) this.mount(path, disk);
  }

  mount(path: string, disk: SimDisk): void {
    this.#mounts.set(path, disk);
  }

  unmount(path: string): void {
    this.#mounts.delete(path);
  }

  open(path: string, mode: 'read' | 'read-write'): Promise<DiskFile> {
    return this.#on(path, (disk) => disk.open(path, mode));
  }

  /** A mount point always exists. */
  async exists(path: string): Promise<boolean> {
    return this.#mounts.has(path) || (await this.#find(path)?.exists(path)) === true;
  }

  async list(directory: string): Promise<string[]> {
    return (await this.#find(directory)?.list(directory)) ?? [];
  }

  makeDirectory(directory: string): Promise<void> {
    return this.#on(directory, (disk) => disk.makeDirectory(directory));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#on(from, (disk) => disk.rename(from, to));
  }

  remove(path: string): Promise<void> {
    return this.#on(path, (disk) => disk.remove(path));
  }

  syncDirectory(directory: string): Promise<void> {
    return this.#on(directory, (disk) => disk.syncDirectory(directory));
  }

  async freeBytes(path: string): Promise<number> {
    return this.freeBytesOverrides.get(path) ?? (await this.#on(path, (disk) => disk.freeBytes()));
  }

  lock(directory: string): Promise<DiskLock> {
    return this.#on(directory, (disk) => disk.lock(directory));
  }

  #find(path: string): SimDisk | undefined {
    for (const [place, disk] of this.#mounts) if (path === place || path.startsWith(`${place}/`)) return disk;
    return undefined;
  }

  async #on<T>(path: string, act: (disk: SimDisk) => Promise<T>): Promise<T> {
    const disk = this.#find(path);
    // Carries an errno code, like an fs error.
    if (!disk) throw Object.assign(new Error(`ENOENT: simulated, nothing is mounted at ${path}`), { code: 'ENOENT' });
    return await act(disk);
  }
}
