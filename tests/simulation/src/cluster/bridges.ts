// The bridges of a cluster with their target, and the monitoring system that scrapes its nodes.
//
// Neither judges what it receives. They run code that otherwise only real clusters run, so that cluster-node.ts sees
// the exits that it causes. The bridges' own simulation checks their deliveries.

import type { Cluster } from './cluster.js';
import type { Settings } from './cluster-node.js';
import { Machine } from './runtime/machine.js';
import { networkModules } from './runtime/network-modules.js';

const TARGET = { host: 'webhook', port: 80 } as const;
/** Outside the addresses that nodes get. */
const TARGET_ADDRESS = 200;
const SCRAPE_INTERVAL_MS = 5_000;

/** Returns the settings of webhooks for the traffic of pub1. Several of them spread over the brokers. */
export const bridgeSettings = (names: readonly string[]): Settings =>
  Object.fromEntries(
    names.flatMap((name) => [
      [`bridges.${name}.url`, `http://${TARGET.host}/${name}`],
      [`bridges.${name}.out`, ['t/pub1/#']],
    ]),
  );

/** Starts a target that accepts every request. */
export function startBridgeTarget({ run }: Cluster): { readonly requests: () => number } {
  const process = new Machine(run.runtime, TARGET.host, TARGET_ADDRESS).newProcess();
  let requests = 0;
  const server = networkModules(process).http.createServer({}, (request, response) => {
    requests++;
    run.count('bridge requests');
    request.resume().on('end', () => response.end());
  });
  server.listen(TARGET.port);
  return { requests: () => requests };
}

/** Requests `/metrics` and `/status` of every node until the run ends. */
export function startScraping(cluster: Cluster, intervalMs = SCRAPE_INTERVAL_MS): void {
  const { run } = cluster;
  const scrape = async (path: string): Promise<void> => {
    for (; ; await run.pause(intervalMs))
      for (const node of cluster.nodes) node.getText(path).then((text) => text && run.count('scrapes'), run.violate);
  };
  for (const path of ['/metrics', '/status']) scrape(path).catch(run.violate);
}
