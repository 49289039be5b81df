import * as v1 from '../../api-schemas/index.js';
import type * as v2 from '../../api-schemas/v2/index.js';
import {
  CLIENT_STATES,
  deleteSession,
  disconnectClient,
  getClient,
  listClients,
  PEER_STATES,
} from '../../operations/clients.js';
import { getDiagnosis } from '../../operations/diagnosis.js';
import { rewindSession } from '../../operations/rewind.js';
import { describeState } from '../../peer-queries/status-descriptions.js';
import { toCursor, toMissing, toMs, toNext, toV1Payload, toV1ToDo, v1Route } from './adapter.js';
import { toV1Event } from './events.js';

const ORDERS = { in: 'publishedPerSecond', out: 'deliveredPerSecond', waiting: 'queuedMessages' } as const;
const RESULTS = { passed: 'yes', pending: 'waits', failed: 'no' } as const;

const toV1ClientRow = (client: v2.ClientSummary): v1.ClientRow => ({
  id: client.clientId,
  node: client.sessionNodeId,
  user: client.username,
  address: client.remoteAddress,
  mqtt: client.protocolVersion,
  state: PEER_STATES[client.deliveryState],
  say: describeState(client.deliveryState, client.queuedMessages),
  in: client.publishedPerSecond,
  out: client.deliveredPerSecond,
  waiting: client.queuedMessages,
  sinceMs: toMs(client.connectedAt ?? client.disconnectedAt),
});

export const toV1Client = ({ willMessage: will, ...client }: v2.Client): v1.Client => ({
  ...toV1ClientRow(client),
  keepAliveS: client.keepAliveSeconds,
  sessionEndsS: client.sessionExpirySeconds,
  subscriptions: client.subscriptions.map(({ topicFilter, qos, noLocal }) => ({ filter: topicFilter, qos, noLocal })),
  will: will && { ...will, payload: will.payload && toV1Payload(will.payload) },
  oldestMs: toMs(client.oldestQueuedMessageAt),
  events: client.recentEvents.map(toV1Event),
  missing: toMissing(client.unreachableNodes),
});

export function toV1Rewind(rewind: v2.Rewind): v1.Rewind {
  const { message, rewound, sessionNodeId, from, messageCount, messageCountIsExact, warnings } = rewind;
  const outcome = rewound ? 'rewound' : messageCount === 0 && messageCountIsExact ? 'unchanged' : 'dry-run';
  return {
    say: message,
    outcome,
    node: sessionNodeId,
    from,
    messages: messageCount,
    isCountComplete: messageCountIsExact,
    warnings,
  };
}

export const toV1Why = (diagnosis: v2.Diagnosis): v1.Why => ({
  say: diagnosis.message,
  steps: diagnosis.checks.map(({ result, name, message }) => ({ outcome: RESULTS[result], what: name, say: message })),
  todo: diagnosis.recommendations.map(toV1ToDo),
  happened: diagnosis.recentEvents.map(toV1Event),
  completeSinceMs: toMs(diagnosis.eventHistoryCompleteSince),
  missing: toMissing(diagnosis.unreachableNodes),
});

export const clientRoutes = [
  v1Route({
    method: 'GET',
    path: '/clients',
    role: 'view',
    summary: 'Lists clients and sessions',
    input: v1.ClientsQuery,
    output: v1.Clients,
    handle: async ({ matching, state, node, top, limit, after }, { run }) => {
      const { items, total, nextCursor, unreachableNodes } = await run(listClients, {
        search: matching,
        deliveryState: state && CLIENT_STATES[state],
        nodeId: node,
        sortBy: top && ORDERS[top],
        limit,
        cursor: toCursor(after),
      });
      return { items: items.map(toV1ClientRow), total, next: toNext(nextCursor), missing: toMissing(unreachableNodes) };
    },
  }),
  v1Route({
    method: 'GET',
    path: '/client',
    role: 'view',
    summary: 'Returns the details of a client',
    input: v1.ClientQuery,
    output: v1.Client,
    handle: async ({ id }, { run }) => toV1Client(await run(getClient, { clientId: id })),
  }),
  v1Route({
    method: 'DELETE',
    path: '/client',
    role: 'operate',
    summary: 'Disconnects a client',
    input: v1.EndClientQuery,
    output: v1.EndedClient,
    handle: async ({ id, session }, { run }) => ({
      say: (await run(session ? deleteSession : disconnectClient, { clientId: id })).message,
    }),
  }),
  v1Route({
    method: 'POST',
    path: '/client/rewind',
    role: 'operate',
    summary: 'Delivers past messages to a client again',
    input: v1.RewindRequest,
    output: v1.Rewind,
    handle: async ({ id, from, timeZone, stream, dryRun }, { run, preview }) => {
      const input = { clientId: id, from, timeZone, stream };
      return toV1Rewind(await (dryRun ? preview(rewindSession, input) : run(rewindSession, input)));
    },
  }),
  v1Route({
    method: 'POST',
    path: '/why',
    role: 'view',
    summary: 'Explains why a client receives no messages or is denied an action',
    input: v1.WhyRequest,
    output: v1.Why,
    fieldNames: { clientId: 'client' },
    handle: async ({ client, user, does, topic }, { run }) =>
      toV1Why(
        await run(getDiagnosis, { action: does === 'get' ? 'receive' : does, clientId: client, username: user, topic }),
      ),
  }),
];
