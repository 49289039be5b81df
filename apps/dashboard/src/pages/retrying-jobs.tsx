import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { ListPages } from '../components/list-controls.js';
import type { RetryingJob, RetryingJobList } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';
import { clockSeconds, formatInteger } from '../format.js';

const PAGE_SIZE = 10;

const COLUMNS: readonly Column<RetryingJob>[] = [
  { name: 'Job', cell: ({ id }) => <span class="job-id">{id}</span> },
  { name: 'Topic', class: 'job-topic', cell: ({ topic = '–' }) => <bdi>{topic}</bdi> },
  { name: 'Next attempt', isNumeric: true, cell: ({ attempt }) => attempt },
  {
    name: 'Due',
    class: 'job-time',
    cell: ({ dueAt }) => <time dateTime={dueAt}>{clockSeconds(dueAt, nowMs.value)}</time>,
  },
  { name: 'Last error', cell: ({ lastError = '–' }) => <bdi>{lastError}</bdi> },
];

export function RetryingJobs({ name }: { name: string }): JSX.Element {
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const query = { name, limit: PAGE_SIZE, cursor: cursors.at(-1) };
  const { data, error, isLoading } = usePolling<RetryingJobList>('/queues/{name}/retrying', query, 3000);
  return (
    <section aria-label="Retrying jobs">
      <div class="title">
        <h2>Retrying jobs</h2>
        {data && <span class="dim">{formatInteger(data.total)}, oldest first</span>}
      </div>
      <ErrorText error={error} />
      <DataTable columns={COLUMNS} items={data?.items ?? []} keyOf={({ id }) => id} />
      <ListPages list={{ cursors, setCursors, data, isLoading }} />
    </section>
  );
}
