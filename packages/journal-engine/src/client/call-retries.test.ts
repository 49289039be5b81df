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

it('reports a failed handshake even if the last node that it tried is down', async () => {
  const clock = new ManualClock();
  const limits = { requestTimeoutMs: 1_000, attemptTimeoutMs: 1_000 };
  const result = new RetryingCaller(limits, { clock, prng: createPrng('test') })
    .retry(
      async (attempt) => ({ address: `node-${attempt}` }) as NodeConnection, // no other member is used
      async ({ address }) => {
        const reason = address === 'node-0' ? 'bad certificate' : 'ECONNREFUSED';
        const details = `No connection established. Last error: ${reason}. Resolution note: `;
        throw new StorageError('UNAVAILABLE', reason, { cause: { details } });
      },
    )
    .catch((error: unknown) => error);
  await clock.advanceAndSettle(2_000);
  expect(await result).toMatchObject({ code: 'UNAVAILABLE', message: 'bad certificate' });
});

it.each([
  ['lost', 'unknown'],
  ['unsent', 'later'],
])('a write whose first attempt was %s fails with next: %s', async (first, next) => {
  const clock = new ManualClock();
  const fates = [first];
  const result = new RetryingCaller(
    { requestTimeoutMs: 1_000, attemptTimeoutMs: 1_000 },
    { clock, prng: createPrng('test') },
  )
    .write(
      async () => ({}) as NodeConnection, // the call does not use it
      () => Promise.reject({ error: new StorageError('UNAVAILABLE', 'down'), fate: fates.pop() ?? 'unsent' }),
    )
    .catch((error: unknown) => error);
  await clock.advanceAndSettle(2_000);
  expect(await result).toMatchObject({ code: 'UNAVAILABLE', next });
});
