// Serves the dashboard's static files, and the HTTP API that the dashboard and the CLI use.

import type { IncomingMessage } from 'node:http';
import type { RunningBroker } from '@robustmq/mqtt-broker';
import type { HttpHandler } from '@robustmq/node-runtime';
import { addressesOf, type Node, runningBroker } from '@robustmq/roles';
import * as z from 'zod';
import { LivePong, LiveQuery, LiveStream, Overview, OverviewQuery } from '../api-schemas/index.js';
import { AuditLog } from '../operations/audit-log.js';
import { ApiFailure } from './api-error.js';
import { type ApiRoute, route, serveApi } from './api-server.js';
import { diagnosisRoute } from './client-diagnosis.js';
import { LiveStreams } from './event-stream.js';
import { streamSources } from './event-stream-sources.js';
import { flowRoute } from './flow-diagram-route.js';
import { type Identity, LoginSessions } from './login-sessions.js';
import { MassDisconnects } from './mass-disconnect-detector.js';
import { describeApi, withOpenApi } from './openapi.js';
import { overview } from './overview.js';
import type { ClusterQueries } from './peer-query-fan-out.js';
import { accessRoutes } from './routes/access-routes.js';
import { bridgeRetryRoutes } from './routes/bridge-retry-routes.js';
import { bridgeRoute } from './routes/bridge-route.js';
import { clientRoutes } from './routes/client-routes.js';
import { createLoginApi } from './routes/login-routes.js';
import { nodeRoutes } from './routes/node-routes.js';
import { retainedRoutes } from './routes/retained-routes.js';
import { rewindRoute } from './routes/rewind-route.js';
import { silentRoutes } from './routes/silent-routes.js';
import { topicRoutes } from './routes/topic-routes.js';
import { traceRoutes } from './routes/trace-routes.js';
import { servePages } from './static-files.js';
import { historyRoute } from './topic-history.js';

export interface Dashboard {
  /** Handles the dashboard and API paths. */
  readonly handler: HttpHandler;
  /** Returns the authenticated user, or undefined if the request has no login. Errors: ApiFailure; MetaError. */
  readonly identify: (request: IncomingMessage) => Promise<Identity | undefined>;
}

const NO_DASHBOARD: Dashboard = { handler: async () => false, identify: async () => undefined };

export function serveDashboard(node: Node, cluster: ClusterQueries): Dashboard {
  const { app, config, clock, log } = node;
  if (config.http.login === 'off') return NO_DASHBOARD;
  const { routes, identify, changes } = createApi(node, cluster);
  const api = serveApi(routes, {
    program: app.name,
    clock,
    log: log.child({ part: 'dashboard' }),
    hosts: [config.advertise_host, ...config.http.hosts],
    identify,
    recordChange: (change) => changes().add(change),
  });
  const pages = servePages(app.pages ?? []);
  return {
    handler: async (request, response) => (await api(request, response)) || (await pages(request, response)),
    identify,
  };
}

/** The source of docs/reference/http-api.md. It calls no route, so `node` need not be running. */
export function openApiDocument(node: Node, cluster: ClusterQueries): object {
  return describeApi(createApi(node, cluster).routes, node.app.version);
}

function createApi(node: Node, cluster: ClusterQueries) {
  const { app, config, clock, facts, context, recoveryRequested } = node;
  const silentNodes = async () => (await facts.silentNodes?.list()) ?? [];
  let known: LoginSessions | undefined;
  const meta = () => {
    if (facts.meta === undefined) throw notReady('The metadata is not available yet.');
    return facts.meta;
  };
  const logins = () => {
    known ??= new LoginSessions(meta(), clock);
    return known;
  };
  const changes = () => new AuditLog(meta(), clock);
  const { routes: loginRoutes, identify } = createLoginApi({ config, version: app.version, clock, logins });
  const ofCluster = {
    program: app.name,
    config,
    addresses: () => addressesOf(node),
    cluster,
    wallTime: () => clock.wallTime(),
    disconnects: new MassDisconnects(cluster),
    silentNodes,
    health: () => facts.clusterHealth,
    backups: async () => await facts.backups?.report(),
  };
  const stopping = AbortSignal.any([context.stopSignal, recoveryRequested]);
  const streams = new LiveStreams(clock, { parts: streamSources({ clock, cluster, overview: ofCluster }), stopping });
  const broker = () => brokerOf(runningBroker(node));
  const routes: ApiRoute[] = [
    ...loginRoutes,
    route({
      method: 'GET',
      path: '/overview',
      role: 'view',
      about: 'Returns problems, metrics and nodes',
      input: OverviewQuery,
      output: Overview,
      answer: ({ history }) => overview(ofCluster, history),
    }),
    ...clientRoutes({ cluster, clock, meta }),
    rewindRoute({ cluster, clock, meta }),
    diagnosisRoute({ program: app.name, cluster, clock }),
    ...accessRoutes({ clock, cluster, config: () => node.reread.config ?? config, meta, changes }),
    ...nodeRoutes({ node: config.node_id, loaded: node.loaded, cluster, reload: () => facts.reload }),
    bridgeRoute(cluster),
    ...bridgeRetryRoutes(cluster),
    ...topicRoutes({ cluster, broker }),
    ...retainedRoutes(broker),
    ...silentRoutes(cluster),
    ...traceRoutes(cluster, clock),
    historyRoute({ clock, cluster, broker }),
    flowRoute(cluster),
    ...liveRoutes(streams, identify),
  ];
  return { routes: withOpenApi(routes, app.version), identify, changes };
}

function liveRoutes(streams: LiveStreams, identify: Dashboard['identify']): ApiRoute[] {
  return [
    route({
      method: 'GET',
      path: '/live',
      role: 'view',
      kind: 'streams',
      about: 'Streams changes as server-sent events',
      input: LiveQuery,
      output: LiveStream,
      answer: async (input, caller, { request, response }) => {
        const roleNow = async () => (await identify(request))?.role;
        await streams.serve(input, caller, { response, roleNow });
        return {};
      },
    }),
    route({
      method: 'POST',
      path: '/live/pong',
      role: 'view',
      about: 'Acknowledges the ping event of an event stream',
      input: LivePong,
      output: z.object({}),
      answer: async ({ id }) => {
        streams.pong(id);
        return {};
      },
    }),
  ];
}

function brokerOf(broker: RunningBroker | undefined): RunningBroker {
  if (broker !== undefined) return broker;
  throw notReady('This node is not serving clients.', 'Open the dashboard of another node.');
}

const notReady = (say: string, advice?: string): ApiFailure =>
  new ApiFailure('NOT_READY', say, { retryAfterS: 2, ...(advice === undefined ? {} : { todo: advice }) });
