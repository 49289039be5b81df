import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { OperationFailed } from '../client/admin-client.js';
import { OperationError } from '../operations/operation-error.js';
import { onceOffline } from './node-commands.js';

function callUntil(expiresMs: number, code: OperationError['code'] = 'NODE_STILL_REGISTERED') {
  const clock = new ManualClock();
  const startMs = clock.now();
  const printed: string[] = [];
  const call = async () => {
    if (clock.now() - startMs >= expiresMs) return 'done';
    throw new OperationFailed(new OperationError(code, 'refused').problemDetails);
  };
  const outcome = onceOffline(3, call, { clock, print: (line) => printed.push(line) }).catch((error) => error.message);
  const after = async (seconds: number) => {
    for (let i = 0; i <= seconds; i++) await clock.advanceAndSettle('1s');
    return [await outcome, printed];
  };
  return after;
}

it('does not wait for a node that responds', async () => {
  expect(await callUntil(9_000, 'CONFLICT')(0)).toEqual(['refused', []]);
});

it('waits until the registration of a dead node has expired, and reports that once', async () => {
  expect(await callUntil(9_000)(10)).toEqual(['done', [expect.stringContaining('node 3 does not respond')]]);
});

it('gives up on a node that keeps renewing its registration', async () => {
  expect((await callUntil(60_000)(32))[0]).toBe('refused');
});
