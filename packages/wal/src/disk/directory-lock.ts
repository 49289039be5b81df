// An exclusive lock on a directory, held through a file whose name identifies the holder:
//
//   LOCK-<pid>-<start>-<boot>-<count>
//
//   pid    the holder's process id
//   start  its start time in clock ticks since boot (field 22 of /proc/<pid>/stat); 0 without /proc
//   boot   the first part of the kernel's boot id; 0 if there is none
//   count  makes the name unique within the process
//
// Node.js has no flock(), so the file is a Unix socket on which the holder listens. The kernel accepts connections as
// long as the process exists, even if it is paused, and refuses them once it has exited. This also works between
// containers that share the directory but not their pids. Through another mount, the socket is silent although its
// holder lives, so a holder whose process is visible always counts.
//
// On Windows, the holder keeps the file open without sharing it, so that nobody else can open it until the holder exits.
//
// On file systems without sockets, and in earlier versions, the file is empty. A contender then checks whether pid,
// start and boot identify a live process.
//
// A contender looks for other lock files, creates its own, and looks again. If another live process has one, the
// contender fails, and removes its own. Of two contenders, the one that looks last sees the other, so there is never
// more than one holder. Simultaneous contenders may both fail.
//
// On a network file system, the holder also has a lease (lease.ts), in the directory
//
//   <lock file>.<lease id>.<device>.<pid namespace>
//
// The last two tell a contender on the same machine whether its probe of the holder is conclusive.
//
// Left to LevelDB's file lock: a holder without a lease that neither answers nor is visible.

import { randomInt, randomUUID } from 'node:crypto';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { promisify } from 'node:util';
import { assert } from '@robustmq/stdx/assert';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { isOutOfDescriptors } from '@robustmq/stdx/file-descriptor-limit';
import { LOADED_TWICE_ADVICE, processWide } from '@robustmq/stdx/module-copies';
import { WINDOWS_EXCLUSIVE } from '@robustmq/stdx/private-files';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { WalError } from '../errors.js';
import type { DiskLock } from './disk.js';
import { type ForeignLease, isOnSharedFileSystem, isRenewed, Lease, TAKEOVER_MS, takeOver } from './lease.js';

interface Holder {
  readonly pid: number;
  readonly start: string;
  readonly boot: string;
}

const NAME = /^LOCK-(\d+)-(\d+)-([0-9a-f]+)-\d+$/;
/** Two contenders that collide once rarely collide again. */
const ATTEMPTS = 3;
/** Starts at random, because threads and copies of this module share a pid. */
let count = randomInt(2 ** 32);
const queue = processWide('directoryLockQueue', () => new SerialQueue());

/** Locks the directory for this process. Calls within a process are serialized, so that one of them wins. */
export function takeDirectoryLock(directory: string, clock: Clock = systemClock): Promise<DiskLock> {
  return queue.run(() => attemptSeveralTimes(directory, clock));
}

async function attemptSeveralTimes(directory: string, clock: Clock): Promise<DiskLock> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await contendForDirectory(directory, clock);
    } catch (error) {
      const taken = error instanceof WalError && error.code === 'DIRECTORY_IN_USE';
      if (!taken || attempt === ATTEMPTS) throw error;
    }
  }
}

/** Makes one attempt. Exported for the test that two processes never both hold the lock. */
export async function contendForDirectory(given: string, clock: Clock = systemClock): Promise<DiskLock> {
  const directory = await fs.promises.realpath(given); // a link or the working directory may change before the release
  const start = await startOf(process.pid);
  // Names are never reused, so removing a dead process's file cannot affect a live process.
  const name = `LOCK-${process.pid}-${start === 'gone' ? 0 : start}-${await bootId()}-${count++}`;
  assert(parseHolder(name)?.pid === process.pid, 'the lock file name can be parsed');
  const contention = { given, directory, name, clock, isShared: await isOnSharedFileSystem(directory) };
  const { isTakeover, unproven } = await removeDeadLocks(contention);
  const lease = contention.isShared ? await addLease(contention) : undefined;
  let removeFile: Close | undefined;
  // By then, LevelDB's file lock has refused this process if their holder lives.
  const cleanup =
    unproven.length > 0
      ? clock.setTimer(TAKEOVER_MS, () => void removeLocks(directory, unproven).catch(() => {}))
      : undefined;
  const release = async (): Promise<void> => {
    cleanup?.cancel();
    try {
      await removeFile?.();
    } finally {
      await lease?.remove();
    }
  };
  try {
    removeFile = await makeOwnFile(directory, name);
    await removeDeadLocks(contention);
    await lease?.confirm({ lockFile: path.join(directory, name), isTakeover });
  } catch (error) {
    await release();
    throw error;
  }
  return { release, lost: lease?.lost, isUnproven: unproven.length > 0 };
}

