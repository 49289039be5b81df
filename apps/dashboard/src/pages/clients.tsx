import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { Absence } from '../components/absence.js';
import { State } from '../components/client-state-badge.js';
import { closest } from '../components/closest-ancestor.js';
import { hostOf } from '../components/node-name.js';
import { SegmentedControl } from '../components/segmented-control.js';
import { NameLink } from '../components/truncated-name.js';
import { useVirtualList } from '../components/use-virtual-list.js';
import type { ClientList, ClientState, ClientSummary } from '../data/api-types.js';
import { type OverviewState, overview } from '../data/overview.js';
import { enumParam, link, navigate, route, searchText } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { formatCompact, formatInteger, plural, upTo } from '../format.js';
import { ClientDetail } from './client-detail.js';
import { FirstSteps } from './overview.js';

type Shown = 'all' | ClientState;
type Sorted = 'id' | 'publishedPerSecond' | 'deliveredPerSecond' | 'queuedMessages';

const SHOWN: readonly (readonly [Shown, string])[] = [
  ['all', 'All'],
  ['offline', 'Offline'],
  ['droppingMessages', 'Dropping messages'],
];

const ROW = 32;
const PAGE_SIZE = 200;
const ROWS_MAX = 1000;
const REFRESH_MS = 3000;

export function Clients(): JSX.Element {
  const id = route.value.query.get('id') ?? undefined;
  const [shown, show] = enumParam<Shown>('show', ['all', 'offline', 'droppingMessages']);
  const [sorted, sort] = enumParam<Sorted>('sort', [
    'id',
    'publishedPerSecond',
    'deliveredPerSecond',
    'queuedMessages',
  ]);
  const matching = searchText().trim();
  const list = useClients({ matching, shown, sorted });
  const state = overview.value;
  if (
    state &&
    !state.metrics.connectedClients &&
    !state.offlineSessions &&
    state.unreachableNodes.length === 0 &&
    id === undefined &&
    matching === ''
  )
    return <NoClient state={state} />;
  return (
    <>
      <h1 class="unseen">Clients</h1>
      <div class={`split wide${id === undefined ? '' : ' open'}`}>
        <div class="list">
          <div class="tools">
            <SegmentedControl label="Show" choices={SHOWN} chosen={shown} onPick={show} />
            <p class="push count">
              {matching || shown !== 'all'
                ? list.isLoaded && `${plural(list.total, 'client')} found`
                : state &&
                  `${formatInteger(state.metrics.connectedClients ?? 0)} connected, ${formatInteger(state.offlineSessions)} offline`}
              {list.unreachableNodes.length > 0 &&
                `, excluding node ${list.unreachableNodes.map(({ nodeId }) => nodeId).join(', ')}`}
            </p>
            <a href={link('quotas')}>Quotas</a>
            <a href={link('events')}>Events</a>
          </div>
          <div />
          <ClientTable list={list} chosen={id} sorted={sorted} onSort={sort} />
        </div>
        {id !== undefined && (
          <div class="detail">
            <ClientDetail key={id} id={id} />
          </div>
        )}
      </div>
    </>
  );
}

interface List extends ClientList {
  readonly isLoaded: boolean;
  readonly error: Error | undefined;
  /** Loads the next page. Called when the end of the list becomes visible. */
  readonly more: () => void;
}

interface ClientQuery {
  readonly matching: string;
  readonly shown: Shown;
  readonly sorted: Sorted;
}

/** Loads the clients page by page as the user scrolls, and refreshes them every few seconds. */
function useClients({ matching, shown, sorted }: ClientQuery): List {
  const [limit, setLimit] = useState(PAGE_SIZE);
  const input = {
    search: matching,
    deliveryState: shown === 'all' ? undefined : shown,
    sortBy: sorted === 'id' ? undefined : sorted,
    limit,
  };
  const { data, error } = usePolling<ClientList>('/clients', input, REFRESH_MS);
  const more = (): void => {
    if (data && data.total > data.items.length && limit < ROWS_MAX) setLimit(Math.min(ROWS_MAX, limit + PAGE_SIZE));
  };
  return { items: [], total: 0, unreachableNodes: [], ...data, isLoaded: data !== undefined, more, error };
}

const COLUMNS: readonly { name: string; sort?: Sorted }[] = [
  { name: 'Client', sort: 'id' },
  { name: 'State' },
  { name: 'User' },
  { name: 'Address' },
  { name: 'Node' },
  { name: 'Published /s', sort: 'publishedPerSecond' },
  { name: 'Received /s', sort: 'deliveredPerSecond' },
  { name: 'Queued', sort: 'queuedMessages' },
];

/**
 * Returns the CSS classes of the columns. As the list gets narrower, it hides class `c3` and then `c2`. The sort column
 * is never hidden.
 */
