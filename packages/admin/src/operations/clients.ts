import { MetaError } from '@robustmq/meta-raft/client';
import { isBridge } from '@robustmq/mqtt-broker/access';
import { sessionsPrefix } from '@robustmq/mqtt-broker/cluster';
import { limitedSignal } from '@robustmq/node-runtime';
import type { MissingNode } from '@robustmq/roles';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import * as z from 'zod';
import { clientId, nodeId, PAGE, toTimestamp, toUnreachableNodes } from '../api-schemas/common-fields.js';
import {
  Client,
  ClientList,
  ClientState,
  type ClientSummary,
  type Result,
  Session,
  SessionList,
} from '../api-schemas/index.js';
import { type PeerQueryFanOut, unsearchedNodes, withoutStandbys } from '../peer-queries/peer-query-fan-out.js';
import type { QueryResult } from '../peer-queries/peer-query-schemas.js';
import { describeMissing, plural } from '../peer-queries/status-descriptions.js';
import { deleteBridgeQueue } from './bridges.js';
import { findEvents } from './events.js';
import {
  describeQueued,
  findShareGroups,
  previewSessionDeletion,
  withCounts,
  withDisconnect,
} from './message-deletion.js';
import { type Caller, type Context, defineOperation, payloadReaderOf } from './operation.js';
import { invalidField, OperationError } from './operation-error.js';
import { decodeCursor, encodeCursor } from './paging.js';
import { fromPeerPayload } from './payloads.js';
import { CLIENT_ORDERS, CLIENT_STATES } from './peer-names.js';
import { checkRole } from './run-operation.js';
import { deleteSessions } from './session-pruning.js';
import { releaseSessions } from './session-release.js';
import { addKickBan, KICK_MS } from './temporary-kick-ban.js';

const RECENT_EVENTS_MAX = 20;
/** Short, because the dashboard polls a client. */
const GROUP_COUNT_MS_MAX = 200;
const RECORD_MS_MAX = 1_000;
/** The MQTT session expiry interval that means "never". */
const NEVER = 0xffff_ffff;

export const listClients = defineOperation({
  summary: 'Lists connected clients and offline sessions',
  method: 'GET',
  path: '/clients',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({
    search: z.string().max(1024).default('').describe('A part of the client id, user name or address.'),
    connected: z.boolean().optional(),
    deliveryState: ClientState.optional(),
    nodeId: nodeId.optional(),
    sortBy: z
      .enum(['publishedPerSecond', 'deliveredPerSecond', 'queuedMessages'])
      .optional()
      .describe('Returns one page with the highest values. By default, the list is sorted by client id.'),
    ...PAGE,
  }),
  output: ClientList,
  run: async ({ search, connected, deliveryState: state, nodeId: only, sortBy, limit, cursor }, { cluster }) => {
    const query = { matching: search, top: sortBy && CLIENT_ORDERS.toPeer[sortBy], after: decodeCursor(cursor), limit };
    if (connected !== undefined && state !== undefined && connected === (state === 'offline'))
      throw invalidField('deliveryState', `contradicts connected=${connected}`);
    // The query filters by one state only.
    const isAny = state !== undefined || connected === undefined;
    const states = isAny ? [state] : ClientState.options.filter((one) => connected === (one !== 'offline'));
    const results = await Promise.all(
      states.map((one) => cluster.query('clients', { ...query, state: one && CLIENT_STATES.toPeer[one] })),
    );
    const answers = results.flatMap((result) => result.answers).filter(({ node }) => node === (only ?? node));
    const found = answers.flatMap(({ node, clients }) => clients.map((client) => toSummary(client, node)));
    const byId = (a: ClientSummary, b: ClientSummary) => (a.clientId < b.clientId ? -1 : 1);
    found.sort(sortBy === undefined ? byId : (a, b) => (b[sortBy] ?? 0) - (a[sortBy] ?? 0) || byId(a, b));
    const last = sortBy === undefined ? found[limit - 1] : undefined;
    return {
      items: found.slice(0, limit),
      nextCursor: last && encodeCursor(last.clientId),
      total: answers.reduce((sum, { total }) => sum + total, 0),
      unreachableNodes: toUnreachableNodes(results.flatMap(({ missing }) => missing)),
    };
  },
});

