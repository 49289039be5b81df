// Lets one backup of a cluster run at a time, and records its outcome.

import { type KeyValue, LeaseRenewer, type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { RuntimeError } from '@robustmq/node-runtime';
import { BACKUP_KEYS, type BackupSuccess, readBackupStatus, writeBackupStatus } from '@robustmq/roles';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';

export interface BackupLockDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  /** This process. `host` is the host name, optionally followed by a space and the process id namespace. */
  readonly self: { readonly host: string; readonly pid: number };
  /** Whether a process of this host exists. */
  readonly isAlive: (pid: number) => boolean;
}

export interface BackupLock {
  readonly lease: string;
  /** The revision at which the lock was taken. */
  readonly revision: number;
  /** Aborts when the lease has expired. */
  readonly lost: AbortSignal;
  /** Rejects unless the lock is still held. */
  readonly confirm: () => Promise<void>;
}

/** Outlasts a leader election. A killed run on another host blocks the next run for this long. */
const TTL_MS = 20_000;
const RENEW_EVERY_MS = 4_000;

/** Runs `work` under the lock, and writes its outcome to `backup/last`. Errors: BACKUP_RUNNING, MetaError. */
export async function withBackupLock<Result extends { readonly success: BackupSuccess }>(
  deps: BackupLockDeps,
  work: (lock: BackupLock) => Promise<Result>,
): Promise<Result> {
  const { meta, clock } = deps;
  const lost = new AbortController();
  const onExpired = () =>
    lost.abort(new RuntimeError('BACKUP_FAILED', 'the backup lost its lock, because its lease expired. Try again'));
  const renewer = new LeaseRenewer({ ttlMs: TTL_MS, renewEveryMs: RENEW_EVERY_MS }, { meta, clock, onExpired });
  try {
    const lease = await renewer.acquire();
    const revision = await takeLock(deps, lease);
    const confirm = async () => {
      if ((await meta.get(BACKUP_KEYS.running))?.lease !== lease) onExpired();
      lost.signal.throwIfAborted();
    };
    const result = await work({ lease, revision, lost: lost.signal, confirm }).catch(async (error: unknown) => {
      const attempt = { atMs: clock.wallTime(), error: errorMessage(error) };
      await confirm()
        .then(async () => writeBackupStatus(meta, { ...(await readBackupStatus(meta)), attempt }))
        .catch(() => {}); // the original error matters more
      throw error;
    });
    await writeBackupStatus(meta, { attempt: { atMs: result.success.finishedMs }, success: result.success });
    return result;
  } finally {
    await renewer.revoke().catch(() => {}); // the lease expires by itself
  }
}

async function takeLock({ meta, clock, self, isAlive }: BackupLockDeps, lease: string): Promise<number> {
  const key = BACKUP_KEYS.running;
  const found = await meta.get(key);
  const { host, pid, sinceMs } = holderIn(found);
  const hasExited = host === self.host && typeof pid === 'number' && pid !== self.pid && !isAlive(pid);
  if (!found || hasExited) {
    const value = Buffer.from(JSON.stringify({ ...self, sinceMs: clock.wallTime() }));
    const { succeeded, revision } = await meta.transact({
      when: [unchanged(key, found)],
      then: [{ put: { key, value, lease } }],
    });
    if (succeeded) return revision;
  }
  const holder =
    typeof sinceMs === 'number' && !hasExited
      ? ` (process ${pid} on ${String(host).split(' ')[0]}, for ${Math.max(0, Math.round((clock.wallTime() - sinceMs) / 1000))} s)`
      : '';
  throw new RuntimeError(
    'BACKUP_RUNNING',
    `another backup is running${holder}. Wait until it ends; if it was killed, its lock expires within ${TTL_MS / 1000} s`,
  );
}

function holderIn(found: KeyValue | undefined): { host?: unknown; pid?: unknown; sinceMs?: unknown } {
  try {
    return Object(JSON.parse(found?.value.toString() ?? '{}'));
  } catch {
    return {};
  }
}
