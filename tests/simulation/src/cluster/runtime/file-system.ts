// The file system of a machine. As in ext4 and XFS, changes of names become durable in their order, when a directory
// is synced or some seconds later. The contents of files are as in SimDisk.

import { posix } from 'node:path';
import type { SimHost, SimWorld } from '@robustmq/meta-raft/testing';
import type { Prng } from '@robustmq/stdx/prng';
import { SimLevel } from '../../../../../packages/meta-raft/src/testing/simulation/sim-leveldb.js';
import { SimContent } from '../../../../../packages/wal/src/testing/sim-content.js';
import { systemError } from './runtime.js';

export class File {
  readonly content = new SimContent();
  mode = 0o600;
  writtenMs = 0;
  /** A database is attached to its `CURRENT` file, so that it moves and vanishes with its directory. */
  level: { readonly rows: SimLevel; readonly host: SimHost } | undefined;

  read(): Buffer {
    const bytes = Buffer.alloc(this.content.bytes);
    this.content.read(bytes, 0);
    return bytes;
  }
}

export class Directory {
  readonly entries = new Map<string, Inode>();
  mode = 0o700;
}

export type Inode = File | Directory;

/** Linux commits its journal, and writes dirty pages, within these times. */
const COMMIT_MS = 5_000;
const WRITEBACK_MS = 30_000;
export const DISK_BYTES = 64 * 2 ** 30;

export class FileSystem {
  readonly #world: SimWorld;
  readonly #prng: Prng;
  readonly #root = new Directory();
  #uncommitted: { readonly atMs: number; readonly undo: () => void }[] = [];
  capacityBytes = DISK_BYTES;
  /** Syncs wait until this is false again. */
  isHung = false;
  /** The mean time of a sync. */
  syncMs = 2;

  constructor(world: SimWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  get usedBytes(): number {
    return filesIn(this.#root).reduce((sum, { content }) => sum + content.bytes, 0);
  }

  get freeBytes(): number {
    return Math.max(0, this.capacityBytes - this.usedBytes);
  }

  find(path: string): Inode | undefined {
    let found: Inode | undefined = this.#root;
    for (const name of posix.resolve('/', path).split('/'))
      if (name !== '') found = found instanceof Directory ? found.entries.get(name) : undefined;
    return found;
  }

  /** Sets or removes entries in one atomic step. Errors: ENOENT. */
  link(...changes: readonly (readonly [path: string, inode: Inode | undefined])[]): void {
    const steps = changes.map(([path, inode]) => {
      const [parent, name] = [this.find(posix.dirname(path)), posix.basename(path)];
      if (!(parent instanceof Directory)) throw systemError('ENOENT', 'link', path);
      const set = (to: Inode | undefined) => (to ? parent.entries.set(name, to) : parent.entries.delete(name));
      return { set, before: parent.entries.get(name), inode };
    });
    for (const { set, inode } of steps) set(inode);
    const undo = () => {
      for (const { set, before } of steps) set(before);
    };
    this.#uncommitted.push({ atMs: this.#world.nowMs, undo });
  }

  /** Errors: ENOSPC. */
  write(file: File, bytes: Uint8Array, position: number): void {
    const growth = position + bytes.length - file.content.bytes;
    if (growth > 0 && this.capacityBytes < DISK_BYTES && growth > this.freeBytes) throw systemError('ENOSPC', 'write');
    file.content.write(bytes, position);
    file.writtenMs = this.#world.nowMs;
  }

  sync(inode: Inode): void {
    if (inode instanceof File) inode.content.sync();
    else this.#uncommitted = [];
  }

  crash(): void {
    const { nowMs } = this.#world;
    const recent = this.#uncommitted.splice(0).filter(({ atMs }) => atMs > nowMs - COMMIT_MS);
    for (const { undo } of recent.slice(this.#prng.between(0, recent.length)).reverse()) undo();
    const keep = this.#prng.pick([0, 0.1, 0.5, 0.9, 1]);
    for (const { content, writtenMs, level } of filesIn(this.#root)) {
      if (writtenMs < nowMs - WRITEBACK_MS) content.sync();
      content.crash(this.#prng, keep);
      level?.rows.crash();
    }
  }

  /** Returns the database of this file, which is empty at first. */
  levelOf(file: File): NonNullable<File['level']> {
    const host = { id: 0, rate: 1, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 };
    file.level ??= { host, rows: new SimLevel(this.#world, host, this.#prng.fork(`level ${this.#prng.next()}`)) };
    return file.level;
  }

  /** Returns a durable copy as of this instant, like a snapshot of a volume. It can be put on any machine. */
  copyOf(inode: Inode): Inode {
    if (inode instanceof Directory) {
      const copy = Object.assign(new Directory(), { mode: inode.mode });
      for (const [name, entry] of inode.entries) copy.entries.set(name, this.copyOf(entry));
      return copy;
    }
    const copy = Object.assign(new File(), { mode: inode.mode });
    copy.content.write(inode.read(), 0);
    copy.content.sync();
    if (inode.level) this.levelOf(copy).rows.restore(inode.level.rows.image());
    return copy;
  }

  /** Durably replaces or removes a file or a directory, as an operator does. */
  put(path: string, given: Inode | string | undefined): void {
    if (this.find(posix.dirname(path)) === undefined) this.put(posix.dirname(path), new Directory());
    const inode = typeof given === 'string' ? new File() : given;
    if (inode instanceof File && typeof given === 'string') inode.content.write(Buffer.from(given), 0);
    this.link([path, inode]);
    if (inode) this.sync(inode);
    this.sync(this.#root);
  }

  text(path: string): string | undefined {
    const found = this.find(path);
    return found instanceof File ? found.read().toString() : undefined;
  }
}

export function filesIn(inode: Inode | undefined): File[] {
  if (inode === undefined) return [];
  return inode instanceof File ? [inode] : [...inode.entries.values()].flatMap(filesIn);
}
