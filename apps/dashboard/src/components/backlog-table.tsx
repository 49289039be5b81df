import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import type { Backlog, BacklogSummary } from '../data/api-types.js';
import { listedBacklogs } from '../data/backlogs.js';
import { link } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { bytes, duration, formatInteger, truncateMiddle } from '../format.js';
import { CopyButton, withServerFlags } from './copyable-command.js';
import { type Column, DataTable } from './data-table.js';

const about = ({ isEstimated }: Backlog): string => (isEstimated ? 'about ' : '');

const pageOf = ({ kind, name }: Backlog): string =>
  kind === 'session'
    ? link('clients', { id: name })
    : kind === 'bridge'
      ? link('bridges')
      : link('queues', kind === 'queue' ? { name } : {});

/** `deletion` introduces the backlog's command. */
const REMEDIES: Readonly<Record<Backlog['kind'], { readonly delivery: string; readonly deletion: string }>> = {
  session: { delivery: 'Reconnect its client, or let it catch up.', deletion: 'Delete the session:' },
  bridge: { delivery: 'Restore its connection.', deletion: 'Remove the bridge, and then delete its queue:' },
  queue: { delivery: 'Start or add workers.', deletion: 'Delete the queue:' },
  group: { delivery: 'Start or add workers.', deletion: 'Delete the sessions of the members that this lists:' },
};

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
    name: 'What to do',
    class: 'remedy',
    cell: ({ kind, command }) => (
      <div>
        {REMEDIES[kind].delivery}
        <details>
          <summary class="dim">If the messages are not needed</summary>
          <div>{REMEDIES[kind].deletion}</div>
          <code>{withServerFlags(truncateMiddle(command, 72))}</code>{' '}
          <CopyButton text={() => withServerFlags(command)} label="Copy" />
        </details>
      </div>
    ),
  },
];

/** The queues that hold disk space. Hidden while there are none. */
export function BacklogTable(): JSX.Element | null {
  const { data } = usePolling<BacklogSummary>('/backlogs', {}, 15_000);
  useEffect(() => {
    listedBacklogs.value = data?.backlogs ?? [];
    return () => {
      listedBacklogs.value = [];
    };
  }, [data]);
  if (!data?.backlogs.length) return null;
  return (
    <section>
      <h2>Largest and oldest backlogs</h2>
      {/* The filters of a group share its name. Other rows keep their key, and so their open details. */}
      <DataTable
        columns={COLUMNS}
        items={data.backlogs}
        keyOf={({ kind, name, bytes }) => `${kind} ${kind === 'group' ? bytes : ''} ${name}`}
      />
    </section>
  );
}
