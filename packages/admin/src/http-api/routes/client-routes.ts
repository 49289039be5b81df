// GET /clients, GET /client, DELETE /client, GET /events.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { MissingNode, UnreachableNode } from '@robustmq/roles';
import type { Clock } from '@robustmq/stdx/clock';
import {
  type ApiEvent,
  Client,
  ClientQuery,
  type ClientRow,
  Clients,
  ClientsQuery,
  EarlierEventKind,
  EndClientQuery,
  EndedClient,
  Events,
  EventsQuery,
} from '../../api-schemas/index.js';
import { clientDisconnected } from '../../operations/audit-messages.js';
import { OperationError } from '../../operations/operation-error.js';
import { addKickBan, KICK_MS } from '../../operations/temporary-kick-ban.js';
import type { ClusterQueries } from '../../peer-queries/peer-query-fan-out.js';
import type { Input, QueryResult } from '../../peer-queries/peer-query-schemas.js';
import { describeState, eventOf } from '../../peer-queries/status-descriptions.js';
import { type ApiRoute, route } from './legacy-route.js';

const EVENTS_OF_CLIENT_MAX = 20;
/** The MQTT session expiry interval that means "never". */
const NEVER = 0xffff_ffff;

export interface ClientDeps {
  readonly cluster: ClusterQueries;
  readonly clock: Clock;
  /** Errors: UNAVAILABLE. */
  readonly meta: () => MetaClient;
}

export function clientRoutes({ cluster, clock, meta }: ClientDeps): ApiRoute[] {
  return [
    route({
      method: 'GET',
      path: '/clients',
      role: 'view',
      about: 'Lists clients and sessions',
      input: ClientsQuery,
      output: Clients,
      answer: async ({ node: only, top, ...query }) => {
        const { answers, missing } = await cluster.query('clients', { ...query, top });
        const meant = answers.filter(({ node }) => only === undefined || node === only);
        const rows = meant.flatMap(({ node, clients }) => clients.map((client) => rowOf(client, node)));
        const byId = (a: ClientRow, b: ClientRow) => (a.id < b.id ? -1 : 1);
        rows.sort(top === undefined ? byId : (a, b) => (b[top] ?? 0) - (a[top] ?? 0) || byId(a, b));
        const items = rows.slice(0, query.limit);
        const isMore = rows.length > items.length || meant.some(({ clients }) => clients.length === query.limit);
        const next = top === undefined && isMore ? items.at(-1)?.id : undefined;
        const total = meant.reduce((sum, response) => sum + response.total, 0);
        return { items, total, ...(next === undefined ? {} : { next }), missing: [...missing] };
      },
    }),
    route({
      method: 'GET',
      path: '/client',
      role: 'view',
      about: 'Returns the details of a client',
      input: ClientQuery,
      output: Client,
      answer: async ({ id }, { role }) => {
        const [found, happened] = await Promise.all([
          findClient(cluster, id),
          findEvents(cluster, { client: id, limit: EVENTS_OF_CLIENT_MAX }),
        ]);
        const { client, node, missing } = found;
        if (client === undefined || node === undefined) throw noClient(id, missing);
        const { expirySeconds, keepAliveS, oldestMs, subscriptions, will, ...row } = client;
        return {
          ...rowOf(row, node),
          keepAliveS,
          oldestMs,
          subscriptions,
          events: happened.items,
          missing: [...missing],
          sessionEndsS: expirySeconds === NEVER ? null : expirySeconds,
          ...(will === undefined ? {} : { will: role === 'view' ? { ...will, payload: undefined } : will }),
        };
      },
    }),
    disconnectRoute({ cluster, clock, meta }),
    route({
      method: 'GET',
      path: '/events',
      role: 'view',
      about: 'Lists events, newest first',
      input: EventsQuery,
      output: Events,
      answer: async ({ after, ...query }) =>
        findEvents(
          cluster,
          { ...query, ...(after === undefined ? {} : { beforeMs: after }) },
          await cluster.offlineBrokers(),
        ),
    }),
  ];
}

