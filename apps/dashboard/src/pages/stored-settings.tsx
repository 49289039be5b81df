import type { JSX } from 'preact';
import { withServerFlags } from '../components/copyable-command.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { describeUnreachable, NodeName } from '../components/node-name.js';
import { PolledSection } from '../components/polled-section.js';
import type { ConfigHistory } from '../data/api-types.js';
import { overview } from '../data/overview.js';
import { usePolling } from '../data/use-polling.js';
import { clockSeconds } from '../format.js';

type Broker = ConfigHistory['brokers'][number];

const SOURCES = { own: 'its own file', inherited: "another broker's file", stored: 'no revision' } as const;

function describeState(broker: Broker, currentRevision: number | undefined): JSX.Element {
  const { revision, problem, pending, restartRequired, withheldBridges } = broker;
  const notes = [
    ...(currentRevision !== undefined && revision !== currentRevision ? [`lacks revision ${currentRevision}`] : []),
    ...[problem, pending].filter((note) => note !== undefined),
    ...(restartRequired.length > 0 ? [`awaits a restart for ${restartRequired.join(', ')}`] : []),
    ...Object.entries(withheldBridges).map(([name, why]) => `cannot run the bridge ${name}: ${why}`),
  ];
  return notes.length === 0 ? <span class="st ok">in effect</span> : <span class="st wait">{notes.join('; ')}</span>;
}

const brokerColumns = (currentRevision: number | undefined): Column<Broker>[] => [
  { name: 'Broker', cell: ({ nodeId }) => <NodeName id={nodeId} /> },
  {
    name: 'Shared settings',
    cell: ({ source, revision }) => (revision === undefined ? SOURCES[source] : `revision ${revision}`),
  },
  { name: 'State', cell: (broker) => describeState(broker, currentRevision) },
];

/** The revision of each broker, and the history of the stored configuration. */
export function StoredSettings(): JSX.Element {
  const polled = usePolling<ConfigHistory>('/configs/revisions');
  const { currentRevision, items = [], brokers = [], unreachableNodes = [] } = polled.data ?? {};
  // A broker that has been down for a while is not even asked.
  const silent = (overview.value?.nodes ?? []).filter(
    ({ nodeId, status, roles }) =>
      (status === 'unreachable' && roles.includes('broker')) || unreachableNodes.some((one) => one.nodeId === nodeId),
  );
  const columns: readonly Column<ConfigHistory['items'][number]>[] = [
    {
      name: 'History',
      class: 'unbroken',
      cell: ({ revision }) =>
        revision === currentRevision ? <b>revision {revision} (current)</b> : `revision ${revision}`,
    },
    { name: 'Time', class: 'unbroken', cell: ({ createdAt }) => clockSeconds(Date.parse(createdAt), nowMs.value) },
    { name: 'User', class: 'unbroken', cell: ({ user }) => user },
    {
      name: 'Changed',
      cell: ({ changedSettings, rollbackTo }) =>
        `${rollbackTo === undefined ? '' : `rollback to revision ${rollbackTo}: `}${changedSettings.join(', ') || 'no setting'}`,
    },
  ];
  return (
    <PolledSection title="Cluster configuration" polled={polled}>
      <DataTable columns={brokerColumns(currentRevision)} items={brokers} keyOf={({ nodeId }) => nodeId} />
      {silent.length > 0 && <p class="dim">{describeUnreachable(silent)}</p>}
      <DataTable class="stack data revisions" columns={columns} items={items} keyOf={({ revision }) => revision} />
      <p class="dim">
        {currentRevision === undefined ? 'To store one file for all brokers' : 'To change it'}, run{' '}
        <code>{withServerFlags('robust-server config apply FILE')}</code> on a node.
        {items.length > 1 && (
          <>
            {' '}
            To undo the last change, run <code>{withServerFlags('robust-server config rollback')}</code>.
          </>
        )}
      </p>
    </PolledSection>
  );
}
