// One process per directory, by a file in it whose name says who holds it:
//
//   LOCK-<pid>-<start>-<boot>-<count>
//
//   pid    of the holder
//   start  when it was started, in clock ticks since boot (field 22 of /proc/<pid>/stat); 0 where there is no /proc
//   boot   the first part of the kernel's boot id; 0 where there is none
//   count  makes the name unique within the process
//
// Node has no flock(). Instead the file is a Unix socket that the holder listens on: the kernel connects to it as long
// as that process exists, also when it stands still, and refuses from the moment it is gone. That holds between
// containers that share a directory, where a pid of one means nothing to the other.
//
// Where a file system has no sockets, and for holders of earlier versions, it is an empty file, and the next one looks
// whether pid, start and boot together name a process that lives.
//
// A process that wants the directory first makes its own file, then looks for those of others; when a living one has a
// file, it removes its own and is refused. Of two that both made theirs, the one that looks last sees the other. So
// there is never more than one holder; two that come at the same moment may both be refused.
//
// Not covered: two machines on one shared directory; two containers on one whose file system has no sockets.

import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { threadId } from 'node:worker_threads';
import { assert } from '@robustmq/stdx/assert';
import { WalError } from '../errors.js';
import type { DiskLock } from './disk.js';

interface Holder {
  readonly pid: number;
  readonly start: string;
  readonly boot: string;
}

const NAME = /^LOCK-(\d+)-(\d+)-([0-9a-f]+)-\d+$/;
/** Two that come at the same moment rarely meet again at the next. */
const ATTEMPTS = 3;
/** Threads share a pid, so each numbers its locks in a range of its own. */
let count = threadId * 2 ** 24;
let turn: Promise<unknown> = Promise.resolve();

/** Takes the directory for this process. Callers within one process take turns, so that one of them wins. */
export function takeDirectoryLock(directory: string): Promise<DiskLock> {
  const mine = turn.then(() => attemptSeveralTimes(directory));
  turn = mine.catch(() => {});
  return mine;
}

async function attemptSeveralTimes(directory: string): Promise<DiskLock> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await contendForDirectory(directory);
    } catch (error) {
      const taken = error instanceof WalError && error.code === 'DIRECTORY_IN_USE';
      if (!taken || attempt === ATTEMPTS) throw error;
    }
  }
}

/** Makes one attempt; exported for the test that two processes never both hold the directory. */
export async function contendForDirectory(directory: string): Promise<DiskLock> {
  const start = await startOf(process.pid);
  // A name is never used twice: removing the file of a dead process cannot hit a living one.
  const name = `LOCK-${process.pid}-${start === 'gone' ? 0 : start}-${await bootId()}-${count++}`;
  assert(parseHolder(name)?.pid === process.pid, 'others can read who holds the directory');
  const release = await makeOwnFile(directory, name);
  const dead: string[] = [];
  try {
    for (const other of await fs.promises.readdir(directory)) {
      const holder = other === name ? undefined : parseHolder(other);
      if (!holder) continue;
      if (await holds(directory, other, holder)) throw await inUse(directory, holder);
      dead.push(other);
    }
  } catch (error) {
    await release();
    throw error;
  }
  for (const other of dead) await fs.promises.rm(path.join(directory, other), { force: true });
  return { release };
}

/**
 * Resolves with the pid of the live process that holds the directory; with undefined when nobody does, or it does not
 * exist.
 */
export async function directoryHolder(directory: string): Promise<number | undefined> {
  const names = fs.existsSync(directory) ? await fs.promises.readdir(directory) : [];
  for (const name of names) {
    const holder = parseHolder(name);
    if (holder && (await lives(holder))) return holder.pid;
  }
  return undefined;
}

/**
 * Whether a live process holds the directory whose pid means nothing here: one of a container that shares it. Rejects
 * when the directory may not be read.
 */
export async function isHeldElsewhere(directory: string): Promise<boolean> {
  const names = fs.existsSync(directory) ? await fs.promises.readdir(directory) : [];
  for (const name of names) {
    const holder = parseHolder(name);
    if (holder && !(await lives(holder)) && (await holds(directory, name, holder))) return true;
  }
  return false;
}

/** Makes the file that says who holds the directory. Resolves with a function that removes it. */
async function makeOwnFile(directory: string, name: string): Promise<() => Promise<void>> {
  const own = path.join(directory, name);
  const remove = () => fs.promises.rm(own, { force: true });
  const server = await listenOn(directory, name);
  if (!server) {
    await fs.promises.writeFile(own, '', { flag: 'wx', mode: 0o640 });
    return remove;
  }
  let closed: Promise<void> | undefined;
  return () => {
    closed ??= new Promise<void>((resolve) => server.close(() => resolve())).then(remove);
    return closed;
  };
}

