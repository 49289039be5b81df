import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type Column, DataTable } from '../components/data-table.js';
import { EventsSince } from '../components/event-log.js';
import { SegmentedControl } from '../components/segmented-control.js';
import { NameLink } from '../components/truncated-name.js';
import { get } from '../data/api-client.js';
import type { BrokerEvent, EventList, EventType } from '../data/api-types.js';
import { outage, subscribe } from '../data/live-stream.js';
import { recentEvents } from '../data/recent-events-store.js';
import { enumParam, link } from '../data/router.js';
import { clockSeconds } from '../format.js';

type Kind = 'all' | EventType;
const KINDS: readonly (readonly [Kind, string])[] = [
  ['all', 'All'],
  ['dropped', 'Dropped'],
  ['refused', 'Refused'],
  ['disconnectedByBroker', 'Closed'],
  ['limitReached', 'Limits'],
  ['topicSilent', 'Silent'],
  ['connected', 'Connected'],
];

const LABELS: Partial<Record<EventType, string>> = {
  disconnectedByBroker: 'closed',
  sessionTakenOver: 'taken over',
  sessionRewound: 'rewound',
  limitReached: 'limit',
  topicSilent: 'silent',
};

const PAGE_SIZE = 100;

export function Events(): JSX.Element {
  const [kind, setKind] = enumParam<Kind>('show', ['all', ...KINDS.map(([value]) => value)]);
  const [data, setData] = useState<EventList>();
  const [error, setError] = useState<string>();
  const newest = recentEvents.value?.[0]?.id;
  const isDown = outage.value !== undefined;
  useEffect(() => subscribe({ parts: ['events'] }), []);
  useEffect(() => setData(undefined), [kind]);
  // Refetch after a new event or an outage.
  useEffect(() => {
    const abort = new AbortController();
    const query = { limit: PAGE_SIZE, ...(kind !== 'all' && { type: kind }) };
    const show = (response: EventList): void => {
      setData(response);
      setError(undefined);
    };
    get<EventList>('/events', query, abort.signal).then(show, (failed) => {
      if (!abort.signal.aborted) setError(failed.message);
    });
    return () => abort.abort();
  }, [kind, newest, isDown]);
  const more = async (): Promise<void> => {
    if (!data?.nextCursor) return;
    const query = { limit: PAGE_SIZE, cursor: data.nextCursor, ...(kind !== 'all' && { type: kind }) };
    await get<EventList>('/events', query).then(
      (older) => setData((shown) => (shown === data ? { ...older, items: [...data.items, ...older.items] } : shown)),
      (failed: Error) => setError(failed.message),
    );
  };
  return (
    <>
      <div class="title">
        <h1>Events</h1>
        <a href={link('clients')}>Back to clients</a>
      </div>
      <SegmentedControl label="Kind" choices={KINDS} chosen={kind} onPick={setKind} />
      {error && <p class="lost-t">{error}</p>}
      {data && <EventTable events={data.items} />}
      <div class="row after">
        {data?.nextCursor && (
          <button type="button" onClick={more}>
            Older events
          </button>
        )}
        {data && <EventsSince events={data} />}
      </div>
    </>
  );
}

const COLUMNS: readonly Column<BrokerEvent>[] = [
  { name: 'Time', class: 'dim', isLabelled: true, cell: ({ lastOccurredAt }) => clockSeconds(lastOccurredAt) },
  { name: 'Kind', cell: ({ type }) => LABELS[type] ?? type },
  {
    name: 'Client',
    class: 'who',
    cell: ({ clientId: id }) => id !== undefined && <NameLink text={id} href={link('clients', { id })} />,
  },
  { name: 'Description', isLabelled: false, cell: (event) => <Description event={event} /> },
];

export const EventTable = ({ events }: { events: readonly BrokerEvent[] }): JSX.Element => (
  <DataTable class="stack brief" columns={COLUMNS} items={events} keyOf={({ id }) => id} />
);

const Description = ({ event }: { event: BrokerEvent }): JSX.Element => (
  <>
    {event.message} {event.type === 'topicSilent' && <a href={link('watch')}>Show topics</a>}
    {event.type !== 'topicSilent' && event.topic !== undefined && <a href={troubleshootLink(event)}>Troubleshoot</a>}
  </>
);

const troubleshootLink = ({ clientId, type, topic }: BrokerEvent): string =>
  link('why', {
    client: clientId,
    action: type === 'refused' || type === 'limitReached' ? 'publish' : 'receive',
    topic,
  });
