import { expect, it } from '@jest/globals';
import { type Failure, judgeFailure, NO_FAILURES, type RetryPolicy } from './delivery-failures.js';

const REJECTED = { cause: 'rejected', code: 0x80, text: undefined } as const;

/** Returns the delays in seconds, until the message is given up or has failed `times` times. */
function delays(failure: Failure, policy: Partial<RetryPolicy>, times = 7): number[] {
  const seconds: number[] = [];
  for (let history = NO_FAILURES; seconds.length < times; ) {
    const verdict = judgeFailure(history, failure, { isDeclared: false, ...policy });
    if (verdict.next === 'giveUp') break;
    seconds.push(verdict.delayMs / 1000);
    history = verdict.history;
  }
  return seconds;
}

it('doubles the delay up to 32 times its value, or an hour', () => {
  expect(delays(REJECTED, { retryDelayMs: 1_000 })).toEqual([1, 2, 4, 8, 16, 32, 32]);
  expect(delays(REJECTED, { retryDelayMs: 1_200_000, deliveriesMax: 4 })).toEqual([1200, 2400, 3600]);
});

it('does not retry a rejection without a retry delay [MQTT-4.8.2-6]', () => {
  expect(delays(REJECTED, { deliveriesMax: 5, isDeclared: true })).toEqual([]);
});

it('keeps an oversized message of a declared queue that has no dead letters', () => {
  expect([delays({ cause: 'tooLarge' }, { isDeclared: true }, 2), delays({ cause: 'tooLarge' }, {})]).toEqual([
    [1, 2],
    [],
  ]);
});

it('never counts or delays the orderly return of a message that was not the oldest', () => {
  const returned = { cause: 'orderly', suspects: 2, isOldest: false } as const;
  expect(delays(returned, { deliveriesMax: 1, retryDelayMs: 1_000 }, 100)).toEqual(Array(100).fill(0));
});
