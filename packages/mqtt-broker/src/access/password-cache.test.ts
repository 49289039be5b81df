import { expect, it } from '@jest/globals';
import { PasswordCache } from './password-cache.js';
import { DUMMY_HASH } from './password-hash.js';

const password = Buffer.from('secret');

it('PasswordCache is bounded, and evicts the oldest entry', () => {
  const proven = new PasswordCache(2);
  const known = () => ['ann', 'bob', 'eve'].filter((username) => proven.has(username, password, DUMMY_HASH));
  proven.add('ann', password, DUMMY_HASH);
  proven.add('bob', password, DUMMY_HASH);
  proven.add('ann', password, DUMMY_HASH);
  expect(known()).toEqual(['ann', 'bob']);
  proven.add('eve', password, DUMMY_HASH);
  expect(known()).toEqual(['ann', 'eve']);
});

it('PasswordCache matches only the same password with the same stored hash', () => {
  const proven = new PasswordCache();
  proven.add('ann', password, DUMMY_HASH);
  expect(proven.has('ann', Buffer.from('secres'), DUMMY_HASH)).toBe(false);
  expect(proven.has('ann', Buffer.alloc(0), DUMMY_HASH)).toBe(false);
  expect(proven.has('bob', password, DUMMY_HASH)).toBe(false);
  expect(proven.has('ann', password, { ...DUMMY_HASH, salt: Buffer.alloc(16, 1) })).toBe(false);
  expect(
    proven.has('ann', password, { kind: 'pbkdf2', iterations: 1, salt: DUMMY_HASH.salt, key: DUMMY_HASH.key }),
  ).toBe(false);
});
