// node:fs of one process. Each function is written once, and gets its synchronous, callback and promise forms here.

import { constants } from 'node:fs';
import { posix } from 'node:path';
import { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { crc32 } from 'node:zlib';
import { DISK_BYTES, Directory, File, type Inode } from './file-system.js';
import type { SimProcess } from './machine.js';
import { systemError } from './runtime.js';

type Path = string | URL;
type Position = number | null | undefined;
type Call = (...args: unknown[]) => unknown;

interface Options {
  readonly encoding?: BufferEncoding | null;
  readonly flag?: string;
  readonly mode?: number;
  readonly recursive?: boolean;
  readonly force?: boolean;
  readonly withFileTypes?: boolean;
  readonly throwIfNoEntry?: boolean;
}

interface Descriptor {
  readonly inode: Inode;
  readonly flags: number;
  position: number;
}

const { O_RDONLY, O_WRONLY, O_RDWR, O_CREAT, O_EXCL, O_TRUNC, O_APPEND, O_DSYNC } = constants;
const FLAGS: Readonly<Record<string, number>> = {
  r: O_RDONLY,
  'r+': O_RDWR,
  w: O_WRONLY | O_CREAT | O_TRUNC,
  wx: O_WRONLY | O_CREAT | O_EXCL,
  a: O_WRONLY | O_CREAT | O_APPEND,
};
export const USER_ID = 1000;
const EXT4 = 0xef53;
const BLOCK_BYTES = 4_096;
/** The time of a call that the page cache serves. */
const CACHED_MS = 0.1;

const absolute = (path: Path): string => posix.resolve('/', path instanceof URL ? fileURLToPath(path) : path);

function fail(code: string, syscall: string, path: Path = ''): never {
  throw Object.assign(systemError(code, syscall, String(path)), { path });
}

function statsOf(inode: Inode | undefined) {
  const size = inode instanceof File ? inode.content.bytes : 0;
  const no = () => false;
  return {
    ...{ size, blocks: Math.ceil(size / 512), mode: inode?.mode ?? 0, mtimeMs: 0 },
    ...{ uid: USER_ID, gid: USER_ID, ino: 0, dev: 1, nlink: 1 },
    ...{ isFile: () => inode instanceof File, isDirectory: () => inode instanceof Directory },
    ...{ isSocket: no, isSymbolicLink: no, isFIFO: no, isCharacterDevice: no },
  };
}

function callsOf(owner: SimProcess, descriptors: Map<number, Descriptor>) {
  const { disk, runtime } = owner.machine;
  let nextFd = 3;
  const find = (path: Path, syscall: string) => disk.find(absolute(path)) ?? fail('ENOENT', syscall, path);
  const descriptor = (fd: number) => descriptors.get(fd) ?? fail('EBADF', 'fstat');
  const fileOf = ({ inode }: Descriptor) => (inode instanceof File ? inode : fail('EISDIR', 'read'));
  const calls = {
    open(path: Path, given: string | number = 'r', mode = 0o666): number {
      const flags = typeof given === 'number' ? given : (FLAGS[given] ?? fail('EINVAL', 'open', path));
      const exists = calls.exists(path);
      if (exists && flags & O_EXCL) fail('EEXIST', 'open', path);
      if (!exists && flags & O_CREAT) disk.link([absolute(path), Object.assign(new File(), { mode: mode & 0o755 })]);
      const opened = { inode: find(path, 'open'), flags, position: 0 };
      if (flags & (O_WRONLY | O_RDWR)) fileOf(opened);
      if (flags & O_TRUNC) fileOf(opened).content.truncate(0);
      descriptors.set(nextFd, opened);
      return nextFd++;
    },
    close: (fd: number): void => void (descriptors.delete(fd) || fail('EBADF', 'close')),
    read(fd: number, into: Uint8Array, offset = 0, length = into.length - offset, position?: Position): number {
      const opened = descriptor(fd);
      const count = fileOf(opened).content.read(into.subarray(offset, offset + length), position ?? opened.position);
      if (typeof position !== 'number') opened.position += count;
      return count;
    },
    writev(fd: number, parts: readonly Uint8Array[], position?: Position): number {
      const bytes = Buffer.concat(parts);
      if (fd <= 2) {
        owner.print(bytes.toString());
        return bytes.length;
      }
      const opened = descriptor(fd);
      const file = fileOf(opened);
      runtime.world.note(crc32(bytes));
      disk.write(file, bytes, opened.flags & O_APPEND ? file.content.bytes : (position ?? opened.position));
      if (typeof position !== 'number') opened.position += bytes.length;
      if (opened.flags & O_DSYNC) disk.sync(file);
      return bytes.length;
    },
    write: (fd: number, data: Uint8Array | string, offset?: number, length?: number, position?: Position): number =>
      calls.writev(
        fd,
        [typeof data === 'string' ? Buffer.from(data) : data.subarray(offset).subarray(0, length)],
        position,
      ),
    fsync: (fd: number): void => disk.sync(descriptor(fd).inode),
    fdatasync: (fd: number): void => calls.fsync(fd),
    ftruncate: (fd: number, bytes = 0): void => fileOf(descriptor(fd)).content.truncate(bytes),
    fstat: (fd: number) => statsOf(fd <= 2 ? undefined : descriptor(fd).inode),
    stat: (path: Path, options?: Options) =>
      options?.throwIfNoEntry === false && !calls.exists(path) ? undefined : statsOf(find(path, 'stat')),
    lstat: (path: Path, options?: Options) => calls.stat(path, options),
    statfs(path: Path) {
      find(path, 'statfs');
      const free = Math.floor(disk.freeBytes / BLOCK_BYTES);
      return { type: EXT4, bsize: BLOCK_BYTES, blocks: DISK_BYTES / BLOCK_BYTES, bfree: free, bavail: free };
    },
    exists: (path: Path): boolean => disk.find(absolute(path)) !== undefined,
    access: (path: Path): void => void find(path, 'access'),
    chmod: (path: Path, mode: number): void => void Object.assign(find(path, 'chmod'), { mode }),
    realpath: (path: Path): string => find(path, 'realpath') && absolute(path),
    readlink: (path: Path): never => find(path, 'readlink') && fail('EINVAL', 'readlink', path),
    readFile(path: Path | number, options?: Options | BufferEncoding): Buffer | string {
      const inode = typeof path === 'number' ? descriptor(path).inode : find(path, 'open');
      const bytes = inode instanceof File ? inode.read() : fail('EISDIR', 'read');
      const encoding = typeof options === 'string' ? options : options?.encoding;
      return encoding ? bytes.toString(encoding) : bytes;
    },
    writeFile(path: Path | number, data: Uint8Array | string, options?: Options): void {
      const fd = typeof path === 'number' ? path : calls.open(path, options?.flag ?? 'w', options?.mode);
      calls.write(fd, data);
      if (fd !== path) calls.close(fd);
    },
    appendFile: (path: Path | number, data: Uint8Array | string, options?: Options): void =>
      calls.writeFile(path, data, { flag: 'a', ...options }),
    readdir(path: Path, { recursive, withFileTypes }: Options = {}): unknown[] {
      const root = absolute(path);
      const list = (parentPath: string, inode: Inode): unknown[] =>
        [...(inode instanceof Directory ? inode.entries : fail('ENOTDIR', 'scandir', path))]
          .sort(([one], [other]) => (one < other ? -1 : 1))
          .flatMap(([name, entry]) => [
            withFileTypes ? { ...statsOf(entry), name, parentPath } : posix.relative(root, `${parentPath}/${name}`),
            ...(recursive && entry instanceof Directory ? list(`${parentPath}/${name}`, entry) : []),
          ]);
      return list(root, find(path, 'scandir'));
    },
    mkdir(given: Path, { recursive, mode = 0o777 }: Options = {}): string | undefined {
      const path = absolute(given);
      const found = disk.find(path);
      if (found) return recursive && found instanceof Directory ? undefined : fail('EEXIST', 'mkdir', given);
      const first = recursive ? (calls.mkdir(posix.dirname(path), { recursive, mode }) ?? path) : undefined;
      disk.link([path, Object.assign(new Directory(), { mode: mode & 0o755 })]);
      return first;
    },
    mkdtemp(prefix: string): string {
      const path = prefix + owner.prng.between(100_000, 999_999);
      calls.mkdir(path, { mode: 0o700 });
      return path;
    },
    cp(from: Path, to: Path): void {
      calls.mkdir(posix.dirname(absolute(to)), { recursive: true });
      disk.link([absolute(to), disk.copyOf(find(from, 'cp'))]);
    },
    rename(from: Path, to: Path): void {
      const [moved, replaced] = [find(from, 'rename'), disk.find(absolute(to))];
      if (moved === replaced) return;
      if (replaced instanceof Directory && moved instanceof File) fail('EISDIR', 'rename', to);
      if (replaced instanceof File && moved instanceof Directory) fail('ENOTDIR', 'rename', to);
      if (replaced instanceof Directory && replaced.entries.size > 0) fail('ENOTEMPTY', 'rename', to);
      disk.link([absolute(from), undefined], [absolute(to), moved]);
    },
    unlink(path: Path): void {
      if (find(path, 'unlink') instanceof Directory) fail('EISDIR', 'unlink', path);
      disk.link([absolute(path), undefined]);
    },
    rmdir(path: Path): void {
      if (calls.readdir(path).length > 0) fail('ENOTEMPTY', 'rmdir', path);
      disk.link([absolute(path), undefined]);
    },
    rm(path: Path, { force, recursive }: Options = {}): void {
      if (force && !calls.exists(path)) return;
      if (find(path, 'rm') instanceof Directory && !recursive) fail('ERR_FS_EISDIR', 'rm', path);
      disk.link([absolute(path), undefined]);
    },
  };
  return calls;
}

export function fsModule(owner: SimProcess): Record<string, unknown> & { readonly promises: Record<string, unknown> } {
  const descriptors = new Map<number, Descriptor>();
  const calls = callsOf(owner, descriptors) as unknown as Readonly<Record<string, Call>>; // as dynamic as Node's
  const isSync = (name: string, [fd]: unknown[]) =>
    name.endsWith('sync') || (name.startsWith('write') && (descriptors.get(Number(fd))?.flags ?? 0) & O_DSYNC);
  const later = async (name: string, ...args: unknown[]) => {
    if (name === 'writeFile')
      args[1] = Buffer.concat((await Readable.from(args[1] as Buffer).toArray()).map((part) => Buffer.from(part))); // also iterables
    await owner.useThread(isSync(name, args) ? 'sync' : CACHED_MS);
    return calls[name]?.(...args);
  };
  const [fs, promises]: [Record<string, unknown>, Record<string, unknown>] = [{ constants }, { constants }];
  for (const [name, call] of Object.entries(calls)) {
    const now = (...args: unknown[]) => (owner.isRunning ? call(...args) : 0);
    fs[`${name}Sync`] = Object.assign(now, { native: now });
    fs[name] = (...args: unknown[]) => {
      const done = args.pop() as Call; // the last argument is the callback
      later(name, ...args).then((value) => done(null, value), done);
    };
    promises[name] = (...args: unknown[]) => later(name, ...args);
  }
  promises['open'] = async (...args: unknown[]) => {
    const fd = await later('open', ...args);
    const on =
      (name: string) =>
      async (...rest: unknown[]) =>
        await later(name, fd, ...rest);
    const close = async () => descriptors.has(Number(fd)) && (await later('close', fd));
    return {
      ...{ fd, close, [Symbol.asyncDispose]: close, stat: on('fstat'), sync: on('fsync'), datasync: on('fdatasync') },
      ...{ truncate: on('ftruncate'), readFile: on('readFile'), writeFile: on('writeFile') },
      appendFile: on('writeFile'),
      read: async (...rest: unknown[]) => ({ bytesRead: await on('read')(...rest), buffer: rest[0] }),
      write: async (...rest: unknown[]) => ({ bytesWritten: await on('write')(...rest), buffer: rest[0] }),
    };
  };
  return { ...fs, promises };
}