function classesFor(sorted: Sorted): readonly string[] {
  const shown = sorted === 'id' ? 'queuedMessages' : sorted;
  const number = (column: Sorted, hidden: string): string => (column === shown ? 'num' : `num ${hidden}`);
  return [
    '',
    '',
    'c3',
    'c3',
    'num c3',
    number('publishedPerSecond', 'c3'),
    number('deliveredPerSecond', 'c2'),
    number('queuedMessages', 'c2'),
  ];
}

interface ClientTableProps {
  readonly list: List;
  readonly chosen: string | undefined;
  readonly sorted: Sorted;
  readonly onSort: (by: Sorted) => void;
}

function ClientTable({ list, chosen, sorted, onSort }: ClientTableProps): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  const { items, total } = list;
  const classes = classesFor(sorted);
  const { from, to, focus } = useVirtualList(box, items.length, ROW);
  // `more` is not a dependency, because it changes with every response.
  useEffect(() => {
    if (to >= items.length) list.more();
  }, [to, items.length]);
  const move = (event: KeyboardEvent): void => {
    const row = closest(event, '[data-row]');
    const step = { ArrowDown: 1, ArrowUp: -1, PageDown: 15, PageUp: -15 }[event.key];
    if (!row || !step) return;
    event.preventDefault();
    const index = Math.max(0, Math.min(items.length - 1, Number(row.dataset['row']) + step));
    focus(index, `[data-row="${index}"] a`);
  };
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: arrows move between the links inside
    <div class="scroll" ref={box} onKeyDown={move}>
      <table class="clients" aria-rowcount={total}>
        <thead>
          <tr>
            {COLUMNS.map(({ name, sort }, column) => (
              <th
                key={name}
                scope="col"
                class={classes[column]}
                aria-sort={sort && sort === sorted ? (sort === 'id' ? 'ascending' : 'descending') : undefined}
              >
                {sort ? (
                  <button type="button" onClick={() => onSort(sort)}>
                    {name}
                  </button>
                ) : (
                  name
                )}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          <Gap rows={from} />
          {items.slice(from, to).map((client, offset) => (
            <Row
              key={client.clientId}
              client={client}
              classes={classes}
              index={from + offset}
              isChosen={client.clientId === chosen}
            />
          ))}
          <Gap rows={items.length - to} />
        </tbody>
      </table>
      {total > items.length && items.length >= ROWS_MAX && (
        <p class="tools">and {formatInteger(total - items.length)} more: search for an id, a user or an address</p>
      )}
      {list.isLoaded && items.length === 0 && (
        <p class="tools">
          <Absence of="such clients">
            No client matches. Only clients that are connected or have a session are listed.
          </Absence>
        </p>
      )}
      {list.error && <p class="tools lost-t">{list.error.message}</p>}
    </div>
  );
}

function Gap({ rows }: { rows: number }): JSX.Element | null {
  if (rows <= 0) return null;
  return (
    <tr class="gap">
      <td style={{ height: `${rows * ROW}px` }} />
    </tr>
  );
}

interface RowProps {
  readonly client: ClientSummary;
  readonly classes: readonly string[];
  readonly index: number;
  readonly isChosen: boolean;
}

function Row({ client, classes, index, isChosen }: RowProps): JSX.Element {
  const { clientId: id, sessionNodeId, username, remoteAddress: address, queuedMessages } = client;
  return (
    <tr data-row={index} class={isChosen ? 'on' : ''} onClick={() => navigate('clients', { id })}>
      <td>
        <NameLink text={id} href={link('clients', { id })} />
      </td>
      <td>
        {/* The number of queued messages has its own column. */}
        <State client={{ ...client, queuedMessages: 0 }} />
      </td>
      <td class={classes[2]}>{username}</td>
      <td class={classes[3]} title={address}>
        {address ?? '–'}
      </td>
      <td class={classes[4]} title={hostOf(sessionNodeId)}>
        {sessionNodeId}
      </td>
      <td class={classes[5]}>
        <Rate value={client.publishedPerSecond} />
      </td>
      <td class={classes[6]}>
        <Rate value={client.deliveredPerSecond} />
      </td>
      <td class={classes[7]}>
        {queuedMessages ? upTo(client.queuedMessagesIsExact) + formatInteger(queuedMessages) : ''}
      </td>
    </tr>
  );
}

function Rate({ value }: { value: number | undefined }): JSX.Element {
  return <span class={value ? '' : 'dim'}>{value === undefined ? '' : formatCompact(value)}</span>;
}

function NoClient({ state }: { state: OverviewState }): JSX.Element {
  return (
    <div class="first">
      <h1>No client is connected</h1>
      <FirstSteps state={state} />
    </div>
  );
}
