// Extends a directory lock to the other machines of a network file system, which cannot probe its holder.
//
// Beside its lock file, the holder has a lease directory with one empty file, whose name is a counter. The holder renews
// the lease by renaming that file. A contender that sees the same name for TAKEOVER_MS renames it to `expired`. The file
// server executes only one of two such renames, so the protocol needs no file locks, no common time and no fresh cache.
//
// The holder starts and completes writes only within VALID_MS of a renewal. Later ones wait for the next renewal, which
// fails for good if the lease was taken over. A write that the kernel has already received cannot be recalled.
//
// The locks of one process on one file system share a lease, so that a contender waits only once.

import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { type Clock, keepProcessAliveFor, type Timer } from '@robustmq/stdx/clock';
import { isOver, LONG_AGO, later, momentOf } from '@robustmq/stdx/dual-clock-timestamp';
import { processWide } from '@robustmq/stdx/module-copies';
import { pause } from '@robustmq/stdx/pause';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { WalError } from '../errors.js';

// Other releases rely on these times.
const RENEW_MS = 2_000;
const VALID_MS = 10_000;
export const TAKEOVER_MS = 20_000;
const EXPIRED = 'expired';

const POLL_MS = 250;

/** The `f_type` of statfs(2) for file systems that several machines may mount. */
const SHARED_TYPES: ReadonlySet<number> = new Set(
  Object.values({
    nfs: 0x6969,
    smb: 0x517b,
    smb2: 0xfe534d42,
    cifs: 0xff534d42,
    ceph: 0x00c36400,
    fuse: 0x65735546,
    v9fs: 0x01021997,
    afs: 0x5346414f,
    kafs: 0x6b414653,
    gfs2: 0x01161970,
    ocfs2: 0x7461636f,
    gpfs: 0x47504653,
    lustre: 0x0bd00bd0,
    beegfs: 0x19830326,
    vboxsf: 0x786f4256,
  }),
);

/** Only Linux has stable type numbers. A file system that does not answer statfs may be of any type. */
export async function isOnSharedFileSystem(directory: string): Promise<boolean> {
  if (process.platform !== 'linux') return false;
  const stats = await fs.promises.statfs(directory).catch(() => undefined);
  return stats === undefined || SHARED_TYPES.has(stats.type);
}

interface LeasedLock {
  readonly leaseDirectory: string;
  /** The absolute paths of the locked directory. */
  readonly roots: readonly string[];
  /** Set once the lock is held. */
  lockFile?: string;
  /** Whether it replaces a lock whose lease has expired. */
  isTakeover?: boolean;
  counter: number;
}

/** By device number. */
const leases = processWide('directoryLeases', () => new Map<number, Lease>());
/** The leases that have locks, including lost ones. */
const covered = processWide('leasedLocks', () => new Map<LeasedLock, Lease>());
/** The ids of other processes' leases that this process has taken over. */
const expired = new Set<string>();

export class Lease {
  readonly id = randomUUID().slice(-12);
  readonly #clock: Clock;
  readonly #locks = new Set<LeasedLock>();
  readonly #queue = new SerialQueue();
  readonly #lost = new AbortController();
  #validUntil = LONG_AGO;
  #renewal: Promise<void> | undefined;
  #timer: Timer | undefined;

  private constructor(clock: Clock) {
    this.#clock = clock;
  }

  static on(device: number, clock: Clock): Lease {
    const known = leases.get(device);
    const lease = known === undefined || known.lost.aborted ? new Lease(clock) : known;
    leases.set(device, lease);
    return lease;
  }

