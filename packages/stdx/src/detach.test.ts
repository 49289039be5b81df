import { expect, it, jest } from '@jest/globals';
import { CodedError, type NextStep } from './coded-error.js';
import { detach } from './detach.js';
import { nullLogger } from './logger.js';

class Failure extends CodedError {
  constructor(next: NextStep) {
    super({ code: 'FAILURE', kind: { next, when: '' } }, 'it failed');
  }
}

async function outcomeOf(error: Error) {
  const work = Promise.reject(error);
  const warn = jest.fn();
  const reject = jest.spyOn(Promise, 'reject').mockResolvedValue(undefined as never);
  detach(work, { ...nullLogger, warn }, 'the lag is unknown');
  await work.catch(() => {});
  const rethrown = reject.mock.calls.flat();
  reject.mockRestore();
  return { logged: warn.mock.calls, rethrown };
}

it.each(['later', 'elsewhere', 'unknown'] as const)('logs a failure whose next step is %s', async (next) => {
  const err = new Failure(next);
  expect(await outcomeOf(err)).toEqual({ logged: [[{ err }, 'the lag is unknown']], rethrown: [] });
});

it.each([new Failure('never'), new TypeError('a bug')])('rethrows the error "$message"', async (error) => {
  expect(await outcomeOf(error)).toEqual({ logged: [], rethrown: [error] });
});