interface Contention {
  /** The caller's name of the directory. */
  readonly given: string;
  readonly directory: string;
  /** The contender's lock file. */
  readonly name: string;
  readonly isShared: boolean;
  readonly clock: Clock;
}

async function addLease({ given, directory, name, clock }: Contention) {
  const { dev } = await fs.promises.stat(directory);
  const lease = Lease.on(dev, clock);
  const leaseDirectory = path.join(directory, [name, lease.id, dev, await pidNamespace()].join('.'));
  return { lost: lease.lost, ...(await lease.add(leaseDirectory, [directory, path.resolve(given)])) };
}

/**
 * Rejects with DIRECTORY_IN_USE, and removes nothing, if another process may hold the lock. Leaves the `unproven` locks,
 * whose holder may be in another container, on the disk behind this mount.
 */
async function removeDeadLocks({ given, directory, name, isShared, clock }: Contention) {
  const others = (await listLocks(directory)).filter((other) => other.name !== name);
  let isTakeover = false;
  for (const other of others) {
    const { holder, lease } = other;
    if (await holds(directory, other.name, holder)) throw await inUse(given, holder);
    if (lease === undefined) {
      if (isShared && holder.boot !== (await bootId())) throw mayBeInUse(given, holder);
    } else if (!(await isProbeConclusive(directory, other))) {
      const state = await takeOver(lease, clock);
      if (state === 'renewed') throw await inUse(given, holder);
      isTakeover ||= state === 'expired';
    }
  }
  const unproven = others.filter(({ lease }) => isShared && lease === undefined);
  await removeLocks(
    directory,
    others.filter((other) => !unproven.includes(other)),
  );
  return { isTakeover: isTakeover && unproven.length === 0, unproven };
}

async function removeLocks(directory: string, locks: readonly LockFile[]): Promise<void> {
  for (const other of locks) {
    // Not rm(): on Node 20, its lstat() of a socket keeps the next import from resolving links, such as those of pnpm.
    await fs.promises.unlink(path.join(directory, other.name)).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error;
    });
    if (other.lease) await fs.promises.rm(other.lease.directory, { recursive: true, force: true });
  }
}

interface LockFile {
  readonly name: string;
  readonly holder: Holder;
  readonly lease: (ForeignLease & { readonly device: string; readonly namespace: string }) | undefined;
}

async function listLocks(directory: string): Promise<LockFile[]> {
  const names = fs.existsSync(directory) ? await fs.promises.readdir(directory) : [];
  return names.flatMap((name): LockFile | [] => {
    const holder = parseHolder(name);
    if (!holder) return [];
    const ofLease = names.find((other) => other.startsWith(`${name}.`));
    if (ofLease === undefined) return { name, holder, lease: undefined };
    const [, id = '', device = '', namespace = ''] = ofLease.split('.');
    return { name, holder, lease: { id, device, namespace, directory: path.join(directory, ofLease) } };
  });
}

/** A socket is reachable only through the mount on which it was bound, and a pid is valid only in its namespace. */
async function isProbeConclusive(directory: string, { name, holder, lease }: LockFile): Promise<boolean> {
  if (holder.boot === '0' || holder.boot !== (await bootId())) return false;
  const stat = await fs.promises.lstat(path.join(directory, name)).catch(() => undefined);
  if (stat?.isSocket()) return lease?.device === String((await fs.promises.stat(directory)).dev);
  return lease?.namespace !== '0' && lease?.namespace === (await pidNamespace());
}

async function pidNamespace(): Promise<string> {
  return /\d+/.exec(await fs.promises.readlink('/proc/self/ns/pid').catch(() => ''))?.[0] ?? '0';
}

/** Returns the pid of the live process that holds the lock, or undefined if the directory is unlocked or missing. */
export async function directoryHolder(directory: string): Promise<number | undefined> {
  for (const { name, holder } of await listLocks(directory)) {
    if (!(await isAlive(holder))) continue;
    // Without a start time, the pid may belong to another process by now.
    if (holder.start !== '0' || (await holds(directory, name, holder))) return holder.pid;
  }
  return undefined;
}

