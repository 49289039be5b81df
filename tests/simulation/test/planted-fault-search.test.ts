import { expect, it } from '@jest/globals';
import { find } from '../planted-faults/each-is-found.js';
import type { Job } from '../src/simulator.mjs';

const FAULT = { name: 'loses', what: 'a message is lost', violations: [/^lost/], file: '', changes: [] };

type BySeed = Readonly<Record<number, string>>;

/** Searches three seeds of a simulation that reports these violations with the fault, and without it. */
function search(planted: BySeed, unplanted: BySeed = {}) {
  const simulate = async ({ from = 1, plant }: Partial<Job>) => [
    { seed: from, violation: (plant === undefined ? unplanted : planted)[from] },
  ];
  return find(FAULT, { simulate, seeds: 3 });
}

it('continues past a violation that the fault does not list', async () => {
  const { found, ignored } = await search({ 1: 'TypeError', 3: 'lost 7' });
  expect(found).toEqual({ from: 3, timing: 0 });
  expect(ignored).toEqual([expect.stringContaining('TypeError')]);
});

it('does not count a seed that also fails without the fault', async () => {
  const { found, ignored } = await search({ 2: 'lost 7' }, { 2: 'lost 8' });
  expect(found).toBeUndefined();
  expect(ignored).toEqual([expect.stringContaining('lost 8')]);
});
