import { expect, it } from '@jest/globals';
import { ProvenPasswords } from './password-cache.js';
import { NOBODY } from './password-hash.js';

const password = Buffer.from('secret');

it('ProvenPasswords keeps so many, and lets the oldest go', () => {
  const proven = new ProvenPasswords(2);
  const known = () => ['ann', 'bob', 'eve'].filter((username) => proven.has(username, password, NOBODY));
  proven.add('ann', password, NOBODY);
  proven.add('bob', password, NOBODY);
  proven.add('ann', password, NOBODY);
  expect(known()).toEqual(['ann', 'bob']);
  proven.add('eve', password, NOBODY);
  expect(known()).toEqual(['ann', 'eve']);
});

it('ProvenPasswords knows one password with one stored hash', () => {
  const proven = new ProvenPasswords();
  proven.add('ann', password, NOBODY);
  expect(proven.has('ann', Buffer.from('secres'), NOBODY)).toBe(false);
  expect(proven.has('ann', Buffer.alloc(0), NOBODY)).toBe(false);
  expect(proven.has('bob', password, NOBODY)).toBe(false);
  expect(proven.has('ann', password, { ...NOBODY, salt: Buffer.alloc(16, 1) })).toBe(false);
  expect(proven.has('ann', password, { kind: 'pbkdf2', iterations: 1, salt: NOBODY.salt, key: NOBODY.key })).toBe(
    false,
  );
});
