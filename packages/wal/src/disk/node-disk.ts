import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { makePrivateDirectory } from '@robustmq/stdx/private-files';
import { takeDirectoryLock } from './directory-lock.js';
import { type Disk, type DiskFile, type DiskLock, UNKNOWN_FREE_BYTES } from './disk.js';
import { guardWrite, type Lease, leaseOf } from './lease.js';

/** Returns a Disk backed by the real file system. */
export function nodeDisk(): Disk {
  return process.platform === 'win32' ? new WindowsDisk() : new NodeDisk();
}

const THROUGH = fs.constants.O_WRONLY | fs.constants.O_DSYNC;
/** Linux accepts at most this many buffers in one writev. */
const PARTS_MAX = 1024;

class NodeDisk implements Disk {
  async open(name: string, mode: 'read' | 'read-write'): Promise<DiskFile> {
    // O_CLOEXEC is absent on Windows.
    const { O_RDONLY, O_RDWR, O_CREAT, O_CLOEXEC = 0 } = fs.constants as { O_CLOEXEC?: number } & typeof fs.constants;
    const flags = mode === 'read' ? O_RDONLY : O_RDWR | O_CREAT;
    const lease = mode === 'read' ? undefined : leaseOf(name);
    await lease?.ensureValid();
    const fd = await call<number>((done) => fs.open(name, flags | O_CLOEXEC, 0o640, done));
    return new NodeDiskFile(name, fd, lease);
  }

  async exists(name: string): Promise<boolean> {
    try {
      await fs.promises.stat(name);
      return true;
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return false;
      throw error;
    }
  }

  async list(directory: string): Promise<string[]> {
    try {
      return (await fs.promises.readdir(directory)).sort();
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return [];
      throw error;
    }
  }

  async makeDirectory(directory: string): Promise<void> {
    // Create one level at a time. A recursive mkdir loops forever if a file system such as /proc reports a missing
    // parent.
    const missing: string[] = [];
    for (let at = path.resolve(directory); !(await this.exists(at)); at = path.dirname(at)) missing.unshift(at);
    for (const each of missing) {
      await guardWrite(each, () => fs.promises.mkdir(each, { mode: 0o750 })).catch(async (error: unknown) => {
        const isMeanwhileThere = codeOf(error) === 'EEXIST' && (await fs.promises.stat(each)).isDirectory();
        if (!isMeanwhileThere) throw error;
      });
      await this.syncDirectory(path.dirname(each));
    }
  }

  async rename(from: string, to: string): Promise<void> {
    await guardWrite(to, () => fs.promises.rename(from, to));
  }

  async remove(name: string): Promise<void> {
    await guardWrite(name, () => fs.promises.unlink(name));
  }

  async syncDirectory(directory: string): Promise<void> {
    await syncAndClose(await fs.promises.open(directory, 'r'));
  }

  async freeBytes(name: string): Promise<number> {
    return availableBytes(await fs.promises.statfs(name));
  }

  lock(directory: string): Promise<DiskLock> {
    return takeDirectoryLock(directory);
  }
}

class WindowsDisk extends NodeDisk {
  override open(name: string, mode: 'read' | 'read-write'): Promise<DiskFile> {
    return retryWhileInUse(['EBUSY'], () => super.open(name, mode));
  }

  override async makeDirectory(directory: string): Promise<void> {
    await makePrivateDirectory(directory, 0o750);
    await this.syncDirectory(path.dirname(path.resolve(directory)));
  }

  /**
   * libuv renames without write-through. Flushing the file under its new name commits its metadata, as PostgreSQL's
   * durable_rename() does.
   */
  override async rename(from: string, to: string): Promise<void> {
    await retryWhileInUse(['EBUSY', 'EPERM'], () => super.rename(from, to));
    if ((await fs.promises.stat(to)).isDirectory()) return;
    await syncAndClose(await retryWhileInUse(['EBUSY'], () => fs.promises.open(to, 'r+')));
  }

  override remove(name: string): Promise<void> {
    return retryWhileInUse(['EBUSY', 'EPERM'], () => super.remove(name));
  }

  /** A flush needs write access to the directory, and not every file system offers it. */
  override async syncDirectory(directory: string): Promise<void> {
    try {
      await syncAndClose(await fs.promises.open(directory, 'r+'));
    } catch (error) {
      if (!['EISDIR', 'EPERM', 'EBUSY', 'EINVAL', 'ENOTSUP'].includes(String(codeOf(error)))) throw error;
    }
  }
}

const IN_USE_RETRY_MS = 50;
const IN_USE_MS_MAX = 30_000;

/** Windows cannot replace a file that anybody has open, and virus scanners and backup agents open every file. */
async function retryWhileInUse<T>(codes: readonly unknown[], attempt: () => Promise<T>): Promise<T> {
  for (let waitedMs = 0; ; waitedMs += IN_USE_RETRY_MS) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof Error && codes.includes(codeOf(error)))) throw error;
      if (waitedMs >= IN_USE_MS_MAX) {
        error.message += '. Another program may have the file open: exclude its directory from scanners and backups';
        throw error;
      }
    }
    await delay(IN_USE_RETRY_MS); // a Clock's timer would let the process exit during the operation
  }
}

