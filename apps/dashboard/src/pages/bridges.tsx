import type { JSX } from 'preact';
import { type Column, DataTable } from '../components/data-table.js';
import type { Bridge, BridgeList, OrphanedBridgeQueue } from '../data/api-types.js';
import { useWholeList } from '../data/use-polling.js';
import { duration, formatInteger } from '../format.js';

const COLUMNS: readonly Column<Bridge | OrphanedBridgeQueue>[] = [
  { name: 'Bridge', cell: ({ name }) => <b>{name}</b> },
  { name: 'State', cell: (row) => ('status' in row ? <BridgeState bridge={row} /> : <OrphanState queue={row} />) },
  {
    name: 'Lag',
    cell: ({ oldestQueuedMessageAgeMs }) =>
      oldestQueuedMessageAgeMs < 1000 ? 'none' : duration(oldestQueuedMessageAgeMs),
  },
  {
    name: 'Rejected',
    isNumeric: true,
    cell: (row) => 'status' in row && formatInteger(row.rejectedMessagesSinceStart),
  },
  { name: 'Node', cell: ({ nodeId }) => nodeId },
];

/** The table of bridges. Renders nothing if no bridge is configured. */
export function Bridges(): JSX.Element | null {
  const { data } = useWholeList<BridgeList>('/bridges', 2_000);
  const rows = [...(data?.items ?? []), ...(data?.orphanedQueues ?? [])];
  if (rows.length === 0) return null;
  return (
    <section>
      <h2>Bridges</h2>
      <DataTable columns={COLUMNS} items={rows} keyOf={({ name }) => name} />
    </section>
  );
}

function BridgeState({ bridge: { status, retryInMs = 0, lastError } }: { bridge: Bridge }): JSX.Element {
  const retry = `retrying in ${duration(retryInMs)}`;
  return (
    <div>
      <span class={`st${lastError === undefined ? '' : ' lost lost-t'}`}>
        {status === 'retrying' ? retry : status === 'rejectedByTarget' ? `configuration error, ${retry}` : status}
      </span>
      {lastError !== undefined && (
        <div class="dim">
          <bdi>{lastError}</bdi>
        </div>
      )}
    </div>
  );
}

function OrphanState({ queue: { message } }: { queue: OrphanedBridgeQueue }): JSX.Element {
  return (
    <div>
      <span class="st lost lost-t">not configured</span>
      <div class="dim">
        <bdi>{message.split('`').map((part, at) => (at % 2 === 0 ? part : <code key={part}>{part}</code>))}</bdi>
      </div>
    </div>
  );
}
