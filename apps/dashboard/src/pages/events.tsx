import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { EventsSince } from '../components/event-log.js';
import { Problems } from '../components/problem-banner.js';
import { SegmentedControl } from '../components/segmented-control.js';
import { Name } from '../components/truncated-name.js';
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
    const older = await get<EventList>('/events', query);
    setData({ ...older, items: [...data.items, ...older.items] });
  };
  return (
    <>
      <Problems />
      <div class="title">
        <h1>Events</h1>
        <a href={link('clients')}>Back to clients</a>
      </div>
      <SegmentedControl label="Kind" choices={KINDS} chosen={kind} onPick={setKind} />
      {error && <p class="lost-t">{error}</p>}
      {data && data.items.length > 0 && <EventTable events={data.items} />}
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

export function EventTable({ events }: { events: readonly BrokerEvent[] }): JSX.Element {
  return (
    <table class="stack brief">
      <thead>
        <tr>
          <th scope="col">Time</th>
          <th scope="col">Kind</th>
          <th scope="col">Client</th>
          <th scope="col">Description</th>
        </tr>
      </thead>
      <tbody>
        {events.map((event) => (
          <tr key={event.id}>
            <td class="dim" data-t="Time">
              {clockSeconds(event.lastOccurredAt)}
            </td>
            <td data-t="Kind">{LABELS[event.type] ?? event.type}</td>
            <td data-t="Client" class="who">
              {event.clientId !== undefined && (
                <a href={link('clients', { id: event.clientId })}>
                  <Name text={event.clientId} />
                </a>
              )}
            </td>
            <td>
              {event.message} {event.type === 'topicSilent' && <a href={link('watch')}>Show topics</a>}
              {event.type !== 'topicSilent' && event.topic !== undefined && (
                <a href={troubleshootLink(event)}>Troubleshoot</a>
              )}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

const troubleshootLink = ({ clientId, type, topic }: BrokerEvent): string =>
  link('why', {
    client: clientId,
    action: type === 'refused' || type === 'limitReached' ? 'publish' : 'receive',
    topic,
  });
