import { expect, it } from '@jest/globals';
import { defaultDecision, defaultDecisionWarning } from './acl-default-warning.js';

const DEFAULT = { default: 'deny-with-rules' as const, rules: [] };

it('warns when the first rule is added and when the last is removed', () => {
  expect(defaultDecisionWarning(DEFAULT, 'never', 'some')).toMatch(/^the first rule .* denied, for all clients/);
  expect(defaultDecisionWarning(DEFAULT, 'some', 'none')).toMatch(/^no rule is left, so every request is denied/);
  expect(defaultDecision(DEFAULT, 'deleted')).toBe('deny');
});

it('does not warn of other changes', () => {
  expect(defaultDecisionWarning(DEFAULT, 'some', 'some')).toBeUndefined();
  expect(defaultDecisionWarning(DEFAULT, 'deleted', 'some')).toBeUndefined();
  expect(defaultDecisionWarning(DEFAULT, 'never', 'none')).toBeUndefined();
  expect(defaultDecisionWarning({ ...DEFAULT, rules: ['allow all a'] }, 'never', 'some')).toBeUndefined();
  expect(defaultDecisionWarning({ ...DEFAULT, default: 'allow' }, 'never', 'some')).toBeUndefined();
});
