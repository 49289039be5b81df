import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { withBackupLock } from './backup-lock.js';
import { readBackupRun, writeBackupRun } from './backup-run.js';

const success = { name: '2026-01-01T00-00-00Z', location: '/backup', createdMs: 1, finishedMs: 2, bytes: 3 };

it('reports a run as interrupted once its lock is gone, and ignores its later writes', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  expect(await readBackupRun(meta)).toBeUndefined();
  await withBackupLock({ meta, clock, self: { host: 'a', pid: 1 }, isAlive: () => true }, async (lock) => {
    const run = { lease: lock.lease, host: 'a', location: '/backup', startedMs: 1, copiedBytes: 5 };
    await writeBackupRun(meta, run, lock.revision);
    expect(await readBackupRun(meta)).toEqual(run);
    await writeBackupRun(meta, { ...run, finishedMs: 2, error: 'not visible yet' }, lock.revision);
    expect(await readBackupRun(meta)).toEqual(run);
    await writeBackupRun(meta, run, lock.revision);
    await meta.revokeLease(lock.lease);
    await writeBackupRun(meta, { ...run, copiedBytes: 9 }, lock.revision);
    expect(await readBackupRun(meta)).toEqual({ ...run, error: expect.stringContaining('interrupted') });
    return { success };
  });
});
