import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { Confirm } from '../components/confirm-button.js';
import { NodeState } from '../components/node-state.js';
import { Problems } from '../components/problem-banner.js';
import { post } from '../data/api-client.js';
import type { Done, NodeRow } from '../data/api-types.js';
import { want } from '../data/live-stream.js';
import { may } from '../data/login.js';
import { overview } from '../data/overview.js';
import { plural, whole } from '../format.js';
import { Bridges } from './bridges.js';
import { Settings } from './settings.js';

export function Nodes(): JSX.Element {
  useEffect(() => want({ parts: [] }), []);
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
            {may('operate') && nodes.length > 1 && (
              <th scope="col">
                <span class="unseen">Change</span>
              </th>
            )}
          </tr>
        </thead>
        <tbody>
          {nodes.map((row) => (
            <NodeLine key={row.node} row={row} canDrain={may('operate') && nodes.length > 1} />
          ))}
        </tbody>
      </table>
      <Bridges />
      {may('admin') && <Settings />}
    </>
  );
}

function NodeLine({ row, canDrain }: { row: NodeRow; canDrain: boolean }): JSX.Element {
  const { node, isReady, isDrained, roles, clients, diskUsed, version } = row;
  return (
    <tr class={isReady || isDrained ? '' : 'gone'}>
      <td>
        <b>node {node}</b>
      </td>
      <td data-t="State">
        <NodeState row={row} />
      </td>
      <td data-t="Roles">{roles.join(', ')}</td>
      <td class="num" data-t="Clients">
        {clients === undefined ? '–' : whole(clients)}
      </td>
      <td class="num" data-t="Disk used">
        {diskUsed === undefined ? '–' : <DiskUsed part={diskUsed} />}
      </td>
      <td data-t="Version">{version ?? '–'}</td>
      {canDrain && <td class="num">{roles.includes('broker') && clients !== undefined && <Order row={row} />}</td>}
    </tr>
  );
}

/** The button that drains a node or returns it to service. */
function Order({ row: { node, clients = 0, isDrained } }: { row: NodeRow }): JSX.Element {
  const order = (does: 'drain' | 'serve') => async (): Promise<string> =>
    (await post<Done>('/broker', { node, does })).say;
  if (isDrained)
    return (
      <Confirm
        label="Serve again…"
        question={`Clients may connect to node ${node} again.`}
        verb="Serve again"
        act={order('serve')}
      />
    );
  return (
    <Confirm
      label="Drain…"
      question={`Node ${node} takes no more clients, and sends its ${plural(clients, 'client')} to the other nodes. They keep their sessions, and no message is lost.`}
      verb={`Drain node ${node}`}
      act={order('drain')}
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
