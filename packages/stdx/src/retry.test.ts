import { describe, expect, it } from '@jest/globals';
import { ManualClock } from './clock.js';
import { pause } from './pause.js';
import { retry, retryUntilAborted } from './retry.js';

const delays = { nextDelayMs: () => 10 };

describe('pause', () => {
  it('ends after its delay or when the signal aborts, and leaves no timer', async () => {
    const clock = new ManualClock();
    const ended: string[] = [];
    const { signal, abort } = controller();
    void pause(clock, 10).then(() => ended.push('in time'));
    void pause(clock, 1_000, signal).then(() => ended.push('aborted'));
    await clock.advanceAndSettle(10);
    expect(ended).toEqual(['in time']);
    abort(new Error('closing'));
    await clock.advanceAndSettle(0);
    expect(ended).toEqual(['in time', 'aborted']);
    expect(clock.pendingTimers).toBe(0);
    await pause(clock, 1_000, signal); // at once
  });
});

describe('retry', () => {
  it('retries a retryable error, and returns the result', async () => {
    const clock = new ManualClock();
    const attempts: number[] = [];
    const result = retry(
      async () => {
        attempts.push(clock.now());
        if (attempts.length < 3) throw new Error('busy');
        return 'done';
      },
      { clock, delays, isRetryable: () => true },
    );
    await clock.advanceAndSettle(100);
    await expect(result).resolves.toBe('done');
    expect(attempts).toEqual([0, 10, 20]);
  });

  it('throws the last error if it is not retryable, or if the next attempt would start at the deadline', async () => {
    const clock = new ManualClock();
    let attempts = 0;
    const fail = () => Promise.reject(new Error(`failure ${++attempts}`));
    await expect(retry(fail, { clock, delays, isRetryable: () => false })).rejects.toThrow('failure 1');
    const last = expect(retry(fail, { clock, delays, isRetryable: () => true, deadlineMs: 30 })).rejects.toThrow(
      'failure 4',
    );
    await clock.advanceAndSettle(100);
    await last;
  });

  it('starts no attempt after an abort', async () => {
    const clock = new ManualClock();
    const { signal, abort } = controller();
    let attempts = 0;
    const fail = () => Promise.reject(new Error(`failure ${++attempts}`));
    const result = expect(retry(fail, { clock, delays, isRetryable: () => true, signal })).rejects.toThrow('closing');
    await clock.advanceAndSettle(5);
    abort(new Error('closing'));
    await result;
    await expect(retry(fail, { clock, delays, isRetryable: () => true, signal })).rejects.toThrow('closing');
    expect([attempts, clock.pendingTimers]).toEqual([1, 0]);
  });
});

function controller() {
  const source = new AbortController();
  return { signal: source.signal, abort: (reason: Error) => source.abort(reason) };
}

it('retryUntilAborted reports each failure, and stops during a delay', async () => {
  const clock = new ManualClock();
  const { signal, abort } = controller();
  const failures: number[] = [];
  const onRetry = () => void failures.push(clock.now());
  const result = retryUntilAborted(() => Promise.reject(new Error('down')), { clock, delays: 10, signal, onRetry });
  await clock.advanceAndSettle(25);
  abort(new Error('closing'));
  expect([await result, failures, clock.pendingTimers]).toEqual([undefined, [0, 10, 20], 0]);
});
