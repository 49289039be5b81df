import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { BACKUP_KEYS, readBackupStatus } from '@robustmq/roles';
import { ManualClock } from '@robustmq/stdx/clock';
import { withBackupLock } from './backup-lock.js';

const success = { name: '2026-01-01T00-00-00Z', location: '/backup', createdMs: 1, finishedMs: 2, bytes: 3 };
const succeed = async () => ({ success });

function setUp() {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const depsOf = (host: string, pid: number, isAlive = () => true) => ({ meta, clock, self: { host, pid }, isAlive });
  return { clock, meta, depsOf };
}

it('refuses a second backup for as long as the first one runs', async () => {
  const { clock, meta, depsOf } = setUp();
  await withBackupLock(depsOf('a', 1), async () => {
    for (let i = 0; i < 20; i++) await clock.advanceAndSettle('3s');
    await expect(withBackupLock(depsOf('a', 2), succeed)).rejects.toThrow('process 1 on a, for 60 s');
    await expect(
      withBackupLock(
        depsOf('b', 2, () => false),
        succeed,
      ),
    ).rejects.toThrow('another backup is running');
    expect(await readBackupStatus(meta)).toBeUndefined();
    return { success };
  });
  expect(await meta.get(BACKUP_KEYS.running)).toBeUndefined();
  expect(await readBackupStatus(meta)).toEqual({ attempt: { atMs: 2 }, success });
});

it('takes over the lock of a process that has exited, which then cannot confirm it', async () => {
  const { meta, depsOf } = setUp();
  const first = withBackupLock(depsOf('a', 1), async ({ confirm }) => {
    await withBackupLock(
      depsOf('a', 2, () => false),
      succeed,
    );
    await confirm();
    return { success };
  });
  await expect(first).rejects.toThrow('lost its lock');
  expect(await readBackupStatus(meta)).toEqual({ attempt: { atMs: 2 }, success });
});

it('records a failure together with the last success', async () => {
  const { clock, meta, depsOf } = setUp();
  await withBackupLock(depsOf('a', 1), succeed);
  await expect(withBackupLock(depsOf('a', 1), () => Promise.reject(new Error('disk full')))).rejects.toThrow();
  expect(await readBackupStatus(meta)).toEqual({ attempt: { atMs: clock.wallTime(), error: 'disk full' }, success });
});
