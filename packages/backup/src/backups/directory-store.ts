// Stores backups in a directory. Only the owner can read the files, because they contain payloads and password hashes.

import { constants } from 'node:fs';
import { type FileHandle, lchown, lstat, mkdir, open, readdir, rm } from 'node:fs/promises';
import { dirname, join, resolve, toNamespacedPath } from 'node:path';
import { RuntimeError } from '@robustmq/node-runtime';
import { ignoreChownError, serviceAccountOf } from '@robustmq/roles';
import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { nodeDisk, writePrivateFileDurably } from '@robustmq/wal';
import { type BackupStore, type Chunks, SAFE_NAME, type StoreEntry } from './backup-store.js';

const FILES = 'files';
/** Bounds the dirty pages, so that a sync does not stall a server that shares the disk. */
const SYNC_BYTES = 32 * MiB;
const disk = nodeDisk();

export class DirectoryStore implements BackupStore {
  readonly location: string;
  readonly #reserveBytes: number;

  /** A write fails rather than leave less than `reserveBytes` free. */
  constructor(directory: string, reserveBytes = 0) {
    this.location = resolve(directory);
    this.#reserveBytes = reserveBytes;
  }

  async put(name: string, chunks: Chunks): Promise<void> {
    const path = this.#pathOf(name);
    const write = <Result>(step: Promise<Result>) => withPath('write', path, step);
    await write(makeDirectory(dirname(path)));
    const fill = async (file: FileHandle): Promise<void> => {
      await write(this.#inheritOwner(file, dirname(path)));
      let unsynced = 0;
      for await (const chunk of chunks) {
        await this.#assertSpace(chunk.length);
        await write(file.writeFile(chunk));
        unsynced += chunk.length;
        if (unsynced < SYNC_BYTES) continue;
        await write(file.datasync());
        unsynced = 0;
      }
    };
    let filling: Promise<void> | undefined;
    try {
      await write(writePrivateFileDurably(path, (file) => (filling = fill(file)), `${path}.tmp`));
    } finally {
      await filling; // an error of the source keeps its own code
    }
  }

  async *get(name: string): AsyncGenerator<Buffer> {
    const path = this.#pathOf(name);
    const file = await withPath('read', path, open(path, constants.O_RDONLY | constants.O_NOFOLLOW));
    try {
      for (;;) {
        const { buffer, bytesRead } = await withPath('read', path, file.read(Buffer.allocUnsafe(MiB)));
        if (bytesRead === 0) return;
        yield buffer.subarray(0, bytesRead);
      }
    } finally {
      await file.close();
    }
  }

  /** Lists regular files only, so that a symbolic link in a backup cannot lead outside the directory. */
  async list(): Promise<readonly StoreEntry[]> {
    const entries: StoreEntry[] = [];
    const visit = async (prefix: string): Promise<void> => {
      for (const child of (await unlessMissing(readdir(join(this.location, prefix)))) ?? []) {
        const name = prefix + child;
        if (!SAFE_NAME.test(name)) continue;
        const status = await unlessMissing(lstat(join(this.location, name)));
        if (status?.isFile()) entries.push({ name, bytes: status.size });
        else if (name === FILES && status?.isDirectory()) await visit(`${FILES}/`);
      }
    };
    await withPath('read', this.location, visit(''));
    return entries;
  }

  async delete(name: string): Promise<void> {
    const path = this.#pathOf(name);
    await withPath('delete', path, rm(path, { force: true }));
    await withPath('delete', path, disk.syncDirectory(dirname(path)));
  }

  /**
   * If root runs the backup, gives the file to the owner of the backup directory. That account, such as the one of a
   * scheduled job, can then run later backups.
   */
  async #inheritOwner(file: FileHandle, parent: string): Promise<void> {
    const owner = serviceAccountOf(this.location);
    if (!owner) return;
    if (parent !== this.location) {
      if ((await lstat(parent)).isSymbolicLink())
        throw new RuntimeError('BACKUP_FAILED', `${parent} is a symbolic link`);
      await lchown(parent, owner.uid, owner.gid).catch(ignoreChownError);
    }
    await file.chown(owner.uid, owner.gid).catch(ignoreChownError);
  }

  async #assertSpace(bytes: number): Promise<void> {
    if (this.#reserveBytes === 0) return;
    const freeBytes = await withPath('read', this.location, disk.freeBytes(this.location));
    if (freeBytes - bytes >= this.#reserveBytes) return;
    throw new RuntimeError(
      'BACKUP_FAILED',
      `not enough space in ${this.location}: it shares a file system with the node's data, so the backup leaves ${Math.ceil(this.#reserveBytes / MiB)} MiB free. Back up to another disk, free space, or retain fewer backups with --keep`,
    );
  }

  #pathOf(name: string): string {
    assert(SAFE_NAME.test(name), 'a name stays inside the backup directory', name);
    return join(this.location, name);
  }
}

async function makeDirectory(directory: string): Promise<void> {
  const first = await mkdir(directory, { recursive: true, mode: 0o700 });
  if (first === undefined) return;
  // On Windows, some versions of Node.js return a path with a namespace prefix.
  for (let made = directory; toNamespacedPath(made).startsWith(toNamespacedPath(first)); made = dirname(made))
    await disk.syncDirectory(dirname(made));
}

function unlessMissing<Result>(step: Promise<Result>): Promise<Result | undefined> {
  return step.catch((error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? undefined : Promise.reject(error)));
}

const ADVICE: Readonly<Record<string, string>> = {
  ENOSPC: 'Free space there, or retain fewer backups with --keep',
  EDQUOT: 'Raise the quota, or retain fewer backups with --keep',
  EACCES: 'Run the command as a user with access to the directory',
  ENOTDIR: 'A backup location is a directory',
};

function withPath<Result>(action: string, path: string, step: Promise<Result>): Promise<Result> {
  return step.catch((cause: NodeJS.ErrnoException) => {
    const advice = ADVICE[cause.code ?? ''];
    const message = `cannot ${action} ${path}: ${errorMessage(cause)}${advice ? `. ${advice}` : ''}`;
    throw new RuntimeError('BACKUP_FAILED', message, { cause });
  });
}
