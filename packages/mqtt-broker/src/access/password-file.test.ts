import { expect, it } from '@jest/globals';
import { parsePasswordFile } from './password-file.js';

const HASH = `$7$101$${Buffer.alloc(12, 1).toString('base64')}$${Buffer.alloc(64, 2).toString('base64')}`;
const namesIn = (text: string): readonly string[] => [...parsePasswordFile('users', text).keys()];

it('ignores white space around names and hashes', () => {
  expect(namesIn(`  a:${HASH}\nb :${HASH}\nc d:\t${HASH}\r\n  # e:${HASH}\n`)).toEqual(['a', 'b', 'c d']);
});

it('reads concatenated files, with byte-order marks or without a final newline', () => {
  expect(namesIn(`a:${HASH}\n\ufeffb:${HASH}\ufeffc:${HASH}d:${HASH}\n`)).toEqual(['a', 'b', 'c', 'd']);
});

it('accepts names with colons, such as MAC addresses', () => {
  expect(namesIn(`aa:bb:0c:${HASH}\n`)).toEqual(['aa:bb:0c']);
});

it('does not advise hashing a file that already has hashes', () => {
  expect(() => namesIn(`a:${HASH}\nb:secret\n`)).toThrow(/^users:2: .*; remove the line, and add the user with/);
});
