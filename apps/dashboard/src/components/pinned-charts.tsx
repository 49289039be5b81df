import type { JSX, TargetedMouseEvent } from 'preact';
import { useState } from 'preact/hooks';
import { hasRole } from '../data/login-state.js';
import { keyOf, type PinnedChart, pinnedCharts, unpin } from '../data/pinned-charts.js';
import { link } from '../data/router.js';
import { type Span, TimeChart, TimeRangeControl } from './payload-field-chart.js';
import { NameLink } from './truncated-name.js';

/** The pinned charts, except those of the selected topic. */
export function PinnedCharts({ besides }: { besides?: string }): JSX.Element | null {
  const [span, setSpan] = useState<Span>('live');
  const charts = pinnedCharts.value.filter(({ topic }) => topic !== besides);
  if (charts.length === 0 || !hasRole('read')) return null;
  return (
    <section>
      <div class="title">
        <h2>Pinned charts</h2>
        <div class="push">
          <TimeRangeControl span={span} onPick={setSpan} />
        </div>
      </div>
      <ul class="kept">
        {charts.map((chart) => (
          <li key={keyOf(chart)}>
            <div class="title">
              <NameLink text={[chart.topic, ...chart.field].join(' › ')} href={link('topics', { name: chart.topic })} />
              <button type="button" class="plain push" onClick={(event) => remove(event, chart)}>
                Remove<span class="unseen"> the chart of {chart.topic}</span>
              </button>
            </div>
            <TimeChart chart={chart} span={span} />
          </li>
        ))}
      </ul>
    </section>
  );
}

/** Unpins a chart and moves the focus to the next one, for keyboard users. */
function remove({ currentTarget }: TargetedMouseEvent<HTMLButtonElement>, chart: PinnedChart): void {
  const item = currentTarget.closest('li');
  const next = (item?.nextElementSibling ?? item?.previousElementSibling)?.querySelector('button');
  (next ?? document.getElementById('main'))?.focus();
  unpin(chart);
}
