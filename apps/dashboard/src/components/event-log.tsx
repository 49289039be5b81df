import type { JSX } from 'preact';
import type { ApiEvent, Events } from '../data/api-types.js';
import { clockTime } from '../format.js';
import { nowMs } from './current-time.js';

export function EventLog({ events }: { events: readonly ApiEvent[] }): JSX.Element {
  return (
    <ol class="log">
      {events.map((event) => (
        <li key={event.id}>
          <time>{clockTime(event.lastMs)}</time>
          <span title={event.say}>{event.say}</span>
        </li>
      ))}
    </ol>
  );
}

/** Shows how far back the events go. Otherwise an empty list would suggest that nothing ever happened. */
export function EventsSince({ events }: { events: Events }): JSX.Element {
  const { items, completeSinceMs, begins = [], missing } = events;
  const time = (atMs: number): string => clockTime(atMs, nowMs.value);
  const since = completeSinceMs === undefined ? undefined : time(completeSinceMs);
  const isEmpty = items.length === 0;
  return (
    <p class="dim">
      {isEmpty && (since ? `No events since ${since}. ` : 'No events are recorded. ')}
      {missing.map(({ node }) => `Node ${node} is not responding, so its events are missing. `)}
      {begins.map(({ node, atMs }) => `Node ${node} started at ${time(atMs)}. `)}
      {!isEmpty && since && missing.length === 0 && `Complete since ${since}. `}
      {since && 'Earlier events may have been discarded: each node stores up to 20,000, until it restarts.'}
    </p>
  );
}
