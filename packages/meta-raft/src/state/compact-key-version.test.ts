import { expect, it } from '@jest/globals';
import { CompactKeyVersion } from './compact-key-version.js';
import { keyFromText } from './key-range.js';

const DRAFT = { key: keyFromText('k'), modRevision: 3, sub: 0, createRevision: 2, version: 2, lease: undefined };

it('A stored value is unaffected by changes to its source buffer', () => {
  for (const size of [0, 1, 256, 2048, 2049, 5000]) {
    const given = Buffer.from(Array.from({ length: size }, (_, i) => i % 256));
    const expected = Buffer.from(given);
    const kept = new CompactKeyVersion({ ...DRAFT, value: given }, 0, undefined);
    given.fill(7);
    expect(kept.value).toEqual(expected);
    expect(kept.bytes).toBe(1 + size);
  }
});

it('A checksum stays unsigned', () => {
  for (const crc of [0, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1])
    expect(new CompactKeyVersion({ ...DRAFT, value: undefined }, crc, undefined).crc).toBe(crc);
});
