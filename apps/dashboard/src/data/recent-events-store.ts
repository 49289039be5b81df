// The most recent events, from the live stream.
import { signal } from '@preact/signals';
import type { BrokerEvent } from './api-types.js';
import { listen } from './live-stream.js';

const EVENTS_MAX = 50;

/** Newest first; undefined until the server has sent them. */
export const recentEvents = signal<readonly BrokerEvent[] | undefined>();
listen({
  events: ({ items }) => {
    const merged = new Map([...(recentEvents.value ?? []), ...items].map((event) => [event.id, event]));
    recentEvents.value = [...merged.values()]
      .sort((one, other) => Date.parse(other.lastOccurredAt) - Date.parse(one.lastOccurredAt))
      .slice(0, EVENTS_MAX);
  },
});
