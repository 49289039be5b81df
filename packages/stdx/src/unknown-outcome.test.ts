import { expect, it } from '@jest/globals';
import { CodedError, type NextStep } from './coded-error.js';
import { lastFailureOf, withOutcomeOfCause, withUnknownOutcome } from './unknown-outcome.js';

class Failure extends CodedError {
  constructor(next: NextStep, cause?: unknown) {
    super({ code: 'DOWN', kind: { next, when: 'always' } }, 'It is down.', { cause });
  }
}

it('keeps the class, the code and the original', () => {
  const original = new Failure('later');
  const error = withUnknownOutcome(original);
  expect(error).toBeInstanceOf(Failure);
  expect(error).toMatchObject({
    code: 'DOWN',
    next: 'unknown',
    message: 'It is down; the write may have taken effect',
  });
  expect(lastFailureOf(error).next).toBe('later');
});

it.each(['unknown', 'later'] as const)('takes the outcome %s from an indirect cause', (next) => {
  expect(withOutcomeOfCause(new Failure('later', new Failure('later', new Failure(next)))).next).toBe(next);
});
