import type { JSX } from 'preact';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { describeUnreachable, NodeName } from '../components/node-name.js';
import { PolledSection } from '../components/polled-section.js';
import type { ConfigHistory } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';
import { clockSeconds } from '../format.js';

type Broker = ConfigHistory['brokers'][number];

const SOURCES = { own: 'its own file', inherited: "another broker's file", stored: 'no revision' } as const;

function describeState({ problem, restartRequired, withheldBridges }: Broker): JSX.Element {
  const notes = [
    ...(problem === undefined ? [] : [problem]),
    ...(restartRequired.length > 0 ? [`awaits a restart for ${restartRequired.join(', ')}`] : []),
    ...Object.entries(withheldBridges).map(([name, why]) => `cannot run the bridge ${name}: ${why}`),
  ];
  return notes.length === 0 ? <span class="st ok">in effect</span> : <span class="st wait">{notes.join('; ')}</span>;
}

const BROKER_COLUMNS: readonly Column<Broker>[] = [
  { name: 'Broker', cell: ({ nodeId }) => <NodeName id={nodeId} /> },
  {
    name: 'Shared settings',
    cell: ({ source, revision }) => (revision === undefined ? SOURCES[source] : `revision ${revision}`),
  },
  { name: 'State', cell: describeState },
];

/** The revision of each broker, and the history of the stored configuration. */
export function StoredSettings(): JSX.Element {
  const polled = usePolling<ConfigHistory>('/configs/revisions');
  const { currentRevision, items = [], brokers = [], unreachableNodes = [] } = polled.data ?? {};
  const columns: readonly Column<ConfigHistory['items'][number]>[] = [
    {
      name: 'Revision',
      cell: ({ revision }) => (revision === currentRevision ? <b>{revision} (current)</b> : revision),
    },
    { name: 'Time', cell: ({ createdAt }) => clockSeconds(Date.parse(createdAt), nowMs.value) },
    { name: 'User', cell: ({ user }) => user },
    {
      name: 'Changed',
      cell: ({ changedSettings, rollbackTo }) =>
        `${rollbackTo === undefined ? '' : `rollback to ${rollbackTo}: `}${changedSettings.join(', ') || 'no setting'}`,
    },
  ];
  return (
    <PolledSection title="Cluster configuration" polled={polled}>
      <DataTable columns={BROKER_COLUMNS} items={brokers} keyOf={({ nodeId }) => nodeId} />
      {unreachableNodes.length > 0 && <p class="dim">{describeUnreachable(unreachableNodes)}</p>}
      <DataTable columns={columns} items={items} keyOf={({ revision }) => revision} />
      <p class="dim">
        {currentRevision === undefined ? 'To store one file for all brokers' : 'To change it'}, run this on a node:{' '}
        <code>robust-server config apply FILE</code>
      </p>
    </PolledSection>
  );
}
