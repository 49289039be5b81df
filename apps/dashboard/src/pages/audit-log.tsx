import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { SegmentedControl } from '../components/segmented-control.js';
import type { AuditEntryList } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';
import { clockTime } from '../format.js';

const SHOWN = [
  ['all', 'All'],
  ['changes', 'Without publishes'],
] as const;

const COLUMNS: readonly Column<AuditEntryList['items'][number]>[] = [
  { name: 'Time', class: 'dim', isLabelled: true, cell: ({ createdAt }) => clockTime(createdAt, nowMs.value) },
  {
    name: 'User',
    cell: ({ user, sourceHost }) => (
      <span>
        <bdi>{user}</bdi>, from {sourceHost}
      </span>
    ),
  },
  { name: 'Change', cell: ({ message }) => <bdi>{message}</bdi> },
];

export function AuditLog(): JSX.Element {
  const [shown, show] = useState<(typeof SHOWN)[number][0]>('all');
  const { data, error } = usePolling<AuditEntryList>('/audit', { limit: 1000, includePublishes: shown === 'all' });
  return (
    <>
      <p>Changes made in the dashboard, through the API or with a command, newest first.</p>
      <SegmentedControl label="Show" choices={SHOWN} chosen={shown} onPick={show} />
      <ErrorText error={error} />
      {data?.items.length === 0 && <p class="dim">No changes yet.</p>}
      <DataTable class="stack" columns={COLUMNS} items={data?.items ?? []} keyOf={({ id }) => id} />
    </>
  );
}
