// `bridges deliver` and `bridges discard`, which resolve the queue of a renamed or removed bridge.

import { type Config, EXIT_CODES, type ExitCode, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { BridgeMetadataStore, clusterOrphans, type NodeBridges, withMetadata } from '@robustmq/roles';
import type { AccessTerminal } from './access-commands.js';
import { callApi } from './api-client.js';
import { queryAllBrokers } from './broker-commands.js';
import { changeMetadata } from './change-metadata.js';

interface Server {
  readonly loaded: LoadedConfig;
  /** The configuration with the addresses of the running server. */
  readonly config: Config;
}

/** Errors: USAGE for an unknown name. */
export async function deliverQueue(
  { loaded, config }: Server,
  { name, to }: { readonly name: string; readonly to: string },
  { print }: Pick<AccessTerminal, 'print'>,
): Promise<ExitCode> {
  const running = (await withOrphan(loaded, name)).flatMap(({ bridges }) => bridges.map((bridge) => bridge.name));
  if (!running.includes(to))
    throw new RuntimeError('USAGE', `bridge ${to} is not running; running: ${running.join(', ') || 'none'}`);
  await changeMetadata(
    config,
    () => `assigned the queue of the bridge ${name} to ${to}`,
    (meta) => new BridgeMetadataStore(meta).assign(name, to),
  );
  print(
    `${to} delivers the queue and dead letters of ${name} before its own queue; \`bridges list\` shows the progress`,
  );
  return EXIT_CODES.ok;
}

/** Errors: USAGE for an unknown name. */
export async function discardQueue(
  { loaded, config }: Server,
  name: string,
  { print }: Pick<AccessTerminal, 'print'>,
): Promise<ExitCode> {
  await withOrphan(loaded, name);
  // Delete the record first. Otherwise a bridge to which the queue is assigned would reconnect to the queue.
  await withMetadata(config, (meta) => new BridgeMetadataStore(meta).delete(name));
  const query = new URLSearchParams({ id: `$bridge/${name}`, session: 'true' });
  await callApi(loaded, { method: 'DELETE', path: `/client?${query}` });
  print(`the queue of ${name} is deleted`);
  return EXIT_CODES.ok;
}

/** Returns the bridges of all nodes. Errors: USAGE unless `name` is an orphaned queue. */
async function withOrphan(loaded: LoadedConfig, name: string): Promise<readonly NodeBridges[]> {
  const { bridges = [] } = await queryAllBrokers(loaded);
  const orphans = clusterOrphans(bridges).map((one) => one.name);
  if (orphans.includes(name)) return bridges;
  throw new RuntimeError(
    'USAGE',
    `${name} is not the queue of a renamed or removed bridge; such queues: ${orphans.join(', ') || 'none'}`,
  );
}
