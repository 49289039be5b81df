import { expect, it } from '@jest/globals';
import { KiB, MiB } from './byte-size.js';
import { SendWindow } from './send-window.js';

/** Sends whole windows over a link, and returns how long the last one took. */
function fill(
  window: SendWindow,
  { mbit, roundTripMs }: { mbit: number; roundTripMs: number },
  sizeOf = () => window.bytes,
) {
  let tookMs = 0;
  window.onConfirmed(100, roundTripMs);
  for (let round = 0; round < 8; round++) {
    tookMs = roundTripMs + sizeOf() / (mbit * 125);
    window.onConfirmed(sizeOf(), tookMs);
  }
  return tookMs;
}

it.each([2, 5, 200, 500].flatMap((mbit) => [2, 30, 80, 160].map((roundTripMs) => ({ mbit, roundTripMs }))))(
  'covers $mbit Mbit/s at $roundTripMs ms twice, and delays nothing by a second',
  (link) => {
    const window = new SendWindow();
    expect(fill(window, link)).toBeLessThan(1_000);
    expect(window.bytes).toBeGreaterThan(2 * link.mbit * 125 * link.roundTripMs);
  },
);

it('follows a link that collapses and recovers', () => {
  const window = new SendWindow();
  fill(window, { mbit: 200, roundTripMs: 2 });
  fill(window, { mbit: 0.5, roundTripMs: 2 });
  expect([window.bytes, window.isNarrow]).toEqual([64 * KiB, true]);
  fill(window, { mbit: 200, roundTripMs: 2 });
  expect(window.bytes).toBeGreaterThan(4 * MiB);
});

it('covers a route that has become longer', () => {
  const window = new SendWindow();
  window.onConfirmed(100, 1);
  for (let round = 0; round < 4; round++) window.onConfirmed(0.75 * window.bytes, 160);
  expect(window.bytes).toBeGreaterThan(8 * MiB);
});

it('is not narrowed by a small message that is confirmed late', () => {
  const window = new SendWindow();
  window.onConfirmed(100, 3_000);
  expect(window.isNarrow).toBe(false);
});

it('lets a bulk transfer exceed 1 MiB only on a distant link', () => {
  const [near, far] = [new SendWindow(), new SendWindow()];
  fill(near, { mbit: 10_000, roundTripMs: 0.2 }, () => near.bulkBytes);
  fill(far, { mbit: 200, roundTripMs: 80 }, () => far.bulkBytes);
  expect(near.bulkBytes).toBe(MiB);
  expect(far.bulkBytes).toBeGreaterThan(2 * 200 * 125 * 80);
});
