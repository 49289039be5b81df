import { expect, it } from '@jest/globals';
import { defaultDecisionWarning } from './acl-default-warning.js';

const DEFAULT = { default: 'deny-with-rules' as const, rules: [] };
const one = { name: 'a', rules: ['deny publish client=plc-6 plant/#'] };

it('warns when the first rule is added and when the last is removed', () => {
  expect(defaultDecisionWarning(DEFAULT, [], one)).toMatch(/^the first rule .* denied, for all clients/);
  expect(defaultDecisionWarning(DEFAULT, [one], { name: 'a', rules: [] })).toMatch(
    /^removing the last rule .* allowed/,
  );
});

it('does not warn if the default stays', () => {
  expect(defaultDecisionWarning(DEFAULT, [one], { ...one, name: 'b' })).toBeUndefined();
  expect(defaultDecisionWarning(DEFAULT, [one], { name: 'b', rules: [] })).toBeUndefined();
  expect(defaultDecisionWarning({ ...DEFAULT, rules: one.rules }, [], one)).toBeUndefined();
  expect(defaultDecisionWarning({ ...DEFAULT, default: 'allow' }, [], one)).toBeUndefined();
});
