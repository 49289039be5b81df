// Serves the dashboard's static files, and the HTTP API that the dashboard and the CLI use.

import type { IncomingMessage } from 'node:http';
import type { RunningBroker } from '@robustmq/mqtt-broker';
import type { HttpHandler } from '@robustmq/node-runtime';
import { addressesOf, type Node, runningBroker } from '@robustmq/roles';
import * as z from 'zod';
import { LivePong, LiveQuery, LiveStream, Overview, OverviewQuery } from '../api-schemas/index.js';
import { nodeServices } from '../operations/node-services.js';
import { OperationError } from '../operations/operation-error.js';
import type { ClusterQueries } from '../peer-queries/peer-query-fan-out.js';
import { serveApi } from './api-server.js';
import { apiV2 } from './api-v2.js';
import { diagnosisRoute } from './client-diagnosis.js';
import { LiveStreams } from './event-stream.js';
import { streamSources } from './event-stream-sources.js';
import { flowRoute } from './flow-diagram-route.js';
import { type Identity, LoginSessions } from './login-sessions.js';
import { MassDisconnects } from './mass-disconnect-detector.js';
import { describeApi, withOpenApi } from './openapi.js';
import { overview } from './overview.js';
import { bridgeRetryRoutes } from './routes/bridge-retry-routes.js';
import { bridgeRoute } from './routes/bridge-route.js';
import { clientRoutes } from './routes/client-routes.js';
import { type ApiRoute, route } from './routes/legacy-route.js';
import { createLoginApi } from './routes/login-routes.js';
import { nodeRoutes } from './routes/node-routes.js';
import { rewindRoute } from './routes/rewind-route.js';
import { topicRoutes } from './routes/topic-routes.js';
import { traceRoutes } from './routes/trace-routes.js';
import { servePages } from './static-files.js';
import { historyRoute } from './topic-history.js';
import { apiV1 } from './v1/api-v1.js';

export interface Dashboard {
  /** Handles the dashboard and API paths. */
  readonly handler: HttpHandler;
  /** Returns the authenticated user, or undefined if the request has no login. Errors: OperationError; MetaError. */
  readonly identify: (request: IncomingMessage) => Promise<Identity | undefined>;
}

const NO_DASHBOARD: Dashboard = { handler: async () => false, identify: async () => undefined };

export function serveDashboard(node: Node, cluster: ClusterQueries): Dashboard {
  const { app, config, log } = node;
  if (config.http.login === 'off') return NO_DASHBOARD;
  const { v1, v2, identify } = createApi(node, cluster);
  const api = serveApi([v2, v1], {
    services: nodeServices(node, cluster),
    log: log.child({ part: 'dashboard' }),
    hosts: [config.advertise_host, ...config.http.hosts],
    identify,
  });
  const pages = servePages(app.pages ?? []);
  return {
    handler: async (request, response) => (await api(request, response)) || (await pages(request, response)),
    identify,
  };
}

/** The source of docs/reference/http-api.md. It calls no route, so `node` need not be running. */
export function openApiDocument(node: Node, cluster: ClusterQueries): object {
  return describeApi(createApi(node, cluster).v1, node.app.version);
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
    ...nodeRoutes({ node: config.node_id, loaded: node.loaded, cluster }),
    bridgeRoute(cluster),
    ...bridgeRetryRoutes(cluster),
    ...topicRoutes({ cluster, broker }),
    ...traceRoutes(cluster, clock),
    historyRoute({ clock, cluster, broker }),
    flowRoute(cluster),
    ...liveRoutes(streams, identify),
  ];
  return { v1: withOpenApi(apiV1(routes), app.version), v2: withOpenApi(apiV2([]), app.version), identify };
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

const notReady = (say: string, advice?: string): OperationError =>
  new OperationError('UNAVAILABLE', say, { retryAfterSeconds: 2, ...(advice === undefined ? {} : { hint: advice }) });
