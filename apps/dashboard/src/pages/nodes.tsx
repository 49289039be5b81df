import type { JSX } from 'preact';
import { Confirm } from '../components/confirm-button.js';
import { type Column, DataTable } from '../components/data-table.js';
import { NodeName, withHost } from '../components/node-name.js';
import { NodeState } from '../components/node-state-badge.js';
import { change } from '../data/api-client.js';
import type { NodeSummary } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { overview } from '../data/overview.js';
import { bytes, formatInteger, plural } from '../format.js';
import { Members, Replication } from './cluster-status.js';
import { FaultToleranceSection } from './fault-tolerance.js';
import { Settings } from './settings.js';
import { StoredSettings } from './stored-settings.js';

export function Nodes(): JSX.Element {
  const nodes = overview.value?.nodes ?? [];
  return (
    <>
      <h1 class="unseen">Nodes</h1>
      <DataTable
        class="nodes stack"
        columns={hasRole('operate') && nodes.length > 1 ? [...COLUMNS, DRAIN] : COLUMNS}
        items={nodes}
        keyOf={({ nodeId }) => nodeId}
        rowClass={({ status }) => (status === 'ready' || status === 'drained' ? '' : 'gone')}
      />
      {nodes.length > 1 && <FaultToleranceSection />}
      <Members />
      <Replication />
      <StoredSettings />
      {hasRole('admin') && <Settings />}
    </>
  );
}

const describeRoles = ({ roles, metadataRole }: NodeSummary): string =>
  roles.map((role) => (role === 'meta' && metadataRole ? `meta (${metadataRole})` : role)).join(', ');

const COLUMNS: readonly Column<NodeSummary>[] = [
  { name: 'Node', cell: ({ nodeId }) => <NodeName id={nodeId} /> },
  { name: 'State', cell: (node) => <StateCell node={node} /> },
  { name: 'Roles', cell: describeRoles },
  { name: 'Clients', isNumeric: true, cell: ({ connectedClients: n }) => (n === undefined ? '–' : formatInteger(n)) },
  {
    name: 'CPU',
    isNumeric: true,
    cell: ({ cpuUsageCores: cores }) => (cores === undefined ? '–' : `${cores.toFixed(2)} cores`),
  },
  { name: 'Memory', isNumeric: true, cell: ({ residentMemoryBytes: n }) => (n === undefined ? '–' : bytes(n)) },
  { name: 'Disk used', isNumeric: true, cell: (node) => <DiskUsed part={node.fullestDiskUsageRatio} /> },
  { name: 'Version', cell: ({ version }) => version ?? '–' },
];

function StateCell({ node }: { node: NodeSummary }): JSX.Element {
  const { unreachablePeers = [], memoryPressure = 'normal' } = node.state ?? {};
  // A node that is down has a row of its own, and is no fault of the nodes that cannot reach it.
  const isDown = (id: number) => overview.value?.nodes.some((one) => one.nodeId === id && one.status === 'unreachable');
  const peers = [...new Set(unreachablePeers.map(({ nodeId }) => nodeId))].filter((id) => !isDown(id));
  return (
    <div>
      <NodeState node={node} />
      {peers.length > 0 && (
        <div class="lost-t">
          cannot reach {peers.length === 1 ? 'node' : 'nodes'} {peers.map(withHost).join(', ')}
        </div>
      )}
      {memoryPressure !== 'normal' && (
        <div class="wait-t">low on memory{memoryPressure === 'critical' && ': refuses new clients'}</div>
      )}
    </div>
  );
}

const DRAIN: Column<NodeSummary> = {
  cell: (row) => row.roles.includes('broker') && row.connectedClients !== undefined && <DrainButton row={row} />,
};

/** The button that drains a node or returns it to service. */
function DrainButton({ row: { nodeId, connectedClients: clients = 0, status } }: { row: NodeSummary }): JSX.Element {
  const command = (action: 'drain' | 'resume') => () => change('POST', `/nodes/{nodeId}/${action}`, { nodeId });
  if (status === 'drained')
    return (
      <Confirm
        label="Resume…"
        question={`Node ${withHost(nodeId)} will accept clients again.`}
        verb="Resume"
        act={command('resume')}
      />
    );
  return (
    <Confirm
      label="Drain…"
      question={`Node ${withHost(nodeId)} will stop accepting clients and move its ${plural(clients, 'client')} to the other nodes. They keep their sessions, and no message is lost.`}
      verb={`Drain node ${nodeId}`}
      act={command('drain')}
    />
  );
}

function DiskUsed({ part }: { part: number | undefined }): JSX.Element {
  if (part === undefined) return <>–</>;
  const percent = Math.round(part * 100);
  return (
    <span>
      {percent} %
      <span class="meter">
        <i style={{ width: `${percent}%` }} />
      </span>
    </span>
  );
}
