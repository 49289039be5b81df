import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Chart } from '../components/chart.js';
import { nowMs } from '../components/current-time.js';
import { ErrorText } from '../components/error-text.js';
import { SegmentedControl } from '../components/segmented-control.js';
import type { QueueHistory } from '../data/api-types.js';
import { HISTORY_RANGES, type HistoryRange, RANGE_MS } from '../data/history-range.js';
import { usePolling } from '../data/use-polling.js';
import { clockTime } from '../format.js';

/** The unfinished jobs of a queue over time. */
export function QueueBacklogChart({ name }: { name: string }): JSX.Element {
  const [range, setRange] = useState<HistoryRange>('15m');
  const { data, error } = usePolling<QueueHistory>('/queues/{name}/history', { name, range }, 5000);
  const points =
    data?.points.map(({ time, mean, min, max }) => ({ timeMs: Date.parse(time), value: mean, min, max })) ?? [];
  const toMs = Math.max(nowMs.value, points.at(-1)?.timeMs ?? 0);
  const fromMs = points[0]?.timeMs ?? toMs;
  const isPartial = data && points.length > 0 && toMs - fromMs < RANGE_MS[range] - 3000 * data.intervalSeconds;
  return (
    <div class="after">
      <div class="title">
        <b>Backlog in jobs</b>
        {isPartial && <span class="dim">Data since {clockTime(fromMs, toMs)}</span>}
        <div class="push">
          <SegmentedControl label="Time" choices={HISTORY_RANGES} chosen={range} onPick={setRange} />
        </div>
      </div>
      <Chart label="Backlog" points={points} fromMs={fromMs} toMs={toMs} isCount>
        {data && 'The chart appears after two values have been recorded.'}
      </Chart>
      <ErrorText error={error} />
    </div>
  );
}
