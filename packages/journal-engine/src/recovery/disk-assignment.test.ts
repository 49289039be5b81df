import { describe, expect, it } from '@jest/globals';
import { assignDisks, type NextDisk } from './disk-assignment.js';

const GB = 1024 ** 3;
const disk = (name: string, freeGb: number, kind = 'writable') => ({
  name,
  guard: { freeBytes: freeGb * GB },
  state: { status: { kind } },
  copies: [] as NextDisk['copies'],
});
const countsOf = (disks: readonly { readonly name: string }[]) =>
  Object.fromEntries(['a', 'b', 'c'].map((name) => [name, disks.filter((one) => one.name === name).length]));

describe('the disk of a shard after startup', () => {
  it('is unchanged if the disks have about the same space per shard', () => {
    const [a, b] = [disk('a', 100), disk('b', 60)];
    expect(assignDisks([a, b], [a, b, a, b, a])).toEqual([a, b, a, b, a]);
  });

  it('is a newly added disk, in proportion to its space', () => {
    const [a, b] = [disk('a', 100), disk('b', 100)];
    expect(countsOf(assignDisks([a, b], Array(16).fill(a)))).toEqual({ a: 11, b: 5, c: 0 });
    const large = disk('b', 1000);
    expect(countsOf(assignDisks([a, large], Array(16).fill(a)))['b']).toBeGreaterThan(12);
  });

  it('is not a full disk if there is another, and is any working disk if its own is missing', () => {
    const [a, b, c] = [disk('a', 100, 'read-only'), disk('b', 1), disk('c', 1)];
    expect(countsOf(assignDisks([a, b, c], [a, a, b, undefined]))).toEqual({ a: 0, b: 2, c: 2 });
    expect(countsOf(assignDisks([a], [a, undefined]))).toEqual({ a: 2, b: 0, c: 0 });
  });
});
