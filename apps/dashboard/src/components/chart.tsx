import type { ComponentChildren, JSX, TargetedPointerEvent } from 'preact';
import { useState } from 'preact/hooks';
import { countTicksOf, runsOf, ticksOf } from '../charts/line-geometry.js';
import { clockSeconds, clockTime, formatInteger } from '../format.js';
import { useSize } from './use-element-size.js';

export interface Point {
  readonly timeMs: number;
  /** The mean, if the point aggregates several messages. */
  readonly value: number;
  readonly min?: number;
  readonly max?: number;
}

interface ChartProps {
  readonly label: string;
  /** Sorted by time. */
  readonly points: readonly Point[];
  readonly fromMs: number;
  readonly toMs: number;
  /** Whether the values are counts, whose axis starts at zero. */
  readonly isCount?: boolean;
}

interface ChartBoxProps extends ChartProps {
  /** The placeholder that is shown while there are fewer than two points. */
  readonly children: ComponentChildren;
}

/** The width of the axis labels: the minimum, and the width per character. */
const RIGHT = { min: 52, character: 7 } as const;
const BELOW = 22;

/** A time series chart that shows the value under the pointer. */
export function Chart({ children, ...chart }: ChartBoxProps): JSX.Element {
  const [ref, { width, height }] = useSize<HTMLDivElement>();
  const [pointerX, setPointerX] = useState<number>();
  const move = (event: TargetedPointerEvent<HTMLDivElement>): void =>
    setPointerX(event.clientX - event.currentTarget.getBoundingClientRect().left);
  return (
    <div class="chart" ref={ref} onPointerMove={move} onPointerLeave={() => setPointerX(undefined)}>
      {chart.points.length < 2 && <p>{children}</p>}
      {width > 0 && chart.points.length > 1 && (
        <Drawing {...chart} pointerX={pointerX} width={width} height={height - BELOW} />
      )}
    </div>
  );
}

interface DrawingProps extends ChartProps {
  readonly pointerX: number | undefined;
  readonly width: number;
  readonly height: number;
}

function Drawing({ label, points, fromMs, toMs, isCount, pointerX, width: whole, height }: DrawingProps): JSX.Element {
  const values = points.flatMap(({ value, min = value, max = value }) => [min, max]);
  const { ticks, decimals } = (isCount ? countTicksOf : ticksOf)(values);
  const tickText = (tick: number): string => (isCount ? formatInteger(tick) : tick.toFixed(decimals));
  const width = whole - Math.max(RIGHT.min, ...ticks.map((tick) => 10 + tickText(tick).length * RIGHT.character));
  const parts = width < 340 ? 1 : 3;
  const lowest = ticks[0] ?? 0;
  const span = (ticks.at(-1) ?? 1) - lowest;
  const y = (value: number): number => 6 + (height - 12) * (1 - (value - lowest) / span);
  const x = (timeMs: number): number => (width * (timeMs - fromMs)) / (toMs - fromMs);
  const line = (of: readonly Point[], pick: (point: Point) => number): string =>
    of.map((point) => `${x(point.timeMs).toFixed(1)} ${y(pick(point)).toFixed(1)}`).join('L');
  const upper = (run: readonly Point[]): string => line(run, ({ value, max = value }) => max);
  const lower = (run: readonly Point[]): string => line(run.toReversed(), ({ value, min = value }) => min);
  const runs = runsOf(points);
  const band = runs.map((run) => `M${upper(run)}L${lower(run)}Z`).join('');
  const means = runs.map((run) => `M${line(run, ({ value }) => value)}h0`).join(''); // h0 draws a single point as a dot
  const last = points.at(-1);
  const read = pointerX === undefined ? undefined : nearest(points, (point) => Math.abs(x(point.timeMs) - pointerX));
  const shown = read ?? last;
  const time = toMs - fromMs < 600_000 ? clockSeconds : (timeMs: number) => clockTime(timeMs, toMs);
  const summary = `${label}: between ${Math.min(...values)} and ${Math.max(...values)}, now ${last && readingOf(last)}`;
  return (
    <svg role="img" aria-label={summary}>
      {ticks.map((tick) => (
        <g key={tick}>
          <line class="base" x2={width} y1={y(tick)} y2={y(tick)} />
          <text x={width + 8} y={y(tick) + 4}>
            {tickText(tick)}
          </text>
        </g>
      ))}
      {[0, 1, 2, 3].slice(0, parts + 1).map((part) => (
        <text
          key={part}
          x={(width * part) / parts}
          y={height + BELOW - 4}
          text-anchor={part === 0 ? 'start' : part === parts ? 'end' : 'middle'}
        >
          {time(fromMs + ((toMs - fromMs) * part) / parts)}
        </text>
      ))}
      {points.some(({ min, max }) => min !== max) && <path class="range" d={band} />}
      <path class="spark" d={means} />
      {shown && <circle cx={x(shown.timeMs)} cy={y(shown.value)} r="3.5" />}
      {read && (
        <Reading x={x(read.timeMs)} width={width} height={height} text={`${readingOf(read)} at ${time(read.timeMs)}`} />
      )}
    </svg>
  );
}

function readingOf({ value, min = value, max = value }: Point): string {
  return min === max ? String(min) : `${min} to ${max}, mean ${Number(value.toPrecision(6))}`;
}

function Reading({ x, width, height, text }: { x: number; width: number; height: number; text: string }): JSX.Element {
  const isRight = x > width / 2;
  return (
    <>
      <line class="hair" x1={x} x2={x} y1={0} y2={height} />
      <text class="tip" x={x + (isRight ? -8 : 8)} y={12} text-anchor={isRight ? 'end' : 'start'}>
        {text}
      </text>
    </>
  );
}

function nearest(points: readonly Point[], distance: (point: Point) => number): Point | undefined {
  let found: Point | undefined;
  for (const point of points) if (!found || distance(point) < distance(found)) found = point;
  return found;
}
