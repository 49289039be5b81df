import { expect, it } from '@jest/globals';
import { FAULTS, patchedSources } from './patched-sources.js';

it('finds the source text of every planted fault exactly once', () => {
  const mismatches = FAULTS.flatMap((fault) => {
    try {
      patchedSources(fault);
      return [];
    } catch (error) {
      return String(error);
    }
  });
  expect(mismatches).toEqual([]);
});