export const getClient = defineOperation({
  summary: 'Returns a client with its subscriptions and recent events',
  method: 'GET',
  path: '/clients/{clientId}',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({ clientId }),
  output: Client,
  run: async ({ clientId: id }, context) => {
    const { cluster, caller } = context;
    const [{ client, node, missing }, events] = await Promise.all([
      requireClient(context, id),
      findEvents(cluster, { client: id, limit: RECENT_EVENTS_MAX, reader: payloadReaderOf(caller) }),
    ]);
    const { expirySeconds, keepAliveS, oldestMs, subscriptions, will } = client;
    const names = subscriptions.map(({ filter }) => filter).filter((filter) => filter.startsWith('$share/'));
    const groups = await findShareGroups({ names, budgetMs: GROUP_COUNT_MS_MAX }, cluster);
    const backlogs = new Map(groups?.map((group) => [group.name, group]));
    return {
      ...toSummary(client, node),
      keepAliveSeconds: keepAliveS,
      payloadWaits: client.payloadWaits?.map(({ sinceMs, ...wait }) => ({ ...wait, startedAt: toTimestamp(sinceMs) })),
      sessionExpirySeconds: expirySeconds === NEVER ? null : expirySeconds,
      inflightMessages: client.inflight,
      oldestQueuedMessageAt: toTimestamp(oldestMs),
      subscriptions: subscriptions.map(({ filter, qos, noLocal }) => ({
        topicFilter: filter,
        qos,
        noLocal,
        groupQueuedMessages: backlogs.get(filter)?.messages,
        groupQueuedMessagesIsExact: backlogs.get(filter)?.isExact,
      })),
      willMessage: will && { ...will, payload: caller.role === 'view' ? undefined : fromPeerPayload(will.payload) },
      recentEvents: events.items,
      unreachableNodes: toUnreachableNodes(missing),
    };
  },
});

export const disconnectClient = defineOperation({
  summary: 'Disconnects a client. A persistent session is kept',
  method: 'DELETE',
  path: '/clients/{clientId}',
  role: 'operate',
  needs: 'cluster',
  input: z.strictObject({ clientId }),
  preview: async ({ clientId: id }, context) => {
    const { state } = (await requireClient(context, id)).client;
    if (state === 'away') return { message: `${id} is offline, so nothing would change.`, wouldDelete: {} };
    const preview = { message: `${id} would be disconnected.`, wouldDelete: {} };
    return withDisconnect(preview, { kind: 'client', value: id }, context);
  },
  run: ({ clientId: id }, context) => endClient(id, 'connection', context),
  audit: ({ clientId: id }) => `disconnected the client ${id}`,
});

const listSessions = defineOperation({
  summary: 'Lists the sessions of connected and offline clients',
  method: 'GET',
  path: '/sessions',
  role: 'view',
  needs: 'cluster',
  input: listClients.input.pick({ search: true, connected: true, limit: true, cursor: true }),
  output: SessionList,
  run: async (input, context) => SessionList.parse(await listClients.run(input, context)), // drops the other fields
});

const getSession = defineOperation({
  summary: 'Returns the session of a client, with its subscriptions',
  method: 'GET',
  path: '/sessions/{clientId}',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({ clientId }),
  output: Session,
  run: async (input, context) => Session.parse(await getClient.run(input, context)), // drops the other fields
});

export const deleteSession = defineOperation({
  summary:
    'Deletes the session of a client, with its subscriptions and queued messages; that of a bridge requires admin',
  method: 'DELETE',
  path: '/sessions/{clientId}',
  role: 'operate',
  needs: 'cluster',
  input: z.strictObject({ clientId }),
  preview: async ({ clientId: id }, context) => {
    checkMayDelete(id, context.caller);
    const { client, node } = await requireClient(context, id);
    const deletion = await previewSessionDeletion({ clientId: id, node, queued: client.waiting }, context.cluster);
    const counts = { ...deletion.counts, subscriptions: client.subscriptions.length };
    const contents = `${plural(counts.subscriptions, 'subscription')} and ${describeQueued(counts.queuedMessages, deletion.isExact)}`;
    const message = `The session of ${id} would be deleted, with ${contents}.${client.state === 'away' ? '' : ' The client would be disconnected.'}`;
    return withCounts({ message, wouldDelete: { sessions: 1 } }, { ...deletion, counts });
  },
  run: async ({ clientId: id }, context) => {
    checkMayDelete(id, context.caller);
    return endClient(id, 'session', context);
  },
  audit: ({ clientId: id }) => `deleted the session of the client ${id}`,
});

export const clientOperations = {
  listClients,
  getClient,
  disconnectClient,
  listSessions,
  getSession,
  deleteSession,
  deleteSessions,
  releaseSessions,
};

/** The session of a bridge is its queue. Errors: PERMISSION_DENIED. */
function checkMayDelete(id: string, caller: Caller): void {
  if (isBridge(id)) checkRole(deleteBridgeQueue.role, caller);
}

