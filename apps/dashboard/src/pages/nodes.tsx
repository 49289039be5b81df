import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { Confirm } from '../components/confirm-button.js';
import { NodeState } from '../components/node-state-badge.js';
import { Problems } from '../components/problem-banner.js';
import { change } from '../data/api-client.js';
import type { NodeSummary } from '../data/api-types.js';
import { subscribe } from '../data/live-stream.js';
import { hasRole } from '../data/login-state.js';
import { overview } from '../data/overview.js';
import { formatInteger, plural } from '../format.js';
import { Backups } from './backups.js';
import { Bridges } from './bridges.js';
import { Members, Replication } from './cluster-status.js';
import { Settings } from './settings.js';

export function Nodes(): JSX.Element {
  useEffect(() => subscribe({ parts: [] }), []);
  const nodes = overview.value?.nodes ?? [];
  return (
    <>
      <Problems />
      <h1 class="unseen">Nodes</h1>
      <table class="nodes stack">
        <thead>
          <tr>
            <th scope="col">Node</th>
            <th scope="col">State</th>
            <th scope="col">Roles</th>
            <th scope="col" class="num">
              Clients
            </th>
            <th scope="col" class="num">
              Disk used
            </th>
            <th scope="col">Version</th>
            {hasRole('operate') && nodes.length > 1 && (
              <th scope="col">
                <span class="unseen">Actions</span>
              </th>
            )}
          </tr>
        </thead>
        <tbody>
          {nodes.map((row) => (
            <NodeLine key={row.nodeId} row={row} canDrain={hasRole('operate') && nodes.length > 1} />
          ))}
        </tbody>
      </table>
      <Members />
      <Replication />
      <Bridges />
      <Backups />
      {hasRole('admin') && <Settings />}
    </>
  );
}

function NodeLine({ row, canDrain }: { row: NodeSummary; canDrain: boolean }): JSX.Element {
  const { nodeId, status, roles, connectedClients: clients, fullestDiskUsageRatio: diskUsed, version } = row;
  return (
    <tr class={status === 'ready' || status === 'drained' ? '' : 'gone'}>
      <td>
        <b>node {nodeId}</b>
      </td>
      <td data-t="State">
        <NodeState node={row} />
      </td>
      <td data-t="Roles">
        {roles.map((role) => (role === 'meta' && row.metadataRole ? `meta (${row.metadataRole})` : role)).join(', ')}
      </td>
      <td class="num" data-t="Clients">
        {clients === undefined ? '–' : formatInteger(clients)}
      </td>
      <td class="num" data-t="Disk used">
        {diskUsed === undefined ? '–' : <DiskUsed part={diskUsed} />}
      </td>
      <td data-t="Version">{version ?? '–'}</td>
      {canDrain && (
        <td class="num">{roles.includes('broker') && clients !== undefined && <DrainButton row={row} />}</td>
      )}
    </tr>
  );
}

/** The button that drains a node or returns it to service. */
function DrainButton({ row: { nodeId, connectedClients: clients = 0, status } }: { row: NodeSummary }): JSX.Element {
  const command = (action: 'drain' | 'resume') => () => change('POST', `/nodes/{nodeId}/${action}`, { nodeId });
  if (status === 'drained')
    return (
      <Confirm
        label="Resume…"
        question={`Node ${nodeId} will accept clients again.`}
        verb="Resume"
        act={command('resume')}
      />
    );
  return (
    <Confirm
      label="Drain…"
      question={`Node ${nodeId} will stop accepting clients and move its ${plural(clients, 'client')} to the other nodes. They keep their sessions, and no message is lost.`}
      verb={`Drain node ${nodeId}`}
      act={command('drain')}
    />
  );
}

function DiskUsed({ part }: { part: number }): JSX.Element {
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
