import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { StorageError } from '@robustmq/storage-adapter';
import { RetryingCaller } from './call-retries.js';
import type { NodeConnection } from './node-connection.js';

it('reports why a call is retried, and that the wait has ended', async () => {
  const clock = new ManualClock();
  const reasons: (string | undefined)[] = [];
  const calls = new RetryingCaller(
    { requestTimeoutMs: 10_000, attemptTimeoutMs: 1_000 },
    { clock, prng: createPrng('test'), onWaiting: (error) => reasons.push(error?.message) },
  );
  const find = async (attempt: number) => {
    if (attempt === 0) throw new StorageError('UNAVAILABLE', 'too few nodes');
    return {} as NodeConnection; // the call does not use it
  };
  const result = calls.retry(find, async () => 'created');
  await clock.advanceAndSettle(1_000);
  expect([await result, reasons]).toEqual(['created', ['too few nodes', undefined]]);
});
