import { expect, it, jest } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { RuntimeError } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger as logger } from '@robustmq/stdx/logger';
import { supervise } from './node-supervisor.js';

it.each([
  ['restarts a node that could not rejoin, but not after a failed fsync', true, 3, 'FAILED'],
  ['does not retry the first start', false, 1, 'UNAVAILABLE'],
])('%s', async (_, hasStarted, runs, code) => {
  const release = jest.fn();
  const clock = Object.assign(new ManualClock(), { keepAlive: () => release });
  const run = jest
    .fn<() => Promise<void>>()
    .mockRejectedValueOnce(new RuntimeError('START_DEADLINE', 'no quorum'))
    .mockRejectedValueOnce(new MetaError('UNAVAILABLE', 'the leader has changed', { next: 'unknown' }))
    .mockRejectedValue(new MetaError('FAILED', 'fsync'));
  const stopped = supervise(run, { clock, logger, signal: new AbortController().signal, hasStarted: () => hasStarted });
  expect(release).not.toHaveBeenCalled();
  for (let i = 0; i < 3; i++) await clock.advanceAndSettle(2000);
  expect(await stopped).toMatchObject({ code });
  expect(run).toHaveBeenCalledTimes(runs);
  expect(release).toHaveBeenCalledTimes(1);
});
