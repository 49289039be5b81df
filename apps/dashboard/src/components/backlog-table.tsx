import type { JSX } from 'preact';
import type { Backlog, BacklogSummary } from '../data/api-types.js';
import { link } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { bytes, duration, formatInteger, truncateMiddle } from '../format.js';
import { CopyButton } from './copyable-command.js';
import { type Column, DataTable } from './data-table.js';
import { describeUnreachable } from './node-name.js';

const about = ({ isEstimated }: Backlog): string => (isEstimated ? 'about ' : '');

const pageOf = ({ kind, name }: Backlog): string =>
  kind === 'session' ? link('clients', { id: name }) : link(kind === 'bridge' ? 'bridges' : 'queues');

const COLUMNS: readonly Column<Backlog>[] = [
  {
    name: 'Name',
    cell: (one) => (
      <a href={pageOf(one)}>
        <bdi title={one.name}>{truncateMiddle(one.name, 36)}</bdi>
      </a>
    ),
  },
  { name: 'Type', cell: ({ kind }) => kind },
  { name: 'Size', isNumeric: true, cell: (one) => `${about(one)}${bytes(one.bytes)}` },
  { name: 'Messages', isNumeric: true, cell: (one) => `${about(one)}${formatInteger(one.messages)}` },
  { name: 'Oldest message', isNumeric: true, cell: ({ oldestMessageAgeMs }) => duration(oldestMessageAgeMs) },
  {
    name: 'To free the space',
    cell: ({ advice, command }) => (
      <>
        <div class="dim">{advice.replaceAll('`', '"')}:</div>
        <code>{truncateMiddle(command, 72)}</code> <CopyButton text={() => command} label="Copy" />
      </>
    ),
  },
];

/** The queues that hold disk space. Hidden while there are none. */
export function BacklogTable(): JSX.Element | null {
  const { data } = usePolling<BacklogSummary>('/backlogs', {}, 15_000);
  if (!data?.backlogs.length) return null;
  return (
    <section>
      <h2>Largest and oldest backlogs</h2>
      <DataTable
        columns={COLUMNS}
        items={data.backlogs}
        keyOf={({ kind, name, bytes }) => `${kind} ${bytes} ${name}`}
      />
      {data.unreachableNodes.length > 0 && <p class="dim after">{describeUnreachable(data.unreachableNodes)}</p>}
    </section>
  );
}
