import { expect, it } from '@jest/globals';
import { GiB, KiB } from '@robustmq/stdx/byte-size';
import { ConnectionBudget } from './connection-budget.js';

/** Returns the spare connections after each sample of connections, resident memory and garbage, in GiB. */
function spareAfter(...samples: [number, number, number?][]): number {
  const budget = new ConnectionBudget(GiB);
  for (const [connections, resident, garbage = 0] of samples)
    budget.update({ connections, residentBytes: resident * GiB, garbageBytes: garbage * GiB });
  return budget.capacity - (samples.at(-1)?.[0] ?? 0);
}

it.each([
  [4, 0.6, 0.5],
  [4, 0.7, 1],
  [64, 0.7, 1],
  [30, 0.8, 4],
])('admits connections of %d KiB until %d of %d GiB is resident', (kib, full, gib) => {
  const budget = new ConnectionBudget(gib * GiB);
  const residentAt = (connections: number) => 0.2 * GiB + connections * kib * KiB;
  for (let connections = 0; connections < budget.capacity; ) {
    connections = Number.isFinite(budget.capacity) ? budget.capacity : 0;
    budget.update({ connections, residentBytes: residentAt(connections), garbageBytes: 0 });
  }
  expect(residentAt(budget.capacity) / (gib * GiB)).toBeCloseTo(full, 3);
});

it('readmits a fleet into the pages that it has freed', () => {
  expect(spareAfter([10_000, 0.69], [0, 0.88])).toBe(10_000);
  expect(spareAfter([10_000, 0.7], [0, 0.96])).toBe(5000);
});

it('forgets pages that were returned to the system', () => {
  expect(spareAfter([10_000, 0.69], [5000, 0.3], [5000, 0.7])).toBe(0);
});

it('counts garbage only near the limit', () => {
  expect(spareAfter([5000, 0.85, 0.2])).toBeGreaterThan(0);
  expect(spareAfter([5000, 0.85])).toBe(0);
  expect(spareAfter([5000, 0.91, 0.2])).toBeLessThan(0);
});

it('lets a small fleet grow above the threshold', () => {
  expect(spareAfter([1000, 0.8])).toBeGreaterThan(400);
});

it('admits a few clients if other data fills the memory', () => {
  expect(spareAfter([10, 0.97])).toBeGreaterThan(300);
});
