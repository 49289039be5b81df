import { expect, it } from '@jest/globals';
import { restoredOffset } from './restored-offset.js';

const T = Date.UTC(2027, 0);
const at = (end: number, backupSeconds: number, nowSeconds: number) =>
  restoredOffset(end, { backupMs: T + backupSeconds * 1000, nowMs: T + nowSeconds * 1000 });

it('each restore continues above all earlier ones, whichever backup it uses', () => {
  const first = at(100, 0, 60);
  const ofOlder = at(50, -86_400, 61);
  const ofRestored = at(ofOlder + 5_000, 62, 63);
  const again = at(100, 0, 64);
  expect([ofOlder - first, ofRestored - ofOlder, again - ofRestored]).toEqual([1e6, 2e6, 1e6]);
});

it('a shard that a recovery has put ahead of the clock keeps its lead', () => {
  const end = at(0, 0, 0) + 2 ** 32;
  const offsets = [1, 2, 4_000, 5_000, 10_000].map((seconds) => at(end, 1, seconds));
  expect(offsets[0]).toBeGreaterThanOrEqual(end + 2 ** 32);
  expect(offsets).toEqual([...new Set(offsets)].sort((a, b) => a - b));
});

it('a clock that is behind the backup reuses no offset of the backup', () => {
  expect(restoredOffset(100, { backupMs: 0, nowMs: 0 })).toBe(100 + 2 ** 32);
  expect(at(at(0, 0, 0) + 5, 60, -60)).toBe((T + 60_000) * 1000);
});
