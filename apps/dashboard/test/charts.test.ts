import { describe, expect, test } from '@jest/globals';
import fc from 'fast-check';
import { type Flow, type FlowOutcome, layOut } from '../src/charts/flow-layout.js';
import { countTicksOf, linePath, runsOf, ticksOf } from '../src/charts/line-geometry.js';

const BOX = { width: 300, height: 40, margin: 3 };

describe('a line chart', () => {
  test('ends where its values end', () => expect(linePath([1, 2], BOX)).toBe('M0.0 37.0L300.0 3.0'));
  test('has a gap where a value is missing', () => expect(linePath([1, null, 2], BOX)).toBe('M0.0 37.0M300.0 3.0'));
  test('follows an axis that starts at zero', () =>
    expect(linePath([5, 10], { ...BOX, top: 10 })).toBe('M0.0 20.0L300.0 3.0'));
  test('is in the middle for a constant', () => expect(linePath([0, 0], BOX)).toBe('M0.0 20.0L300.0 20.0'));
  test('draws nothing for a single value', () => expect(linePath([null, 5], BOX)).toBe(''));
});

test.each([
  [[20.1, 21.3], [20, 20.5, 21, 21.5], 1],
  [[0, 100], [0, 50, 100], 0],
  [[7, 7], [7, 7.25], 2],
])('a chart of %p has the ticks %p', (values, ticks, decimals) => {
  const found = ticksOf(values);
  expect(found.ticks.map((tick) => Number(tick.toFixed(6)))).toEqual(ticks);
  expect(found.decimals).toBe(decimals);
});

test('the axis of a count has whole ticks from zero to at least the largest value', () =>
  fc.assert(
    fc.property(fc.array(fc.oneof(fc.nat(12), fc.double({ min: 0, max: 1e9, noNaN: true }))), (values) => {
      const { ticks } = countTicksOf(values);
      expect([ticks[0], ticks.every(Number.isInteger)]).toEqual([0, true]);
      expect(ticks.at(-1)).toBeGreaterThanOrEqual(Math.max(1, ...values) * (1 - 1e-8));
    }),
  ));

test.each([
  ['a pause', [0, 5, 10, 100, 105], [3, 2]],
  ['a slow sensor', [0, 600, 1200], [3]],
  ['steps that get shorter', [0, 300, 600, 630, 660, 665], [6]],
])('the line of %s at the seconds %p has runs of %p points', (_name, seconds, lengths) =>
  expect(runsOf(seconds.map((second) => ({ timeMs: second * 1000 }))).map((run) => run.length)).toEqual(lengths),
);

const OUTCOMES: readonly FlowOutcome[] = ['arrives', 'waits', 'lost'];

const flows = fc
  .record({
    publishers: fc.integer({ min: 1, max: 9 }),
    topics: fc.integer({ min: 1, max: 6 }),
    receivers: fc.integer({ min: 1, max: 9 }),
    rates: fc.array(fc.double({ min: 0, max: 1e6, noNaN: true }), { minLength: 9, maxLength: 9 }),
  })
  .map(({ publishers, topics, receivers, rates }): Flow => {
    const items = (count: number, name: string) =>
      Array.from({ length: count }, (_, i) => ({ id: `${name}${i}`, note: '' }));
    const bands = (count: number, from: (i: number) => string, to: (i: number) => string) =>
      Array.from({ length: count }, (_, i) => ({
        from: from(i),
        to: to(i),
        rate: rates[i] ?? 0,
        outcome: OUTCOMES[i % 3] ?? 'arrives',
      }));
    return {
      columns: [items(publishers, 'p'), items(topics, 't'), items(receivers, 'r')],
      bands: [
        bands(
          publishers,
          (i) => `p${i}`,
          (i) => `t${i % topics}`,
        ),
        bands(
          receivers,
          (i) => `t${i % topics}`,
          (i) => `r${i}`,
        ),
      ],
    };
  });

test('items of the flow diagram do not overlap, stay in bounds, and fit their bands', () => {
  fc.assert(
    fc.property(flows, fc.integer({ min: 300, max: 1700 }), (flow, width) => {
      const layout = layOut(flow, width);
      for (const column of [0, 1, 2]) {
        const items = layout.items.filter((item) => item.column === column);
        for (const [index, item] of items.entries()) {
          const below = items[index + 1];
          expect(item.y).toBeGreaterThanOrEqual(0);
          expect(item.y + item.height).toBeLessThanOrEqual((below?.y ?? layout.height) + 1e-6);
        }
      }
      for (const item of layout.items) {
        const coming = layout.bands.filter((band) => band.to === item.id);
        expect(coming.reduce((sum, band) => sum + band.width, 0)).toBeLessThanOrEqual(item.height + 1e-6);
      }
    }),
  );
});
