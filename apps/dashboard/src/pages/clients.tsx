import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { State } from '../components/client-state.js';
import { closest } from '../components/closest.js';
import { Problems } from '../components/problem-banner.js';
import { Picks } from '../components/segmented-control.js';
import { Name } from '../components/truncated-name.js';
import { useWindow } from '../components/use-virtual-list.js';
import { get } from '../data/api-client.js';
import type { ClientRow, ClientState, Clients as ClientsAnswer, Overview } from '../data/api-types.js';
import { want } from '../data/live-stream.js';
import { overview } from '../data/overview.js';
import { choice, go, link, place, searched } from '../data/router.js';
import { plural, short, whole } from '../format.js';
import { ClientDetail } from './client-detail.js';
import { FirstSteps } from './overview.js';

type Shown = 'all' | ClientState;
type Sorted = 'id' | 'in' | 'out' | 'waiting';

const SHOWN: readonly (readonly [Shown, string])[] = [
  ['all', 'All'],
  ['away', 'Away'],
  ['losing', 'Losing messages'],
];

const ROW = 32;
const PORTION = 200;
const MOST = 1000;
const AGAIN_MS = 3000;

export function Clients(): JSX.Element {
  const id = place.value.query.get('id') ?? undefined;
  const [shown, show] = choice<Shown>('show', ['all', 'away', 'losing']);
  const [sorted, sort] = choice<Sorted>('sort', ['id', 'in', 'out', 'waiting']);
  const matching = searched().trim();
  useEffect(() => want({ parts: [] }), []);
  const list = useClients({ matching, shown, sorted });
  const state = overview.value;
  if (state && !state.now.clients && !state.away && state.missing.length === 0 && id === undefined && matching === '')
    return <NoClient state={state} />;
  return (
    <>
      <Problems />
      <h1 class="unseen">Clients</h1>
      <div class={`split wide${id === undefined ? '' : ' open'}`}>
        <div class="list">
          <div class="tools">
            <Picks label="Show" choices={SHOWN} chosen={shown} onPick={show} />
            <p class="push count">
              {matching || shown !== 'all'
                ? list.isAsked && `${plural(list.total, 'client')} found`
                : state && `${whole(state.now.clients ?? 0)} connected, ${whole(state.away)} away`}
              {list.missing.length > 0 && `, without node ${list.missing.map(({ node }) => node).join(', ')}`}
            </p>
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

interface List extends ClientsAnswer {
  readonly isAsked: boolean;
  readonly error?: string;
  /** Loads the next page. Called when the end of the list becomes visible. */
  readonly more: () => void;
}

interface Wanted {
  readonly matching: string;
  readonly shown: Shown;
  readonly sorted: Sorted;
}

/** Loads the clients page by page as the user scrolls, and refreshes them every few seconds. */
function useClients({ matching, shown, sorted }: Wanted): List {
  const [answer, setAnswer] = useState<ClientsAnswer>({ items: [], total: 0, missing: [] });
  const [limit, setLimit] = useState(PORTION);
  const [isAsked, setAsked] = useState(false);
  const [error, setError] = useState<string>();
  useEffect(() => {
    const abort = new AbortController();
    const query = {
      matching,
      limit,
      ...(shown !== 'all' && { state: shown }),
      ...(sorted !== 'id' && { top: sorted }),
    };
    const ask = (): void => {
      if (document.hidden) return;
      get<ClientsAnswer>('/clients', query, abort.signal).then(
        (answered) => {
          setAnswer(answered);
          setAsked(true);
          setError(undefined);
        },
        (failed: Error) => !abort.signal.aborted && setError(failed.message),
      );
    };
    ask();
    const timer = setInterval(ask, AGAIN_MS);
    return () => {
      clearInterval(timer);
      abort.abort();
    };
  }, [matching, shown, sorted, limit]);
  const more = (): void => {
    if (answer.next !== undefined && limit < MOST) setLimit(Math.min(MOST, limit + PORTION));
  };
  return { ...answer, isAsked, more, ...(error && { error }) };
}

const COLUMNS: readonly { name: string; sort?: Sorted }[] = [
  { name: 'Client', sort: 'id' },
  { name: 'State' },
  { name: 'User' },
  { name: 'Address' },
  { name: 'Node' },
  { name: 'Publishes /s', sort: 'in' },
  { name: 'Gets /s', sort: 'out' },
  { name: 'Waiting', sort: 'waiting' },
];

/** Returns the CSS classes of the columns. A narrow list hides `c3`, then `c2`, but never the sort column. */
function classesFor(sorted: Sorted): readonly string[] {
  const shown = sorted === 'id' ? 'waiting' : sorted;
  const number = (column: Sorted, hidden: string): string => (column === shown ? 'num' : `num ${hidden}`);
  return ['', '', 'c3', 'c3', 'num c3', number('in', 'c3'), number('out', 'c2'), number('waiting', 'c2')];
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
  const { from, to, focus } = useWindow(box, items.length, ROW);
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
              key={client.id}
              client={client}
              classes={classes}
              index={from + offset}
              isChosen={client.id === chosen}
            />
          ))}
          <Gap rows={items.length - to} />
        </tbody>
      </table>
      {total > items.length && items.length >= MOST && (
        <p class="tools">and {whole(total - items.length)} more: search for an id, a user or an address</p>
      )}
      {list.isAsked && items.length === 0 && (
        <p class="tools">No client matches. Only clients that are connected or have a session are listed.</p>
      )}
      {list.error && <p class="tools lost-t">{list.error}</p>}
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
  readonly client: ClientRow;
  readonly classes: readonly string[];
  readonly index: number;
  readonly isChosen: boolean;
}

function Row({ client, classes, index, isChosen }: RowProps): JSX.Element {
  const { id, node, user, address, waiting } = client;
  return (
    <tr data-row={index} class={isChosen ? 'on' : ''} onClick={() => go('clients', { id })}>
      <td>
        <a href={link('clients', { id })}>
          <Name text={id} />
        </a>
      </td>
      <td>
        {/* The number of queued messages has its own column. */}
        <State client={client.state === 'away' ? { ...client, say: 'away' } : client} />
      </td>
      <td class={classes[2]}>{user}</td>
      <td class={classes[3]} title={address}>
        {address ?? '–'}
      </td>
      <td class={classes[4]}>{node}</td>
      <td class={classes[5]}>
        <Rate value={client.in} />
      </td>
      <td class={classes[6]}>
        <Rate value={client.out} />
      </td>
      <td class={classes[7]}>{waiting ? whole(waiting) : ''}</td>
    </tr>
  );
}

function Rate({ value }: { value: number | undefined }): JSX.Element {
  return <span class={value ? '' : 'dim'}>{value === undefined ? '' : short(value)}</span>;
}

function NoClient({ state }: { state: Overview }): JSX.Element {
  return (
    <>
      <Problems />
      <div class="first">
        <h1>No client is connected</h1>
        <FirstSteps state={state} />
      </div>
    </>
  );
}
