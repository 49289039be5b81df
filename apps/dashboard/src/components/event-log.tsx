import type { JSX } from 'preact';
import type { BrokerEvent, EventList } from '../data/api-types.js';
import { clockTime } from '../format.js';
import { nowMs } from './current-time.js';
import { withHost } from './node-name.js';

export function EventLog({ events }: { events: readonly BrokerEvent[] }): JSX.Element {
  return (
    <ol class="log">
      {events.map((event) => (
        <li key={event.id}>
          <time>{clockTime(event.lastOccurredAt)}</time>
          <span title={event.message}>{event.message}</span>
        </li>
      ))}
    </ol>
  );
}

/** Shows how far back the events go. Otherwise an empty list would suggest that nothing ever happened. */
export function EventsSince({ events }: { events: EventList }): JSX.Element {
  const { items, historyCompleteSince, recentlyStartedNodes, unreachableNodes } = events;
  const time = (at: string): string => clockTime(at, nowMs.value);
  const since = historyCompleteSince === undefined ? undefined : time(historyCompleteSince);
  const isEmpty = items.length === 0;
  return (
    <p class="dim">
      {unreachableNodes.map(({ nodeId }) => `Node ${withHost(nodeId)} is not responding, so its events are missing. `)}
      {isEmpty &&
        `No events ${since ? `since ${since}` : 'are recorded'}${unreachableNodes.length > 0 ? ' on the other nodes' : ''}. `}
      {recentlyStartedNodes.map(({ nodeId, startedAt }) => `Node ${withHost(nodeId)} started at ${time(startedAt)}. `)}
      {!isEmpty && since && unreachableNodes.length === 0 && `Complete since ${since}. `}
      {since && 'Earlier events may have been discarded: each node stores up to 20,000, until it restarts.'}
    </p>
  );
}
