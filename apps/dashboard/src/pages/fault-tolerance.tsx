import type { JSX } from 'preact';
import { ServerCommand } from '../components/copyable-command.js';
import { type Column, DataTable } from '../components/data-table.js';
import { withHost } from '../components/node-name.js';
import { PolledSection } from '../components/polled-section.js';
import type { FaultTolerance } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';

type Component = FaultTolerance['components'][number];

const COMPONENT_COLUMNS: readonly Column<Component>[] = [
  { name: 'Component', cell: ({ name }) => <b>{name}</b> },
  {
    name: 'Tolerated failures',
    cell: (one) => <span class={stateOf([one])}>{one.available ? one.toleratedNodeFailures : 'unavailable'}</span>,
  },
  { name: 'Reason', cell: ({ message }) => message },
];

const ZONE_COLUMNS: readonly Column<FaultTolerance['zones'][number]>[] = [
  { name: 'Zone', cell: ({ zone }) => <b>{zone}</b> },
  { name: 'Nodes', cell: ({ nodeIds }) => nodeIds.map(withHost).join(', ') },
  {
    name: 'Survives its loss',
    cell: ({ survivesLoss }) => (survivesLoss ? <span class="st">yes</span> : <span class="st wait">no</span>),
  },
];

function stateOf(components: readonly Component[]): string {
  if (components.some(({ available }) => !available)) return 'st lost';
  return components.some(({ toleratedNodeFailures }) => toleratedNodeFailures === 0) ? 'st wait' : 'st';
}

export function FaultToleranceSection(): JSX.Element {
  const polled = usePolling<FaultTolerance>('/cluster/fault-tolerance', {}, 5000);
  const { data } = polled;
  // A server that cannot read the metadata repeats its last result, until it knows that the quorum is lost.
  const hasNoQuorum = data?.components.some(({ name, available }) => name === 'metadata' && !available);
  const staleSinceMs = data?.stale && !hasNoQuorum ? Date.parse(data.measuredAt) : polled.staleSinceMs;
  return (
    <PolledSection title="Fault tolerance" polled={{ ...polled, staleSinceMs }}>
      {data && <p class={`summary ${stateOf(data.components)}`}>{data.message}</p>}
      <DataTable columns={COMPONENT_COLUMNS} items={data?.components ?? []} keyOf={({ name }) => name} />
      <DataTable columns={ZONE_COLUMNS} items={data?.zones ?? []} keyOf={({ zone }) => zone} />
      {data?.recommendations.map(({ message, command }) => (
        <div key={message} class="summary after">
          {message}
          {command && <ServerCommand text={command} />}
        </div>
      ))}
    </PolledSection>
  );
}