  /** Aborts with DIRECTORY_IN_USE when another process has taken over. */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /** Creates a lease directory. Call `confirm` once the lock is held, and `remove` after deleting the lock file. */
  async add(leaseDirectory: string, roots: readonly string[]) {
    const lock: LeasedLock = { leaseDirectory, roots, counter: 0 };
    await this.#queue.run(async () => {
      await fs.promises.mkdir(leaseDirectory, { mode: 0o750 });
      await fs.promises.writeFile(counterFile(lock), '', { mode: 0o640 });
      this.#locks.add(lock);
      covered.set(lock, this);
      this.#schedule();
    });
    return {
      confirm: (held: Pick<LeasedLock, 'lockFile' | 'isTakeover'>): Promise<void> => {
        Object.assign(lock, held);
        return this.#renew();
      },
      remove: () => this.#queue.run(() => this.#remove(lock)),
    };
  }

  /** Runs a write. Its result counts only if no other process can have taken over by then. */
  async guard<Result>(write: () => Promise<Result>): Promise<Result> {
    while (!this.#isValid) await this.#renew(); // no other callback runs between the check and the write
    const result = await write();
    await this.ensureValid();
    return result;
  }

  async ensureValid(): Promise<void> {
    while (!this.#isValid) await this.#renew();
  }

  get #isValid(): boolean {
    return !this.lost.aborted && !isOver(this.#validUntil, this.#clock);
  }

  #schedule(): void {
    if (this.#locks.size === 0 || this.lost.aborted) return;
    const renew = async (): Promise<void> => {
      await this.#renew().catch(() => {}); // a write repeats it, and reports the error
      this.#timer = undefined;
      this.#schedule();
    };
    this.#timer ??= this.#clock.setTimer(RENEW_MS, () => void renew(), 'aligned');
  }

  #renew(): Promise<void> {
    this.#renewal ??= this.#queue
      .run(async () => {
        const start = momentOf(this.#clock);
        for (const lock of this.#locks) if (!this.lost.aborted && !(await advance(lock))) this.#lose(lock);
        this.lost.throwIfAborted();
        this.#validUntil = later(start, VALID_MS);
      })
      .finally(() => {
        this.#renewal = undefined;
      });
    return this.#renewal;
  }

  async #remove(lock: LeasedLock): Promise<void> {
    if (!this.#locks.delete(lock)) return;
    // Whoever takes over this lock also takes the others.
    await fs.promises.unlink(counterFile(lock)).catch(() => this.#lose(lock));
    covered.delete(lock);
    await fs.promises.rm(lock.leaseDirectory, { recursive: true, force: true });
  }

  #lose({ leaseDirectory }: LeasedLock): void {
    const message = `this process has lost its lock on ${path.dirname(leaseDirectory)}, and has stopped writing. Another process has taken over after the lock was not renewed for ${TAKEOVER_MS / 1000} s, or has deleted it. Check that only one server uses the directory`;
    this.#lost.abort(new WalError('DIRECTORY_IN_USE', message));
  }
}

const counterFile = ({ leaseDirectory, counter }: LeasedLock, ahead = 0): string =>
  path.join(leaseDirectory, String(counter + ahead));

/** Returns false if the lock has been taken over. */
async function advance(lock: LeasedLock): Promise<boolean> {
  const isRenamed = await isFound(fs.promises.rename(counterFile(lock), counterFile(lock, 1)));
  // NFS reports ENOENT for a repeated request whose first attempt has succeeded, possibly long ago.
  if (!isRenamed && !(await isFound(fs.promises.lstat(counterFile(lock, 1))))) return false;
  lock.counter++;
  if (!isRenamed) return advance(lock);
  // A contender that ignores leases takes the lock over by deleting its file.
  return lock.lockFile === undefined || isFound(fs.promises.lstat(lock.lockFile));
}

async function isFound(call: Promise<unknown>): Promise<boolean> {
  try {
    await call;
    return true;
  } catch (error) {
    if (Object(error).code === 'ENOENT') return false;
    throw error;
  }
}

/** Returns the lease of this process that covers a path. Undefined on a local file system. */
export function leaseOf(name: string, isWanted = (_lock: LeasedLock) => true): Lease | undefined {
  if (covered.size === 0) return undefined;
  const absolute = path.resolve(name) + path.sep;
  for (const [lock, lease] of covered)
    if (isWanted(lock) && lock.roots.some((root) => absolute.startsWith(root + path.sep))) return lease;
  return undefined;
}

/** Runs a write to a path that may be in a locked directory. Errors: DIRECTORY_IN_USE if the lock is lost. @internal */
export function guardWrite<Result>(name: string, write: () => Promise<Result>): Promise<Result> {
  return leaseOf(name)?.guard(write) ?? write();
}

/**
 * Deletes a file that serves only for an fcntl() lock, if this process has taken over the lease that covers it. The file
 * server may keep that lock for a paused or crashed machine. Errors: as guardWrite(). @internal
 */
export async function breakFileLock(file: string): Promise<void> {
  await leaseOf(file, ({ isTakeover }) => isTakeover === true)?.guard(() => fs.promises.rm(file, { force: true }));
}

/** The lease of another process. */
export interface ForeignLease {
  readonly id: string;
  readonly directory: string;
}

/** Returns whether the holder renews its lease, without changing anything. */
export async function isRenewed(lease: ForeignLease, clock: Clock): Promise<boolean> {
  return (await observe(lease, 3 * RENEW_MS, clock)).kind === 'renewed';
}

/** Ends a lease that is not renewed. */
export async function takeOver(lease: ForeignLease, clock: Clock): Promise<LeaseState> {
  const seen = await observe(lease, TAKEOVER_MS, clock);
  if (seen.kind !== 'unchanged') return seen.kind;
  const from = path.join(lease.directory, seen.counter);
  const to = path.join(lease.directory, EXPIRED);
  if (!(await isFound(fs.promises.rename(from, to)))) return 'renewed';
  expired.add(lease.id);
  return 'expired';
}

type LeaseState = 'renewed' | 'expired' | 'released';
type Observation = { readonly kind: LeaseState } | { readonly kind: 'unchanged'; readonly counter: string };

async function observe({ id, directory }: ForeignLease, forMs: number, clock: Clock): Promise<Observation> {
  const read = async (): Promise<string | undefined> => {
    const listing = fs.promises.readdir(directory);
    return (await isFound(listing))
      ? (await listing).find((name) => /^\d+$/.test(name) || name === EXPIRED)
      : 'released';
  };
  const first = expired.has(id) ? EXPIRED : await read();
  const endMs = clock.now() + forMs;
  for (let counter = first; ; counter = await read()) {
    if (counter === EXPIRED || counter === 'released') return { kind: counter };
    if (counter !== first) return { kind: 'renewed' };
    // One listing may miss a file that is being renamed, but not all of them.
    if (clock.now() >= endMs) return first === undefined ? { kind: 'released' } : { kind: 'unchanged', counter: first };
    await keepProcessAliveFor(clock, pause(clock, POLL_MS));
  }
}
