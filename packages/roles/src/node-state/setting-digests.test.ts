import { expect, it } from '@jest/globals';
import type { FileStatus } from '@robustmq/stdx/watched-files';
import { decodeDigests, SettingDigests } from './setting-digests.js';

function digests(settings: object, content = 'same') {
  const file = { digestOf: () => content } as unknown as FileStatus;
  return decodeDigests(new SettingDigests(new Map(Object.entries(settings)), 'secret').encode([file]));
}

it('has a digest for each setting, and no value', () => {
  const own = digests({ rules: ['deny all secret/#'], limit: 1 });
  expect(JSON.stringify(own)).not.toContain('secret');
  expect(digests({ rules: ['allow all #'], limit: 1 })).toEqual({
    ...own,
    rules: expect.not.stringMatching(`${own['rules']}`),
  });
  expect(digests({})).toEqual({});
});

it('ignores the order of a table and the path of a file, but not its content', () => {
  const own = digests({ users: { a: 1, b: 2 }, password_file: '/one' });
  const other = { users: { b: 2, a: 1 }, password_file: '/other' };
  expect(digests(other)).toEqual(own);
  expect(digests(other, 'changed')['password_file']).not.toBe(own['password_file']);
});
