import { expect, it } from '@jest/globals';
import { firstWhere } from './binary-search.js';

it('finds the first index at which a condition holds, in any range of any list, and reads only that range', () => {
  for (let low = 0; low <= 9; low++)
    for (let high = low; high <= 9; high++)
      for (let first = 0; first <= 10; first++) {
        const looked: number[] = [];
        const found = firstWhere(low, high, (index) => {
          looked.push(index);
          return index >= first;
        });
        expect(found).toBe(Math.min(Math.max(first, low), high));
        expect(looked.every((index) => index >= low && index < high)).toBe(true);
        expect(looked.length).toBeLessThanOrEqual(4);
      }
});
