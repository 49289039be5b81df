import { bindFlag, formatAddress, loadHttpTls, RuntimeError, startHttpServer } from '@robustmq/node-runtime';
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
import { History } from '../peer-queries/metrics-history.js';
import { ClusterQueries } from '../peer-queries/peer-query-fan-out.js';
import { createQueryHandler } from '../peer-queries/peer-query-handlers.js';
import { commandHandler } from './command-requests.js';
import { serveDashboard } from './dashboard.js';
import { loginUrl, newCode } from './login-sessions.js';
import { nodeReports } from './node-reports.js';
import { protectedRoutes } from './protected-routes.js';

/** Returns the handler of the queries that other nodes and commands send to this node. */
export function answerQueries(node: Node): NonNullable<Node['facts']['ask']> {
  const { app, clock, config, facts, health } = node;
  const history = new History(node);
  const answer = createQueryHandler({ app, clock, config, facts, health, history, summary: () => summaryOf(node) });
  const runCommand = commandHandler(node, clusterOf(node));
  return (query, input) => (query === 'command' ? runCommand(input) : answer(query, input));
}

function clusterOf(node: Node): ClusterQueries {
  const nodes = () => node.facts.nodes ?? new ClusterNodes(node, localHandlers(node)); // until the metadata is available
  return new ClusterQueries(node.clock, nodes, async () => (await node.facts.silentNodes?.list()) ?? []);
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
  const cluster = clusterOf(node);
  const dashboard = serveDashboard(node, cluster);
  const token = await writeAdminToken(config.data_path).catch((error: unknown) => {
    log.debug(`admin.token was not written: ${errorMessage(error)}`);
    return undefined;
  });
  const deps = {
    log: log.child({ part: 'http' }),
    clock,
    health,
    metrics,
    ...nodeReports(node, cluster),
    others: dashboard.handler,
    refuses: protectedRoutes({ config, token, identify: dashboard.identify }),
  };
  const tls = await loadHttpTls(config.http.tls);
  const http = await startHttpServer({ bind, tls }, deps).catch(async (error: unknown) => {
    const isTaken = error instanceof RuntimeError && error.code === 'PORT_IN_USE';
    if (!isTaken || loaded.given.has('http.bind'))
      throw await withAllTakenPorts(error, config, node.addresses.values());
    const elsewhere = await startHttpServer({ bind: { ...bind, port: 0 }, tls }, deps);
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
