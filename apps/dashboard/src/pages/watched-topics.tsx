import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { SegmentedControl } from '../components/segmented-control.js';
import { NameLink } from '../components/truncated-name.js';
import type { WatchedTopic, WatchedTopicList, WatchRule } from '../data/api-types.js';
import { enumParam, link, searchText, updateQuery } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { ago, exactDuration, formatInteger, plural } from '../format.js';

const PAGE_SIZE = 50;
const ROWS_MAX = 1000;

type Shown = 'all' | WatchedTopic['state'];
const SHOWN: readonly (readonly [Shown, string])[] = [
  ['all', 'All'],
  ['watched', 'Watched'],
  ['silent', 'Silent'],
  ['learning', 'Learning'],
];

const STATE_CLASSES = { watched: 'st', silent: 'st lost lost-t', learning: 'st off', forgotten: 'st off' } as const;

const describeLimit = ({ maxSilenceSeconds, limitSource }: WatchedTopic): string =>
  maxSilenceSeconds === undefined ? 'no limit' : `${exactDuration(maxSilenceSeconds)}, ${limitSource}`;

const COLUMNS: readonly Column<WatchedTopic>[] = [
  { name: 'Topic', cell: ({ topic }) => <NameLink text={topic} href={link('topics', { name: topic })} /> },
  { name: 'State', cell: ({ state }) => <span class={STATE_CLASSES[state]}>{state}</span> },
  { name: 'Silent after', cell: describeLimit },
  { name: 'Usual interval', cell: ({ usualIntervalSeconds: seconds }) => seconds && exactDuration(seconds) },
  { name: 'Last message', cell: ({ lastPublishedAt }) => lastPublishedAt && ago(lastPublishedAt, nowMs.value) },
];

function describeRule({ topicFilter, excluded, maxSilenceSeconds }: WatchRule): string {
  if (excluded) return `${topicFilter} (excluded)`;
  return `${topicFilter} (${maxSilenceSeconds === undefined ? 'learned limits' : exactDuration(maxSilenceSeconds)})`;
}

/** All topics that the watching broker knows, with their limits. */
export function WatchedTopics(): JSX.Element {
  const [shown, show] = enumParam<Shown>('show', ['all', 'watched', 'silent', 'learning']);
  const [limit, setLimit] = useState(PAGE_SIZE);
  const text = searchText().trim();
  const isFilter = /(^|\/)(\+(\/|$)|#$)/.test(text);
  const input = { [isFilter ? 'topicFilter' : 'search']: text, state: shown === 'all' ? undefined : shown, limit };
  const { data, error } = usePolling<WatchedTopicList>('/watched-topics', input, 5000);
  return (
    <section class="watched">
      <div class="title">
        <h2>Watched topics</h2>
        {data && <span class="dim">{plural(data.total, 'topic')}, including those that raise no alarm yet</span>}
      </div>
      <div class="row">
        <input
          type="search"
          aria-label="Find a watched topic"
          placeholder="Find by name or filter"
          dir="auto"
          spellcheck={false}
          value={searchText()}
          onInput={({ currentTarget }) => updateQuery({ q: currentTarget.value || undefined })}
        />
        <SegmentedControl label="State" choices={SHOWN} chosen={shown} onPick={show} />
      </div>
      <ErrorText error={error} />
      <DataTable columns={COLUMNS} items={data?.items ?? []} keyOf={({ topic }) => topic} />
      {data?.total === 0 && (
        <p class="after">No topic matches. A topic is listed from its first message on, if a rule covers it.</p>
      )}
      {data?.nextCursor !== undefined && (
        <div class="row after">
          {limit < ROWS_MAX && (
            <button type="button" onClick={() => setLimit(Math.min(ROWS_MAX, 4 * limit))}>
              More topics
            </button>
          )}
          <span class="dim">{formatInteger(data.total - data.items.length)} more are not listed.</span>
        </div>
      )}
      {data && <p class="dim after">Rules: {data.rules.map(describeRule).join(', ') || 'none'}.</p>}
    </section>
  );
}

/** States on a topic's page whether it can raise an alarm. */
export function WatchStatus({ topic }: { topic: string }): JSX.Element | null {
  const { data } = usePolling<WatchedTopicList>('/watched-topics', { topicFilter: topic || '$', limit: 1 });
  const { state, maxSilenceSeconds = 0 } = data?.items.find((item) => item.topic === topic) ?? {};
  if (state !== 'watched') return null;
  return (
    <p class="dim after">
      <a href={link('watch', { q: topic })}>Watched</a>: it raises an alarm after {exactDuration(maxSilenceSeconds)}{' '}
      without a message.
    </p>
  );
}