function disconnectRoute({ cluster, clock, meta }: ClientDeps): ApiRoute {
  return route({
    method: 'DELETE',
    path: '/client',
    role: 'operate',
    about: 'Disconnects a client',
    input: EndClientQuery,
    output: EndedClient,
    changes: clientDisconnected,
    answer: async ({ id, session }) => {
      const { client, node: owner, missing } = await findClient(cluster, id);
      if (client === undefined) throw noClient(id, missing);
      const isOffline = client.state === 'away';
      if (!isOffline) await addKickBan(id, meta(), clock); // otherwise most clients reconnect at once
      const ended = await cluster.query('end client', { id, session });
      const failed = ended.missing.find(({ node }) => node === owner);
      if (failed)
        throw new OperationError(
          'NODE_UNAVAILABLE',
          `Node ${failed.node}, which has ${id}, did not confirm the request: ${failed.reason}.`,
        );
      const gone = session ? ' Its session and queued messages are deleted.' : '';
      if (isOffline) return { say: `${id} was offline.${gone}` };
      return { say: `${id} is disconnected.${gone} It can reconnect after ${KICK_MS / 1000} seconds.` };
    },
  });
}

type FoundClient = NonNullable<QueryResult<'client'>['client']>;

/** Finds a client. A migrating session may be on several nodes; the node with the connection is preferred. */
export async function findClient(
  cluster: ClusterQueries,
  id: string,
): Promise<{ readonly client?: FoundClient; readonly node?: number; readonly missing: readonly MissingNode[] }> {
  const { answers, missing } = await cluster.query('client', { id });
  const found = answers.flatMap(({ node, client }) => (client === undefined ? [] : [{ node, client }]));
  return { ...(found.find(({ client }) => client.state !== 'away') ?? found[0]), missing };
}

/** Returns events, newest first. `next` is the time from which to page backward. `offline` nodes count as missing. */
export async function findEvents(
  cluster: ClusterQueries,
  query: Input<'events'>,
  offline: readonly UnreachableNode[] = [],
): Promise<Events> {
  const { kind: only } = query;
  const kinds = { kind: EarlierEventKind.safeParse(only).data, anyKind: only ?? 'all' } as const;
  const { answers, missing } = await cluster.query('events', { ...query, ...kinds });
  const all = answers.flatMap(({ node, events }) =>
    events.filter(({ kind }) => kind === (only ?? kind)).map((event) => eventOf(event, node)),
  );
  const items: ApiEvent[] = all.sort((one, other) => other.lastMs - one.lastMs).slice(0, query.limit);
  const next = items.length === query.limit ? items.at(-1)?.lastMs : undefined;
  const request = new Set([...answers, ...missing].map(({ node }) => node));
  const gone = offline.flatMap(({ node, since }) =>
    request.has(node) ? [] : [{ node, reason: `it has been offline since ${since}, so its events are not known` }],
  );
  const oldestMs = Math.min(...items.map(({ atMs }) => atMs));
  const begins = answers.flatMap(({ node, sinceMs = 0 }) => (sinceMs > oldestMs ? [{ node, atMs: sinceMs }] : []));
  // Nodes of earlier versions do not report how far back their events go.
  const completeSinceMs = Math.max(...answers.map((response) => response.completeSinceMs ?? Number.NaN));
  return {
    items,
    ...(next === undefined ? {} : { next: String(next) }),
    ...(begins.length === 0 ? {} : { begins }),
    ...(Number.isFinite(completeSinceMs) ? { completeSinceMs } : {}),
    missing: [...missing, ...gone],
  };
}

function rowOf(client: QueryResult<'clients'>['clients'][number], node: number): ClientRow {
  const { state, waiting } = client;
  return { ...client, node, say: describeState(state, waiting) };
}

function noClient(id: string, missing: readonly MissingNode[]): OperationError {
  const silent = missing.map(({ node }) => `node ${node}`).join(', ');
  const unless = silent === '' ? '' : `, unless it is on ${silent}, which did not respond`;
  return new OperationError('CLIENT_NOT_FOUND', `${JSON.stringify(id)} is not connected and has no session${unless}.`, {
    hint: 'Check its events for earlier activity.',
  });
}
