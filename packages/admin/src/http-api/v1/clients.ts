import * as v1 from '../../api-schemas/index.js';
import type * as v2 from '../../api-schemas/v2/index.js';
import { deleteSession, disconnectClient, getClient, listClients } from '../../operations/clients.js';
import { getDiagnosis } from '../../operations/diagnosis.js';
import { CLIENT_ORDERS, CLIENT_STATES } from '../../operations/peer-names.js';
import { rewindSession } from '../../operations/rewind.js';
import { describeState } from '../../peer-queries/status-descriptions.js';
import { toCursor, toDone, toMissing, toMs, toV1Page, toV1Payload, toV1ToDo, v1Route } from './adapter.js';
import { toV1Event } from './events.js';

const RESULTS = { passed: 'yes', pending: 'waits', failed: 'no' } as const;

const toV1ClientRow = (client: v2.ClientSummary): v1.ClientRow => ({
  id: client.clientId,
  node: client.sessionNodeId,
  user: client.username,
  address: client.remoteAddress,
  mqtt: client.protocolVersion,
  state: CLIENT_STATES.toPeer[client.deliveryState],
  say: describeState(client.deliveryState, client.queuedMessages, { isExact: client.queuedMessagesIsExact === true }),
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
  const { message, rewound, sessionNodeId: node, from, messageCount: messages, messageCountIsExact, warnings } = rewind;
  const outcome = rewound ? 'rewound' : messages === 0 && messageCountIsExact ? 'unchanged' : 'dry-run';
  return { say: message, outcome, node, from, messages, isCountComplete: messageCountIsExact, warnings };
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
  v1Route('GET /clients', listClients, {
    input: v1.ClientsQuery,
    output: v1.Clients,
    handle: async ({ matching, state, node, top, limit, after }, run) => {
      const page = await run({
        search: matching,
        deliveryState: state && CLIENT_STATES.toV2[state],
        nodeId: node,
        sortBy: top && CLIENT_ORDERS.toV2[top],
        limit,
        cursor: toCursor(after),
      });
      return { ...toV1Page(page, toV1ClientRow), total: page.total };
    },
  }),
  v1Route('GET /client', getClient, {
    input: v1.ClientQuery,
    output: v1.Client,
    handle: async ({ id }, run) => toV1Client(await run({ clientId: id })),
  }),
  v1Route('DELETE /client', disconnectClient, {
    summary: 'Disconnects a client',
    input: v1.EndClientQuery,
    output: v1.EndedClient,
    handle: ({ id, session }, _, { run }) =>
      run(session ? deleteSession : disconnectClient, { clientId: id }).then(toDone),
  }),
  v1Route('POST /client/rewind', rewindSession, {
    input: v1.RewindRequest,
    output: v1.Rewind,
    handle: async ({ id, from, timeZone, stream, dryRun }, _, { run, preview }) => {
      const input = { clientId: id, from, timeZone, stream };
      return toV1Rewind(await (dryRun ? preview(rewindSession, input) : run(rewindSession, input)));
    },
  }),
  v1Route('POST /why', getDiagnosis, {
    input: v1.WhyRequest,
    output: v1.Why,
    fieldNames: { clientId: 'client' },
    handle: async ({ client, user, does, topic }, run) =>
      toV1Why(await run({ action: does === 'get' ? 'receive' : does, clientId: client, username: user, topic })),
  }),
];
