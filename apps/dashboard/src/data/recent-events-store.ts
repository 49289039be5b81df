// The most recent events, from the live stream.
import { signal } from '@preact/signals';
import type { ApiEvent } from './api-types.js';
import { listen } from './live-stream.js';

const EVENTS_MAX = 50;

/** Newest first; undefined until the server has sent them. */
export const recentEvents = signal<readonly ApiEvent[] | undefined>();
listen({
  events: ({ items }) => {
    const merged = new Map([...(recentEvents.value ?? []), ...items].map((event) => [event.id, event]));
    recentEvents.value = [...merged.values()].sort((one, other) => other.lastMs - one.lastMs).slice(0, EVENTS_MAX);
  },
});
