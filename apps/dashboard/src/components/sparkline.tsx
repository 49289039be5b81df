import type { JSX } from 'preact';
import { linePath } from '../charts/line-geometry.js';

interface SparklineProps {
  readonly values: readonly (number | null)[];
  readonly width?: number;
  readonly height?: number;
}

/** A sparkline. It is hidden from screen readers, because the value is shown next to it. */
export function Sparkline({ values, width = 56, height = 16 }: SparklineProps): JSX.Element {
  return (
    <svg viewBox={`0 0 ${width} ${height}`} aria-hidden="true">
      <path class="spark" d={linePath(values, { width, height, margin: 2 })} />
    </svg>
  );
}
