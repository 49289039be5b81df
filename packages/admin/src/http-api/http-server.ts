import {
  bindFlag,
  descriptorsForClients,
  enabledListeners,
  formatAddress,
  type HttpHandler,
  loadHttpTls,
  parseAddress,
  RuntimeError,
  startHttpServer,
} from '@robustmq/node-runtime';
import {
  addressesOf,
  ClusterNodes,
  hasDashboard,
  localAddress,
  localHandlers,
  type Node,
  summaryOf,
  watchHttpCertificate,
  withAllTakenPorts,
  writeAdminToken,
  writeServerFile,
} from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { nextTurn } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { MetricsHistory } from '../peer-queries/metrics-history.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import { loginUrl, newCode } from './login-sessions.js';
import { nodeReports } from './node-reports.js';
import { protectedRoutes } from './protected-routes.js';

/** Defers loading code that only requests need, because constructing its schemas would delay every start. */
function onFirstUse<Value>(load: () => Promise<Value>): () => Promise<Value> {
  let loaded: Promise<Value> | undefined;
  return () => {
    loaded ??= load();
    return loaded;
  };
}

/** Returns the handler of the queries that other nodes and commands send to this node. */
export function answerQueries(node: Node): NonNullable<Node['facts']['queries']>['ask'] {
  const { app, clock, config, facts, health, settings } = node;
  const queried = {
    app,
    clock,
    config,
    facts,
    settings,
    health,
    roles: node.roles,
    history: new MetricsHistory(node),
    summary: () => summaryOf(node),
  };
  const queries = onFirstUse(async () =>
    (await import('../peer-queries/peer-query-handlers.js')).createQueryHandler(queried),
  );
  const commands = onFirstUse(async () => {
    // Each step builds many schemas. Together they would stall the clients for up to 100 ms.
    await import('../api-schemas/index.js');
    await nextTurn(node.clock);
    const cluster = await clusterOf(node);
    await nextTurn(node.clock);
    return (await import('./command-requests.js')).commandHandler(node, cluster);
  });
  return async (query, input) => (query === 'command' ? (await commands())(input) : (await queries())(query, input));
}

async function clusterOf(node: Node): Promise<PeerQueryFanOut> {
  const fanOut = await import('../peer-queries/peer-query-fan-out.js');
  const nodes = () => node.facts.cluster?.nodes ?? new ClusterNodes(node, localHandlers(node)); // until the metadata is available
  return new fanOut.PeerQueryFanOut(
    node.clock,
    nodes,
    async () => (await node.facts.cluster?.nodeTable.refresh())?.unreachable ?? [],
  );
}

/**
 * Serves health, status and metrics for the whole lifetime of the node. If the default port is in use, falls back to a
 * free port instead of failing startup.
 */
export async function startHttp(node: Node): Promise<AsyncDisposable | undefined> {
  const { config, loaded, log, clock, health, metrics } = node;
  const { bind } = config.http;
  if (bind === 'off') {
    await writeServerFile(node, addressesOf(node));
    return undefined;
  }
  const cluster = onFirstUse(() => clusterOf(node));
  const dashboard = onFirstUse(async () => (await import('./dashboard.js')).serveDashboard(node, await cluster()));
  const others: HttpHandler = async (request, response) => (await dashboard()).handler(request, response);
  const token = await writeAdminToken(config.data_path).catch((error: unknown) => {
    log.debug(`admin.token was not written: ${errorMessage(error)}`);
    return undefined;
  });
  const hasKafka = config.kafka.bind !== 'off' || config.kafka.tls.bind !== 'off';
  const descriptors = descriptorsForClients() - (hasKafka ? config.kafka.max_connections : 0);
  const deps = {
    log: log.child({ part: 'http' }),
    clock,
    health,
    metrics,
    ...nodeReports(node, cluster),
    others,
    // By default, MQTT clients may have all that are not reserved. HTTP connections return theirs as these arrive.
    spareDescriptors: () => descriptors - (node.facts.brokerInstance?.serving?.broker.socketCount ?? 0),
    refuses: protectedRoutes({
      config,
      token,
      grpcPort: () => parseAddress(node.addresses.get('grpc') ?? '')?.port,
      refusals: new RateLimitedLog(clock, log.child({ part: 'http' }), { level: 'info' }),
      identify: async (request) => (await dashboard()).identify(request),
    }),
  };
  const tls = await loadHttpTls(config.http.tls);
  const proxies = [...enabledListeners(config.mqtt.listeners), config.kafka, config.kafka.tls].flatMap((listener) =>
    'proxy_protocol' in listener ? listener.proxy_protocol : [],
  );
  const http = await startHttpServer({ bind, tls, proxies }, deps).catch(async (error: unknown) => {
    const isTaken = error instanceof RuntimeError && error.code === 'PORT_IN_USE';
    if (!isTaken || loaded.given.has('http.bind'))
      throw await withAllTakenPorts(error, config, node.addresses.values());
    const elsewhere = await startHttpServer({ bind: { ...bind, port: 0 }, tls, proxies }, deps);
    log.warn(
      `${formatAddress(bind)} is in use by another process, so health, status and metrics are at http://${formatAddress(elsewhere.address)} until this server stops. For a fixed address: ${bindFlag('http.bind', { ...bind, port: bind.port + 1 })}`,
    );
    return elsewhere;
  });
  const certificate = await watchHttpCertificate(node, http.useCertificate).catch(async (error: unknown) => {
    await http.close();
    throw error;
  });
  node.addresses.set('http', formatAddress(http.address));
  await writeServerFile(node, addressesOf(node));
  return {
    [Symbol.asyncDispose]: () => {
      certificate?.[Symbol.dispose]();
      return http.close();
    },
  };
}

/**
 * Returns a dashboard login URL. It is shown only on the terminal, because logs have more readers. Returns undefined if
 * there is no dashboard or the metadata is unavailable.
 */
export async function dashboardUrl(
  node: Pick<Node, 'app' | 'config' | 'addresses' | 'facts'>,
): Promise<string | undefined> {
  const http = node.addresses.get('http');
  const { meta } = node.facts;
  if (http === undefined || meta === undefined || !hasDashboard(node)) return undefined;
  return await newCode(meta).then(
    (code) => loginUrl(localAddress(http), code),
    () => undefined,
  );
}
