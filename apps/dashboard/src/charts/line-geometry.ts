// The geometry of line charts: SVG paths, gaps and axis ticks.

export interface LineBox {
  readonly width: number;
  readonly height: number;
  /** The padding above and below the line. */
  readonly margin: number;
  /** The top of a y axis that starts at zero. Without it, the line fills the height. */
  readonly top?: number;
}

/** Returns the SVG path for the values. A missing value (`null`) leaves a gap. */
export function linePath(values: readonly (number | null)[], box: LineBox): string {
  const known = values.filter((value) => value !== null);
  if (known.length < 2) return '';
  const { low, high } = box.top === undefined ? scaleOf(known) : { low: 0, high: box.top };
  const x = (index: number): number => (index * box.width) / (values.length - 1);
  const y = (value: number): number => box.margin + (box.height - 2 * box.margin) * (1 - (value - low) / (high - low));
  let path = '';
  let isDrawing = false;
  for (const [index, value] of values.entries()) {
    if (value !== null) path += `${isDrawing ? 'L' : 'M'}${x(index).toFixed(1)} ${y(value).toFixed(1)}`;
    isDrawing = value !== null;
  }
  return path;
}

function scaleOf(values: readonly number[]): { low: number; high: number } {
  const low = Math.min(...values);
  const high = Math.max(...values);
  return high > low ? { low, high } : { low: low - 1, high: high + 1 };
}

/**
 * A gap counts as a pause if it is longer than `ms`, and also `times` times as long as the intervals before and after
 * it.
 */
const PAUSE = { ms: 30_000, times: 8 } as const;

/** Splits the points at each pause, because a line across it would suggest values that were never sent. */
export function runsOf<Point extends { readonly timeMs: number }>(points: readonly Point[]): Point[][] {
  const gapBefore = (index: number): number => {
    const before = points[index - 1];
    const point = points[index];
    return before && point ? point.timeMs - before.timeMs : 0;
  };
  const runs: Point[][] = [];
  for (const [index, point] of points.entries()) {
    const usualMs = Math.max(gapBefore(index - 1), gapBefore(index + 1));
    const isPause = usualMs > 0 && gapBefore(index) > Math.max(PAUSE.ms, PAUSE.times * usualMs);
    if (index === 0 || isPause) runs.push([]);
    runs.at(-1)?.push(point);
  }
  return runs;
}

/** Returns three or four round tick values that cover the data, and the number of decimals they need. */
export function ticksOf(values: readonly number[]): { ticks: number[]; decimals: number } {
  const lowest = Math.min(...values);
  const highest = Math.max(...values);
  const span = highest - lowest || Math.abs(highest) * 0.1 || 1;
  const power = 10 ** Math.floor(Math.log10(span / 3));
  const step = [1, 2, 2.5, 5, 10].map((factor) => factor * power).find((size) => span / size <= 3.2) ?? power * 10;
  const first = Math.floor(lowest / step + 1e-9);
  const last = Math.max(Math.ceil(highest / step - 1e-9), first + 1);
  const ticks = Array.from({ length: last - first + 1 }, (_, index) => (first + index) * step);
  return { ticks, decimals: [0, 1, 2, 3, 4, 5, 6].find((count) => isWhole(step * 10 ** count)) ?? 7 };
}

/** Returns the ticks of an axis that starts at zero. They are whole numbers. */
export function countTicksOf(values: readonly number[]): { ticks: number[]; decimals: number } {
  const highest = Math.max(1, ...values);
  const { ticks, decimals } = ticksOf([0, highest]);
  return { ticks: decimals === 0 ? ticks : [0, Math.ceil(ticks.at(-1) ?? highest)], decimals: 0 };
}

const isWhole = (value: number): boolean => Math.abs(value - Math.round(value)) < 1e-6;