/** Errors: CLIENT_NOT_FOUND, NODE_UNAVAILABLE. */
async function endClient(id: string, what: 'connection' | 'session', context: Context<'cluster'>): Promise<Result> {
  const { cluster, clock, meta } = context;
  const found = await findClient(cluster, id);
  // A ban also reaches a node that follows the metadata but does not respond.
  if (!found.client && what === 'connection' && withoutStandbys(found.missing).length > 0) {
    await addKickBan(id, await meta(), clock);
    await context.audit(`tried to disconnect the client ${id}, which no responding node has`);
  }
  const { client, node: owner } = await assertFound(id, found, context);
  const isOffline = client.state === 'away';
  if (!isOffline) await addKickBan(id, await meta(), clock); // otherwise most clients reconnect at once
  const { missing } = await cluster.query('end client', { id, session: what === 'session' });
  const failed = missing.find(({ node }) => node === owner);
  if (failed) {
    await context.audit(`tried to end the ${what} of the client ${id}, which node ${owner} did not confirm`);
    const detail = `Node ${owner}, which has ${id}, did not confirm the request: ${failed.reason}.`;
    throw new OperationError('NODE_UNAVAILABLE', detail);
  }
  const deleted = what === 'session' ? ' Its session and queued messages are deleted.' : '';
  if (isOffline) return { message: `${id} was offline.${deleted}` };
  return { message: `${id} is disconnected.${deleted} It can reconnect after ${KICK_MS / 1000} seconds.` };
}

export type FoundClient = NonNullable<QueryResult<'client'>['client']>;

export interface ClientLookup {
  readonly client?: FoundClient;
  readonly node?: number;
  readonly missing: readonly MissingNode[];
  /** The nodes among `missing` that may have sessions. */
  readonly mayBeOn: readonly MissingNode[];
}

/** Finds a client. A migrating session may be on several nodes; the node with the connection is preferred. */
export async function findClient(cluster: PeerQueryFanOut, id: string): Promise<ClientLookup> {
  const { answers, missing } = await cluster.query('client', { id });
  const found = answers.flatMap(({ node, client }) => (client === undefined ? [] : [{ node, client }]));
  return {
    ...(found.find(({ client }) => client.state !== 'away') ?? found[0]),
    missing,
    mayBeOn: unsearchedNodes({ answers, missing }),
  };
}

/** Errors: CLIENT_NOT_FOUND, NODE_UNAVAILABLE. */
export async function requireClient(context: Context<'cluster'>, id: string) {
  return assertFound(id, await findClient(context.cluster, id), context);
}

/** Checks that a session that no responding node has does not exist. Errors: NODE_UNAVAILABLE. */
export async function assertNoSession(
  id: string,
  mayBeOn: readonly MissingNode[],
  context: Context<'metadata'>,
): Promise<void> {
  const doubt = await whySessionMayExist(id, mayBeOn, context);
  if (doubt !== undefined) throw new OperationError('NODE_UNAVAILABLE', doubt, { retryAfterSeconds: 2 });
}

/** For a session that no responding node has. Returns undefined only if the brokers and the metadata all deny it. */
export async function whySessionMayExist(
  id: string,
  mayBeOn: readonly MissingNode[],
  { meta, clock }: Context<'metadata'>,
): Promise<string | undefined> {
  const name = JSON.stringify(shortText(id));
  const unknown = `It is unknown whether ${name} has a session.`;
  if (mayBeOn.length > 0) return unknown + describeMissing(mayBeOn);
  // A node that has stopped is not queried, and its sessions take a while to reach another one.
  const limit = limitedSignal({ afterMs: RECORD_MS_MAX, clock });
  try {
    const record = await (await meta()).get(sessionsPrefix() + id, { signal: limit.signal });
    return record && `The session of ${name} is stored, but no node has taken it over yet.`;
  } catch (error) {
    if (error instanceof MetaError && error.code === 'TOO_LARGE') return undefined; // no record can have this key
    return `${unknown} No broker has it, and the metadata service did not respond.`;
  } finally {
    limit.end();
  }
}

async function assertFound(id: string, { client, node, missing, mayBeOn }: ClientLookup, context: Context<'metadata'>) {
  if (client !== undefined && node !== undefined) return { client, node, missing };
  await assertNoSession(id, mayBeOn, context);
  throw new OperationError('CLIENT_NOT_FOUND', `${JSON.stringify(id)} is not connected and has no session.`, {
    hint: 'Check its events for earlier activity.',
  });
}

function toSummary(client: QueryResult<'clients'>['clients'][number], node: number): ClientSummary {
  const connected = client.state !== 'away';
  return {
    clientId: client.id,
    username: client.user,
    sessionNodeId: node,
    connected,
    deliveryState: CLIENT_STATES.toApi[client.state],
    remoteAddress: client.address,
    protocolVersion: client.mqtt,
    [connected ? 'connectedAt' : 'disconnectedAt']: toTimestamp(client.sinceMs),
    queuedMessages: client.waiting,
    queuedMessagesIsExact: client.isWaitingExact ?? client.waiting === 0,
    publishedPerSecond: client.in,
    deliveredPerSecond: client.out,
    isThrottled: client.isThrottled,
  };
}
