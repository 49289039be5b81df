import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { TopicHistory } from '../data/api-types.js';
import { isPinned, PINNED_MAX, type PinnedChart, pin, pinnedCharts, unpin } from '../data/pinned-charts.js';
import { usePolling } from '../data/use-polling.js';
import { clockTime } from '../format.js';
import { Chart, type Point } from './chart.js';
import { nowMs } from './current-time.js';
import { SegmentedControl } from './segmented-control.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

export type Span = 'live' | 'hour' | 'day' | 'week';
const SPANS: readonly (readonly [Span, string])[] = [
  ['live', 'Live'],
  ['hour', '1 hour'],
  ['day', '1 day'],
  ['week', '7 days'],
];
const LENGTH_MS = { live: 3 * MINUTE_MS, hour: HOUR_MS, day: 24 * HOUR_MS, week: 168 * HOUR_MS } as const;

interface TimeRangeControlProps {
  readonly span: Span;
  readonly onPick: (span: Span) => void;
}

export const TimeRangeControl = ({ span, onPick }: TimeRangeControlProps): JSX.Element => (
  <SegmentedControl label="Time" choices={SPANS} chosen={span} onPick={onPick} />
);

interface FieldChartProps {
  readonly chart: PinnedChart;
  /** The points received since the topic was opened. */
  readonly live: readonly Point[];
  /** Samples that the topic tree collected. They cover the time before the nodes started to record every message. */
  readonly earlier: readonly Point[];
}

/** The chart of a numeric field of the selected topic, with a button to pin it. */
export function FieldChart({ chart, live, earlier }: FieldChartProps): JSX.Element {
  const [span, setSpan] = useState<Span>('live');
  return (
    <section>
      <div class="title">
        <TimeRangeControl span={span} onPick={setSpan} />
        <PinButton chart={chart} />
      </div>
      <TimeChart chart={chart} span={span} live={live} earlier={earlier} />
    </section>
  );
}

function PinButton({ chart }: { chart: PinnedChart }): JSX.Element {
  const isOn = isPinned(chart);
  if (!isOn && pinnedCharts.value.length >= PINNED_MAX) {
    return <span class="dim push">{PINNED_MAX} charts are pinned: remove one to pin this chart</span>;
  }
  return (
    <button type="button" class="plain push" aria-pressed={isOn} onClick={() => (isOn ? unpin : pin)(chart)}>
      {isOn ? 'Pinned' : 'Pin this chart'}
    </button>
  );
}

interface TimeChartProps {
  readonly chart: PinnedChart;
  readonly span: Span;
  /** Points from the live stream. Without them, the chart polls more often. */
  readonly live?: readonly Point[];
  readonly earlier?: readonly Point[];
}

/**
 * Charts the history of a field, which comes from the nodes or from a stream. Points that the page has received are
 * appended.
 */
export function TimeChart({ chart, span, live = [], earlier = [] }: TimeChartProps): JSX.Element {
  const lengthMs = LENGTH_MS[span];
  const sinceMs = Math.floor(nowMs.value / MINUTE_MS) * MINUTE_MS - lengthMs; // changes once per minute
  const everyMs = span === 'live' && live.length === 0 ? 5000 : MINUTE_MS;
  const input = { topic: chart.topic, field: chart.field, since: new Date(sinceMs).toISOString() };
  const { data, error } = usePolling<TopicHistory>('/topics/{topic}/history', input, everyMs);
  const toMs = Math.max(nowMs.value, live.at(-1)?.timeMs ?? 0);
  const stored =
    data?.points.map(({ time, mean, min, max }) => ({ timeMs: Date.parse(time), value: mean, min, max })) ?? [];
  const points = joined(earlier, joined(stored, live)).filter(({ timeMs }) => timeMs > toMs - lengthMs);
  const recordedSinceMs = span === 'live' || data?.recordedSince === undefined ? 0 : Date.parse(data.recordedSince);
  return (
    <>
      <Chart label={chart.field.at(-1) ?? 'Value'} points={points} fromMs={points[0]?.timeMs ?? sinceMs} toMs={toMs}>
        {error?.message ?? (data && 'The chart appears after two values have arrived.')}
      </Chart>
      {recordedSinceMs > sinceMs + MINUTE_MS && (
        <p class="dim">
          Data since {clockTime(recordedSinceMs, nowMs.value)}, when this chart was first opened. Configure a stream for
          a longer history.
        </p>
      )}
      {data?.sampled && <p class="dim">These messages are sampled, so peaks may be missing.</p>}
      {data?.truncatedAt !== undefined && <p class="dim">Only the first part is shown: there are too many messages.</p>}
    </>
  );
}

/** Joins two series. Points of `earlier` are included only if they are older than every point of `later`. */
function joined(earlier: readonly Point[], later: readonly Point[]): Point[] {
  const beginMs = later[0]?.timeMs ?? Number.POSITIVE_INFINITY;
  return [...earlier.filter(({ timeMs }) => timeMs < beginMs), ...later];
}
