import type { JSX } from 'preact';
import { useContext } from 'preact/hooks';
import { Confirm } from '../components/confirm-button.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { SegmentedControl } from '../components/segmented-control.js';
import { change, dryRun } from '../data/api-client.js';
import type { DataLoss, DataLossList } from '../data/api-types.js';
import { AttentionContext } from '../data/attention.js';
import { hasRole } from '../data/login-state.js';
import { enumParam } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { clockTime, formatInteger } from '../format.js';

const SHOWN = [
  ['all', 'All'],
  ['unconfirmed', 'Unconfirmed'],
] as const;
const ROWS_MAX = 500;

const COLUMNS: readonly Column<DataLoss>[] = [
  { name: 'Time', class: 'dim', isLabelled: true, cell: ({ detectedAt }) => clockTime(detectedAt, nowMs.value) },
  {
    name: 'Queue',
    cell: ({ queues, clientId, shard }) => (
      <bdi>{queues ? queues.map(({ name }) => name).join(', ') || 'other queues' : (clientId ?? shard)}</bdi>
    ),
  },
  {
    name: 'Messages',
    cell: ({ messageCount: count, messageCountIsExact: isExact }) =>
      count !== undefined && `${isExact ? '' : 'up to '}${formatInteger(count)}`,
  },
  { name: 'Cause', cell: ({ type, details, message }) => <bdi>{type === 'deletedMessages' ? details : message}</bdi> },
  {
    name: 'Status',
    cell: ({ routine }) => (routine ? <span class="dim">routine</span> : <span class="st lost">unconfirmed</span>),
  },
];

export const LossTable = ({ losses }: { losses: readonly DataLoss[] }): JSX.Element => (
  <DataTable class="stack" columns={COLUMNS} items={losses} keyOf={({ message }) => message} />
);

export function Losses(): JSX.Element {
  const [shown, show] = enumParam<(typeof SHOWN)[number][0]>('show', ['all', 'unconfirmed']);
  const { data, error, refetch } = usePolling<DataLossList>('/losses', {
    all: shown === 'all',
    order: 'desc',
    limit: ROWS_MAX,
  });
  const { refetchLosses } = useContext(AttentionContext);
  return (
    <>
      <div class="title">
        <h1>Losses</h1>
      </div>
      <p>Messages that were discarded before delivery, and damaged data. Routine discards need no confirmation.</p>
      <div class="row after">
        <SegmentedControl label="Show" choices={SHOWN} chosen={shown} onPick={show} />
        {hasRole('admin') && data?.items.some(({ routine }) => !routine) && (
          <Confirm
            label="Confirm all…"
            verb="Confirm the losses"
            preview={() => dryRun('POST', '/losses/confirm', {})}
            act={(_, preview) =>
              change('POST', '/losses/confirm', preview?.confirmWith).finally(refetch).finally(refetchLosses)
            }
          />
        )}
      </div>
      <ErrorText error={error} />
      {data?.items.length === 0 && <p class="dim">{shown === 'all' ? 'No losses.' : 'No unconfirmed losses.'}</p>}
      <LossTable losses={data?.items ?? []} />
      {data?.nextCursor && (
        <p class="dim">
          These are the latest {ROWS_MAX} entries. <code>losses list --all</code> prints the rest.
        </p>
      )}
    </>
  );
}
