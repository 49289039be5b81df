import { type ApiEvent, Events, EventsQuery } from '../../api-schemas/index.js';
import type { BrokerEvent, EventList } from '../../api-schemas/v2/index.js';
import { listEvents } from '../../operations/events.js';
import { EVENT_TYPES } from '../../operations/peer-names.js';
import { toCursor, toMissing, toMs, toNext, v1Route } from './adapter.js';

export const toV1Event = (event: BrokerEvent): ApiEvent => ({
  id: event.id,
  atMs: Date.parse(event.firstOccurredAt),
  lastMs: Date.parse(event.lastOccurredAt),
  count: event.occurrences,
  kind: EVENT_TYPES.toPeer[event.type] ?? 'closed', // a command may reach a later version, which has more types
  node: event.nodeId,
  client: event.clientId,
  user: event.username,
  address: event.remoteAddress,
  topic: event.topic,
  reason: event.reason ?? event.details,
  say: event.message,
});

export const toV1Begins = (nodes: EventList['recentlyStartedNodes']) =>
  nodes.map(({ nodeId, startedAt }) => ({ node: nodeId, atMs: Date.parse(startedAt) }));

const toV1Events = (page: EventList): Events => ({
  items: page.items.map(toV1Event),
  next: toNext(page.nextCursor)?.split(':')[0],
  begins: page.recentlyStartedNodes.length === 0 ? undefined : toV1Begins(page.recentlyStartedNodes),
  completeSinceMs: toMs(page.historyCompleteSince),
  missing: toMissing(page.unreachableNodes),
});

export const eventsRoute = v1Route('GET /events', listEvents, {
  input: EventsQuery,
  output: Events,
  handle: async ({ client, topic, kind, limit, after }, run) => {
    const cursor = toCursor(after?.toString());
    const type = kind && EVENT_TYPES.toV2[kind];
    return toV1Events(await run({ clientId: client, topicFilter: topic, type, limit, cursor }));
  },
});
