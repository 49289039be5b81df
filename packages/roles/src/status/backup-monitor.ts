// Reports the state of backups to `status`, the dashboard and the metrics. It reads the metadata only on request, so an
// idle server does no work.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { limitedSignal } from '@robustmq/node-runtime';
import { ageOf, type Clock } from '@robustmq/stdx/clock';
import { waitAtMost } from '@robustmq/stdx/pause';
import { type BackupStatus, readBackupStatus } from './backup-status.js';

const READ_MS_MAX = 1_000;
/** How long a shutdown waits for a backup that it has interrupted. */
const INTERRUPTION_MS_MAX = 3_000;
const ERROR_LENGTH_MAX = 1_000;

export interface BackupReport {
  /** The last successful backup. */
  last?:
    | { name: string; location: string; createdMs: number; bytes: number; restoredMs?: number | undefined }
    | undefined;
  /** The last attempt, if it failed. */
  failure?: { atMs: number; error: string } | undefined;
  problem?: 'failed' | 'overdue' | undefined;
}

interface BackupMonitorDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
}

export class BackupMonitor {
  readonly #maxAgeMs: number;
  readonly #deps: BackupMonitorDeps;
  /** The result of the last successful read. */
  #lastRead: { readonly status: BackupStatus | undefined } | undefined;
  #reading: Promise<void> | undefined;
  readonly #runningBackups = new Set<Promise<unknown>>();

  /** With a `maxAgeMs` of 0, nothing counts as a problem. */
  constructor(maxAgeMs: number, deps: BackupMonitorDeps) {
    this.#maxAgeMs = maxAgeMs;
    this.#deps = deps;
  }

  /** While the metadata is unavailable, reports the last known state, or undefined if there is none. */
  async report(): Promise<BackupReport | undefined> {
    this.#reading ??= this.#read().finally(() => {
      this.#reading = undefined;
    });
    await this.#reading;
    if (!this.#lastRead) return undefined;
    const { status } = this.#lastRead;
    return status ? reportOf(status, this.#maxAgeMs, this.#deps.clock) : {};
  }

  /** Registers a backup that this node creates. */
  track(run: Promise<unknown>): void {
    const forget = () => this.#runningBackups.delete(run);
    this.#runningBackups.add(run);
    run.then(forget, forget);
  }

  /** Lets the backups of a stopping node record their outcome and release their lock. Never rejects. */
  async drain(): Promise<void> {
    if (this.#runningBackups.size > 0)
      await waitAtMost(this.#deps.clock, INTERRUPTION_MS_MAX, Promise.allSettled(this.#runningBackups));
  }

  async #read(): Promise<void> {
    const { meta, clock } = this.#deps;
    const { signal, end } = limitedSignal({ afterMs: READ_MS_MAX, clock });
    try {
      // Use a serializable read, which works without a quorum. Operators look for the last backup precisely when the
      // quorum is lost.
      this.#lastRead = { status: await readBackupStatus(meta, { signal, consistency: 'serializable' }) };
    } catch {
      // The health check reports that the metadata is unavailable.
    } finally {
      end();
    }
  }
}

function reportOf({ attempt, success }: BackupStatus, maxAgeMs: number, clock: Clock): BackupReport {
  const report: BackupReport = {};
  const isOld = (atMs: number) => ageOf(clock, atMs) > maxAgeMs;
  if (success) {
    const { name, location, createdMs, bytes, restoredMs } = success;
    report.last = { name, location, createdMs, bytes, ...(restoredMs !== undefined && { restoredMs }) };
    // For a restored cluster, measure the age from the restore, because the backup had all of the cluster's data at
    // that time.
    if (maxAgeMs > 0 && isOld(restoredMs ?? createdMs)) report.problem = 'overdue';
  }
  if (attempt.error !== undefined) {
    report.failure = { atMs: attempt.atMs, error: attempt.error.replace(/\p{Cc}+/gu, ' ').slice(0, ERROR_LENGTH_MAX) };
    // If no backup has ever succeeded, a failed attempt stops counting as a problem once it is old.
    if (maxAgeMs > 0 && (success || !isOld(attempt.atMs))) report.problem = 'failed';
  }
  return report;
}