/** Listens on a socket of that name. Resolves with undefined where there are no sockets. */
async function listenOn(directory: string, name: string): Promise<net.Server | undefined> {
  const place = await shortPath(directory, name);
  if (!place) return undefined;
  const server = net.createServer((socket) => socket.destroy());
  server.unref();
  try {
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      // Every user that may read the directory may ask, whichever user this process runs as.
      server.listen({ path: place.path, readableAll: true, writableAll: true }, resolve);
    });
    return server;
  } catch {
    return undefined; // the plain file is tried next, and says what is wrong with the directory
  } finally {
    await place.close();
  }
}

/** Resolves with whether the process behind the file exists. */
async function holds(directory: string, name: string, holder: Holder): Promise<boolean> {
  const stat = await fs.promises.lstat(path.join(directory, name)).catch(() => undefined);
  if (!stat?.isSocket()) return stat !== undefined && (await lives(holder));
  const place = await shortPath(directory, name);
  if (!place) return lives(holder);
  try {
    return await new Promise<boolean>((resolve) => {
      const socket = net.connect(place.path);
      socket.once('connect', () => resolve(true));
      // Any other failure than these two, such as a full queue of connections, comes from a socket that is listened on.
      socket.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code !== 'ECONNREFUSED' && code !== 'ENOENT'));
      socket.once('connect', () => socket.destroy());
    });
  } finally {
    await place.close();
  }
}

/** How many bytes the path of a socket may have, on every system. */
const SOCKET_PATH_MAX = 100;

interface ShortPath {
  readonly path: string;
  close(): Promise<void>;
}

/** Resolves with a path that fits a socket: for a long one Linux has the directory under the number of an open file. */
async function shortPath(directory: string, name: string): Promise<ShortPath | undefined> {
  const whole = path.resolve(directory, name);
  if (process.platform === 'win32') return undefined;
  if (Buffer.byteLength(whole) <= SOCKET_PATH_MAX) return { path: whole, close: async () => {} };
  if (!fs.existsSync('/proc/self/fd')) return undefined;
  const open = await fs.promises.open(directory, 'r');
  const short = `/proc/self/fd/${open.fd}/${name}`;
  assert(short.length <= SOCKET_PATH_MAX, 'the short path fits a socket');
  return { path: short, close: () => open.close() };
}

function parseHolder(name: string): Holder | undefined {
  const [, pid = '', start = '', boot = ''] = NAME.exec(name) ?? [];
  return pid === '' ? undefined : { pid: Number(pid), start, boot };
}

async function lives(holder: Holder): Promise<boolean> {
  if (holder.boot !== (await bootId())) return false;
  if (!answersSignals(holder.pid)) return false;
  const start = await startOf(holder.pid);
  return start !== 'gone' && start === holder.start;
}

function answersSignals(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // Node's errors carry a code; this one is somebody else's process
    return (error as { code?: unknown }).code === 'EPERM';
  }
}

/**
 * Resolves with the time the process was started; with `0` where the system cannot tell, and `gone` when it is dead or
 * a zombie.
 */
async function startOf(pid: number): Promise<string> {
  let stat: string;
  try {
    stat = await fs.promises.readFile(`/proc/${pid}/stat`, 'latin1');
  } catch {
    return fs.existsSync('/proc/self/stat') ? 'gone' : '0';
  }
  // The second field is the name in parentheses and may hold anything; what follows the last one is numbers.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [state] = fields;
  return state === 'Z' || state === 'X' ? 'gone' : (fields[19] ?? '0'); // the third field is first here, so 22 is at 19
}

async function bootId(): Promise<string> {
  try {
    return (await fs.promises.readFile('/proc/sys/kernel/random/boot_id', 'latin1')).slice(0, 8);
  } catch {
    return '0';
  }
}

async function inUse(directory: string, holder: Holder): Promise<WalError> {
  const { pid } = holder;
  const isHere = await lives(holder); // elsewhere the same number is another process
  const who = isHere && pid === process.pid ? 'this process' : 'process';
  return new WalError(
    'DIRECTORY_IN_USE',
    `${directory} is in use by ${who} ${pid}${isHere ? '' : ' of another container'}. Stop that process or choose another directory`,
  );
}