async function syncAndClose(file: fs.promises.FileHandle): Promise<void> {
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

interface FileSystemStats extends Pick<fs.StatsFs, 'type' | 'blocks' | 'bavail' | 'bsize'> {
  /** Available since Node.js 26. */
  readonly frsize?: number;
}

const FUSE = 0x65735546;
const FUSE_BLOCK_BYTES_MAX = 4_096;

/**
 * Returns the available bytes. Block counts are in units of `frsize`, while `bsize` is the preferred I/O size. The two
 * are usually equal, but FUSE and virtiofs report a `bsize` of 1 MiB for host directories in a container.
 */
export function availableBytes({ type, blocks, bavail, bsize, frsize }: FileSystemStats): number {
  if (blocks === 0 && bavail === 0) return UNKNOWN_FREE_BYTES;
  return bavail * (frsize ?? (type === FUSE ? Math.min(bsize, FUSE_BLOCK_BYTES_MAX) : bsize));
}

/** Returns the size and the available bytes of a file system, or undefined if it does not report them. */
export async function diskSpaceOf(name: string): Promise<{ sizeBytes: number; freeBytes: number } | undefined> {
  const stats = await fs.promises.statfs(name).catch(() => undefined);
  if (stats === undefined || stats.blocks === 0) return undefined;
  return { sizeBytes: availableBytes({ ...stats, bavail: stats.blocks }), freeBytes: availableBytes(stats) };
}

/**
 * Uses raw descriptors and callbacks, because a FileHandle allocates more promises and is closed when
 * garbage-collected.
 */
class NodeDiskFile implements DiskFile {
  readonly path: string;
  readonly #fd: number;
  readonly #lease: Lease | undefined;
  /** A second descriptor with O_DSYNC, opened on first use. */
  #throughFd: Promise<number> | undefined;

  constructor(name: string, fd: number, lease: Lease | undefined) {
    this.#lease = lease;
    this.path = name;
    this.#fd = fd;
  }

  async read(into: Uint8Array, position: number): Promise<number> {
    let filled = 0;
    while (filled < into.length) {
      const at = filled;
      const count = await call<number>((done) =>
        fs.read(this.#fd, into, at, into.length - at, position + at, (error, bytes) => done(error, bytes)),
      );
      if (count === 0) break;
      filled += count;
    }
    return filled;
  }

  write(parts: readonly Uint8Array[], position: number): Promise<void> {
    return writeFully(parts, position, (some, at) =>
      this.#change<number>((done) => fs.writev(this.#fd, some, at, (error, count) => done(error, count))),
    );
  }

  datasync(): Promise<void> {
    return this.#change<void>((done) => fs.fdatasync(this.#fd, (error) => done(error, undefined)));
  }

  /**
   * Needs one thread pool round trip instead of two. Linux only, because elsewhere O_DSYNC guarantees less than
   * fs.fdatasync.
   */
  get writeThrough(): DiskFile['writeThrough'] {
    return process.platform === 'linux' ? this.#writeThrough : undefined;
  }

  readonly #writeThrough = async (parts: readonly Uint8Array[], position: number): Promise<void> => {
    this.#throughFd ??= call<number>((done) => fs.open(this.path, THROUGH, done)).catch((error: unknown) => {
      this.#throughFd = undefined; // a descriptor may be available next time
      throw error;
    });
    const fd = await this.#throughFd;
    await writeFully(parts, position, (some, at) =>
      this.#change<number>((done) => fs.writev(fd, some, at, (error, count) => done(error, count))),
    );
  };

  truncate(bytes: number): Promise<void> {
    return this.#change<void>((done) => fs.ftruncate(this.#fd, bytes, (error) => done(error, undefined)));
  }

  #change<T>(start: Start<T>): Promise<T> {
    return this.#lease === undefined ? call(start) : this.#lease.guard(() => call(start));
  }

  async size(): Promise<number> {
    return (await call<fs.Stats>((done) => fs.fstat(this.#fd, done))).size;
  }

  async close(): Promise<void> {
    const through = await this.#throughFd;
    for (const fd of through === undefined ? [this.#fd] : [this.#fd, through]) {
      await call<void>((done) => fs.close(fd, (error) => done(error ?? null, undefined)));
    }
  }
}

/**
 * Writes all parts, continuing after short writes. Node.js reports a short write as success, and its cause (such as a
 * full disk) surfaces only in the next call.
 */
export async function writeFully(
  parts: readonly Uint8Array[],
  position: number,
  writeSome: (parts: Uint8Array[], position: number) => Promise<number>,
): Promise<void> {
  let rest = parts.filter((part) => part.length > 0);
  let at = position;
  while (rest.length > 0) {
    const some = rest.slice(0, PARTS_MAX);
    let written = await writeSome(some, at);
    // Carries an errno code, like an fs error.
    if (written === 0) throw Object.assign(new Error('the system wrote nothing'), { code: 'ENOSPC' });
    at += written;
    let whole = 0;
    for (const part of some) {
      if (written < part.length) break;
      written -= part.length;
      whole++;
    }
    const begun = rest[whole];
    rest = written > 0 && begun ? [begun.subarray(written), ...rest.slice(whole + 1)] : rest.slice(whole);
  }
}

type Start<T> = (done: (error: Error | null, value: T) => void) => void;

function call<T>(start: Start<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    start((error, value) => (error ? reject(error) : resolve(value)));
  });
}

function codeOf(error: unknown): unknown {
  return (error as { code?: unknown }).code; // Node.js errors have a code
}
