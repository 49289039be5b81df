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

describe('where shards go on after a start', () => {
  it('is where they were, when the disks have about the same space for each', () => {
    const [a, b] = [disk('a', 100), disk('b', 60)];
    expect(assignDisks([a, b], [a, b, a, b, a])).toEqual([a, b, a, b, a]);
  });

  it('is a disk that was added, by its space, until that is shared', () => {
    const [a, b] = [disk('a', 100), disk('b', 100)];
    expect(countsOf(assignDisks([a, b], Array(16).fill(a)))).toEqual({ a: 11, b: 5, c: 0 });
    const large = disk('b', 1000);
    expect(countsOf(assignDisks([a, large], Array(16).fill(a)))['b']).toBeGreaterThan(12);
  });

  it('is never a disk that is full, while there is another, and any that works when their own is gone', () => {
    const [a, b, c] = [disk('a', 100, 'read-only'), disk('b', 1), disk('c', 1)];
    expect(countsOf(assignDisks([a, b, c], [a, a, b, undefined]))).toEqual({ a: 0, b: 2, c: 2 });
    expect(countsOf(assignDisks([a], [a, undefined]))).toEqual({ a: 2, b: 0, c: 0 });
  });
});
