// Times the writes and syncs of a node's directories.

import { resolve, sep } from 'node:path';
import type { CheckResult } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { type Disk, type DiskFile, PendingWrites } from '@robustmq/wal';

/** A disk is stalled if a write has been pending for this long. */
const STALL_MS = 5_000;
/**
 * A disk is slow if, for a period of `forMs`, each sync has taken at least `syncMs`. The event loop must have been idle
 * for `idleMs` during each, because a busy process also sees completions late. The finding expires `expiryMs` after the
 * last slow sync.
 */
const SLOW = { syncMs: 1_000, idleMs: 500, forMs: 2_000, expiryMs: 30_000 } as const;

export const DISK_ADVICE = 'Check the disk (dmesg, iostat), or the volume and its network';

interface MonitorDeps {
  readonly clock: Clock;
  /** The total time for which the event loop has waited. */
  readonly idleMs: () => number;
}

class DirectoryTimes {
  readonly directory: string;
  readonly writes: PendingWrites;
  readonly #deps: MonitorDeps;
  /** The current run of slow syncs: when the first and the last one ended, and how long the last one took. */
  #slowSyncs: { readonly sinceMs: number; readonly atMs: number; readonly tookMs: number } | undefined;

  constructor(directory: string, deps: MonitorDeps) {
    this.directory = directory;
    this.writes = new PendingWrites(STALL_MS, deps.clock);
    this.#deps = deps;
  }

  get problem(): string | undefined {
    const disk = `the disk of ${this.directory}`;
    if (this.writes.isStalled)
      return `${disk} is stalled: a write has been pending for ${Math.round(this.writes.pendingMs / 1000)} s`;
    const slow = this.#slowSyncs;
    if (!slow || slow.atMs - slow.sinceMs < SLOW.forMs || this.#deps.clock.now() - slow.atMs > SLOW.expiryMs)
      return undefined;
    return `${disk} is slow: a sync takes ${(slow.tookMs / 1000).toFixed(1)} s`;
  }

  track(kind: 'write' | 'sync', operation: Promise<void>): Promise<void> {
    const { clock, idleMs } = this.#deps;
    const write = this.writes.begin();
    const idleBeforeMs = idleMs();
    const end = (): void => {
      this.writes.end(write);
      if (kind === 'write') return;
      const atMs = clock.now();
      const tookMs = atMs - write.startedMs;
      const isSlow = tookMs >= SLOW.syncMs && idleMs() - idleBeforeMs >= SLOW.idleMs;
      this.#slowSyncs = isSlow ? { sinceMs: this.#slowSyncs?.sinceMs ?? atMs, atMs, tookMs } : undefined;
    };
    operation.then(end, end);
    return operation;
  }
}

export class DiskMonitor {
  /** The given disk, with its writes timed. */
  readonly disk: Disk;
  /** Longest path first, so that a file is attributed to the innermost directory that contains it. */
  readonly #directories: readonly DirectoryTimes[];

  constructor(disk: Disk, directories: readonly string[], deps: MonitorDeps) {
    this.#directories = [...new Set(directories.map((directory) => resolve(directory)))]
      .sort((one, other) => other.length - one.length)
      .map((directory) => new DirectoryTimes(directory, deps));
    this.disk = {
      open: async (path, mode) => timed(await disk.open(path, mode), this.#timesOf(path)),
      syncDirectory: (path) =>
        this.#timesOf(path)?.track('write', disk.syncDirectory(path)) ?? disk.syncDirectory(path),
      exists: (path) => disk.exists(path),
      list: (path) => disk.list(path),
      makeDirectory: (path) => disk.makeDirectory(path),
      rename: (from, to) => disk.rename(from, to),
      remove: (path) => disk.remove(path),
      freeBytes: (path) => disk.freeBytes(path),
      lock: (path) => disk.lock(path),
    };
  }

  isStalled(path: string): boolean {
    return this.#timesOf(path)?.writes.isStalled ?? false;
  }

  /** Reports a slow disk only as degraded. The checks of the roles decide whether the node stays ready. */
  check(): CheckResult {
    const problems = this.#directories.flatMap(({ problem }) => problem ?? []);
    if (problems.length === 0) return { ok: true };
    return { ok: true, degraded: true, detail: `${problems.join('; ')}. ${DISK_ADVICE}` };
  }

  #timesOf(path: string): DirectoryTimes | undefined {
    const absolute = resolve(path) + sep;
    return this.#directories.find(({ directory }) => absolute.startsWith(directory + sep));
  }
}

function timed(file: DiskFile, times: DirectoryTimes | undefined): DiskFile {
  if (times === undefined) return file;
  const writeThrough = file.writeThrough?.bind(file);
  return {
    path: file.path,
    write: (parts, position) => times.track('write', file.write(parts, position)),
    datasync: () => times.track('sync', file.datasync()),
    writeThrough: writeThrough && ((parts, position) => times.track('sync', writeThrough(parts, position))),
    read: (into, position) => file.read(into, position),
    truncate: (bytes) => file.truncate(bytes),
    size: () => file.size(),
    close: () => file.close(),
  };
}
