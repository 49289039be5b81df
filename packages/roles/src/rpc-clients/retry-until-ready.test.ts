import { expect, it } from '@jest/globals';
import { StartupShutdownSequence } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger as log } from '@robustmq/stdx/logger';
import { StorageError } from '@robustmq/storage-adapter';
import { type OnProgress, retryRecovery } from './retry-until-ready.js';

it('a recovery that keeps failing misses its deadline, although each attempt reports progress', async () => {
  const clock = new ManualClock();
  const steps = new StartupShutdownSequence({ deadlineMs: 2000, clock });
  const open = async (onProgress: OnProgress) => {
    onProgress('verifying');
    throw new StorageError('DISK_FULL', 'the disk is full');
  };
  const outcome = steps
    .step({ name: 'storage' }, {}, (signal) => retryRecovery({ clock, log, steps }, 'the storage', { signal, open }))
    .catch((error: unknown) => error);
  for (let i = 0; i < 10; i++) await clock.advanceAndSettle(500);
  expect(await Promise.race([outcome, 'running'])).toMatchObject({
    code: 'START_DEADLINE',
    message: expect.stringContaining('the disk is full'),
  });
});