/**
 * Returns whether a live process in another container or on another machine holds the lock. Rejects if the directory is
 * not readable.
 */
export async function isHeldElsewhere(directory: string): Promise<boolean> {
  for (const lock of await listLocks(directory)) {
    const { name, holder, lease } = lock;
    if (await isAlive(holder)) continue;
    if (await holds(directory, name, holder)) return true;
    if (lease && !(await isProbeConclusive(directory, lock)) && (await isRenewed(lease, systemClock))) return true;
  }
  return false;
}

/** Creates this process's lock file and returns a function that removes it. */
async function makeOwnFile(directory: string, name: string): Promise<() => Promise<void>> {
  const own = path.join(directory, name);
  const remove = () => fs.promises.rm(own, { force: true });
  const close = process.platform === 'win32' ? await openUnshared(own) : await listenOn(directory, name);
  if (!close) {
    await fs.promises.writeFile(own, '', { flag: 'wx', mode: 0o640 });
    return remove;
  }
  let closed: Promise<void> | undefined;
  return () => {
    closed ??= close().then(remove);
    return closed;
  };
}

type Close = () => Promise<void>;

/** Uses a raw descriptor, because a FileHandle is closed when it is garbage-collected. */
async function openUnshared(file: string): Promise<Close> {
  const { O_RDWR, O_CREAT, O_EXCL } = fs.constants;
  const fd = await promisify(fs.open)(file, O_RDWR | O_CREAT | O_EXCL | WINDOWS_EXCLUSIVE);
  return () => promisify(fs.close)(fd);
}

async function isOpenUnshared(file: string, holder: Holder): Promise<boolean> {
  return await fs.promises.readFile(file).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === 'EBUSY' || (code !== 'ENOENT' && isAlive(holder)),
  );
}

/** Listens on a Unix socket with that name. Returns undefined if sockets are not supported. */
async function listenOn(directory: string, name: string): Promise<Close | undefined> {
  const socketPath = await shortPath(directory, name);
  if (!socketPath) return undefined;
  const server = net.createServer((socket) => socket.destroy());
  server.unref();
  try {
    await new Promise<void>((resolve, reject) => {
      server.on('error', reject); // a later accept(2) error is ignored
      // Any user who can read the directory may probe the socket. Without `exclusive`, the primary process of
      // node:cluster would listen for its workers.
      server.listen({ path: socketPath.path, exclusive: true, readableAll: true, writableAll: true }, resolve);
    });
    // The path stays valid, so that isCopy() can follow it, and a thread that ends removes its file.
    return () => new Promise((resolve) => server.close(resolve)).then(socketPath.close);
  } catch (error) {
    await socketPath.close();
    if (isOutOfDescriptors(error)) throw error;
    return undefined; // the plain file is tried next, and reports any problem with the directory
  }
}

/** Returns whether the process that owns the lock file still exists. */
async function holds(directory: string, name: string, holder: Holder): Promise<boolean> {
  if (process.platform === 'win32') return isOpenUnshared(path.join(directory, name), holder);
  const stat = await fs.promises.lstat(path.join(directory, name)).catch(() => undefined);
  if (!stat?.isSocket()) return stat !== undefined && (await isAlive(holder));
  const socketPath = await shortPath(directory, name);
  if (!socketPath) return isAlive(holder);
  try {
    const answers = await new Promise<boolean>((resolve) => {
      const socket = net.connect(socketPath.path);
      socket.once('connect', () => resolve(true));
      // Any other error, such as a full backlog, means that the socket has a listener.
      socket.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code !== 'ECONNREFUSED' && code !== 'ENOENT'));
      socket.once('connect', () => socket.destroy());
    });
    // Without a start time, the pid may belong to another process by now.
    return answers || (holder.start !== '0' && (await isAlive(holder)) && !(await isCopy(directory, name, holder)));
  } finally {
    await socketPath.close();
  }
}

/** Whether a live holder is known to listen in another local directory, of which this one is a copy or a snapshot. */
async function isCopy(directory: string, name: string, { pid }: Holder): Promise<boolean> {
  const describe = async (file: string) => ({
    isShared: await isOnSharedFileSystem(file),
    type: (await fs.promises.statfs(file)).type,
    ctimeMs: (await fs.promises.stat(file)).ctimeMs,
  });
  try {
    const sockets = await fs.promises.readFile(`/proc/${pid}/net/unix`, 'utf8');
    const [, self, bound] = new RegExp(` (/proc/self)?(/.*${name})$`, 'm').exec(sockets) ?? [];
    if (bound === undefined) return false;
    const original = await describe(`/proc/${pid}${self ? '' : '/root'}${bound}`);
    const here = await describe(path.join(directory, name));
    // A stacked file system, such as an overlay, shows the same file with another type.
    return !original.isShared && !here.isShared && (original.type === here.type || original.ctimeMs !== here.ctimeMs);
  } catch {
    return false;
  }
}

