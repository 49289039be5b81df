// `bridges list` and `bridges check`.

import { type Config, EXIT_CODES, type ExitCode, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { clusterOrphans, describeBridge } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { AccessTerminal } from './access-commands.js';
import { type AllBrokers, queryAllBrokers } from './broker-commands.js';
import { printList } from './print-list.js';

export async function listBridges(
  loaded: LoadedConfig,
  { json }: { readonly json?: boolean | undefined },
  { print, remark }: Pick<AccessTerminal, 'print' | 'remark'>,
): Promise<ExitCode> {
  const bridges = allBridges(await queryAllBrokers(loaded), Object.keys(loaded.config.bridges));
  if (bridges.length === 0) remark('no bridges are configured; see docs/bridges.md');
  printList(bridges, { json, print, format: ({ say }) => say });
  return EXIT_CODES.ok;
}

interface DescribedBridge {
  readonly name: string;
  readonly say: string;
}

/** Returns all running bridges, `configured` bridges and orphaned queues, sorted by name. */
export function allBridges(
  { answers, bridges = [] }: Pick<AllBrokers, 'answers' | 'bridges'>,
  configured: readonly string[],
): DescribedBridge[] {
  const all = bridges.flatMap(({ node, bridges: some }) => some.map((bridge) => ({ node, bridge })));
  const idle = configured.filter((name) => all.every(({ bridge }) => bridge.name !== name));
  const described = [
    ...all.map(({ node, bridge }) => ({
      ...bridge,
      node,
      say: describeBridge(bridge, answers.length > 1 ? node : undefined),
    })),
    ...clusterOrphans(bridges).map((queue) => ({
      ...queue,
      state: 'orphaned',
      say: `${queue.name}  not configured  ${queue.say}`,
    })),
    ...idle.map((name) => ({
      name,
      say: `${name}  not running on any reachable node; see \`brokers list\``,
    })),
  ];
  return described.sort((one, other) => (one.name < other.name ? -1 : 1));
}

/** Errors: USAGE for an unknown name. */
export async function testBridge(
  { bridges }: Config,
  name: string,
  { print, remark }: Pick<AccessTerminal, 'print' | 'remark'>,
): Promise<ExitCode> {
  const settings = bridges[name];
  if (settings === undefined) {
    const known = Object.keys(bridges).join(', ') || 'none';
    throw new RuntimeError('USAGE', `bridge ${name} not found in the configuration; configured bridges: ${known}`);
  }
  const { connectOnce } = await import('@robustmq/bridges');
  try {
    for (const finding of await connectOnce(name, settings, { clock: systemClock, clusterId: 'robustmq' }))
      print(finding);
    return EXIT_CODES.ok;
  } catch (error) {
    remark(errorMessage(error));
    return EXIT_CODES.unavailable;
  }
}
