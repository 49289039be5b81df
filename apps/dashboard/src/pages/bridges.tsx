import type { JSX } from 'preact';
import type { BridgeRow, Bridges as BridgesAnswer, OrphanedQueue } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';
import { duration, formatInteger } from '../format.js';

/** The table of bridges. Renders nothing if no bridge is configured. */
export function Bridges(): JSX.Element | null {
  const { data } = usePolling<BridgesAnswer>('/bridges', 2_000);
  if (data === undefined || (data.items.length === 0 && data.orphaned === undefined)) return null;
  return (
    <section>
      <h2>Bridges</h2>
      <table class="stack">
        <thead>
          <tr>
            <th scope="col">Bridge</th>
            <th scope="col">State</th>
            <th scope="col">Lag</th>
            <th scope="col" class="num">
              Rejected
            </th>
            <th scope="col">Node</th>
          </tr>
        </thead>
        <tbody>
          {data.items.map((row) => (
            <BridgeLine key={row.name} row={row} />
          ))}
          {data.orphaned?.map((queue) => (
            <OrphanLine key={queue.name} queue={queue} />
          ))}
        </tbody>
      </table>
    </section>
  );
}

function BridgeLine({ row }: { row: BridgeRow }): JSX.Element {
  const { name, node, why, behindMs, refused } = row;
  return (
    <tr>
      <td>
        <b>{name}</b>
      </td>
      <td data-t="State">
        <span class={`st${why === undefined ? '' : ' lost lost-t'}`}>{stateLabel(row)}</span>
        {why !== undefined && (
          <div class="dim">
            <bdi>{why}</bdi>
          </div>
        )}
      </td>
      <td data-t="Lag">{behindMs < 1000 ? 'none' : duration(behindMs)}</td>
      <td class="num" data-t="Rejected">
        {formatInteger(refused)}
      </td>
      <td data-t="Node">{node}</td>
    </tr>
  );
}

function OrphanLine({ queue: { name, node, say, behindMs } }: { queue: OrphanedQueue }): JSX.Element {
  return (
    <tr>
      <td>
        <b>{name}</b>
      </td>
      <td data-t="State">
        <span class="st lost lost-t">not configured</span>
        <div class="dim">
          <bdi>{say.split('`').map((part, at) => (at % 2 === 0 ? part : <code key={part}>{part}</code>))}</bdi>
        </div>
      </td>
      <td data-t="Lag">{behindMs < 1000 ? 'none' : duration(behindMs)}</td>
      <td class="num" data-t="Rejected" />
      <td data-t="Node">{node}</td>
    </tr>
  );
}

function stateLabel({ state, nextMs = 0 }: BridgeRow): string {
  const next = `retrying in ${duration(nextMs)}`;
  return state === 'waiting' ? next : state === 'held' ? `configuration error, ${next}` : state;
}