/** The socket path length that every system supports. */
const SOCKET_PATH_MAX = 100;

interface ShortPath {
  readonly path: string;
  close(): Promise<void>;
}

/** Returns a path short enough for a socket. On Linux, a long directory path is replaced with /proc/self/fd/N. */
async function shortPath(directory: string, name: string): Promise<ShortPath | undefined> {
  const whole = path.resolve(directory, name);
  if (Buffer.byteLength(whole) <= SOCKET_PATH_MAX) return { path: whole, close: async () => {} };
  if (!fs.existsSync('/proc/self/fd')) return linkedPath(directory, name).catch(() => undefined);
  const fd = await promisify(fs.open)(directory, 'r');
  const short = `/proc/self/fd/${fd}/${name}`;
  assert(short.length <= SOCKET_PATH_MAX, 'the short path fits a socket');
  return { path: short, close: () => promisify(fs.close)(fd) };
}

/** Reaches the directory through a symbolic link. It is in /tmp, because TMPDIR is long on macOS. */
async function linkedPath(directory: string, name: string): Promise<ShortPath> {
  const link = `/tmp/${randomUUID()}`;
  await fs.promises.symlink(path.resolve(directory), link);
  return { path: `${link}/${name}`, close: () => fs.promises.unlink(link) };
}

function parseHolder(name: string): Holder | undefined {
  const [, pid = '', start = '', boot = ''] = NAME.exec(name) ?? [];
  return pid === '' ? undefined : { pid: Number(pid), start, boot };
}

async function isAlive(holder: Holder): Promise<boolean> {
  if (holder.boot !== (await bootId())) return false;
  if (!processExists(holder.pid)) return false;
  const start = await startOf(holder.pid);
  return start !== 'gone' && start === holder.start;
}

function processExists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // EPERM means that the process exists but belongs to another user.
    return (error as { code?: unknown }).code === 'EPERM';
  }
}

/**
 * Returns the process's start time, `0` if the system does not provide it, or `gone` if the process is dead or a
 * zombie.
 */
async function startOf(pid: number): Promise<string> {
  let stat: string;
  try {
    stat = await fs.promises.readFile(`/proc/${pid}/stat`, 'latin1');
  } catch (error) {
    if (isOutOfDescriptors(error)) throw error;
    return fs.existsSync('/proc/self/stat') ? 'gone' : '0';
  }
  // The second field is the command name in parentheses and may contain anything, so parse after the last parenthesis.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [state] = fields;
  // the array starts at field 3, so field 22 is at index 19
  return state === 'Z' || state === 'X' ? 'gone' : (fields[19] ?? '0');
}

async function bootId(): Promise<string> {
  try {
    return (await fs.promises.readFile('/proc/sys/kernel/random/boot_id', 'latin1')).slice(0, 8);
  } catch (error) {
    if (isOutOfDescriptors(error)) throw error;
    return '0';
  }
}

async function inUse(directory: string, holder: Holder): Promise<WalError> {
  const { pid } = holder;
  const isHere = await isAlive(holder); // in another container, the same pid is a different process
  if (isHere && pid === process.pid)
    return new WalError('DIRECTORY_IN_USE', `${directory} is in use by this process ${pid}. ${LOADED_TWICE_ADVICE}`);
  const place = holder.boot === (await bootId()) ? 'container' : 'machine';
  return new WalError(
    'DIRECTORY_IN_USE',
    `${directory} is in use by process ${pid}${isHere ? '' : ` of another ${place}`}. Stop that process or choose another directory`,
  );
}

function mayBeInUse(directory: string, { pid, start, boot }: Holder): WalError {
  return new WalError(
    'DIRECTORY_IN_USE',
    `${directory} is on a network file system, and may be in use by process ${pid} of another machine, or of this one before a reboot. That lock has no lease, as with release 0.7.0 or earlier, so it cannot be checked. Stop that process; or, if it has ended, delete its locks: find '${directory}' -name 'LOCK-${pid}-${start}-${boot}-*' -delete`,
  );
}
