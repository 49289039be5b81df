// `bridges list` and `bridges check`.

import { type Config, EXIT_CODES, type ExitCode, RuntimeError, secretAdvice } from '@robustmq/node-runtime';
import {
  clusterBridgeProblems,
  clusterOrphans,
  describeBridge,
  type NodeBridges,
  readRunningServer,
} from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Reports } from '../http-api/node-reports.js';
import { bridgeOperations, toBridge, toOrphanedQueue } from '../operations/bridges.js';
import type { CommandContext } from './command-context.js';
import type { RemoteFlags } from './config-flags.js';
import { withStoredConfig } from './stored-config-source.js';

/** Uses the report of the brokers, which needs no metadata. */
export async function listBridges({ url }: RemoteFlags, context: CommandContext): Promise<undefined> {
  const { client, load, remarkEmpty, result } = context;
  const configured = url === undefined ? Object.keys((await withStoredConfig(load())).config.bridges) : [];
  const bridges = allBridges(await withAnswers(await client.report('brokers'), context), configured);
  if (bridges.length === 0) remarkEmpty('no bridges are configured', 'see docs/bridges.md');
  return result(
    bridges.map(({ item }) => item),
    bridges.map(({ line }) => line),
  );
}

/** The report may be open to anyone, so it lacks the targets' answers. The operation adds those that the caller may read. */
async function withAnswers(report: Reports['brokers'], { client }: CommandContext): Promise<Reports['brokers']> {
  if (!report.bridges?.some(({ bridges }) => bridges.some(({ deadLetters }) => deadLetters?.count))) return report;
  const { items = [] } = (await client.call(bridgeOperations.listBridges, {}).catch(() => undefined)) ?? {};
  const bridges = report.bridges.map((answer) => ({
    ...answer,
    bridges: answer.bridges.map((bridge) => {
      const read = items.find(({ name, nodeId }) => name === bridge.name && nodeId === answer.node);
      return { ...bridge, deadLetters: read?.deadLetters ?? bridge.deadLetters };
    }),
  }));
  return { ...report, bridges };
}

interface DescribedBridge {
  /** As in `GET /bridges`: a bridge, an orphaned queue or a problem. */
  readonly item: { readonly name: string };
  readonly line: string;
}

/** Returns all running bridges, `configured` bridges, orphaned queues and problems, sorted by name. */
export function allBridges(
  {
    answers,
    bridges = [],
  }: { readonly answers: readonly object[]; readonly bridges?: readonly NodeBridges[] | undefined },
  configured: readonly string[],
): DescribedBridge[] {
  const all = bridges.flatMap(({ node, bridges: some }) => some.map((bridge) => ({ node, bridge })));
  const problems = clusterBridgeProblems(bridges);
  const known = [...all.map(({ bridge }) => bridge), ...problems];
  const idle = configured.filter((name) => known.every((bridge) => bridge.name !== name));
  const notRunning = idle.map((name) => ({ name, message: 'not running on any reachable node; see `nodes list`' }));
  const described = [
    ...all.map(({ node, bridge }) => ({
      item: toBridge(bridge, node),
      line: describeBridge(bridge, answers.length > 1 ? node : undefined),
    })),
    ...clusterOrphans(bridges).map((queue) => ({
      item: toOrphanedQueue(queue),
      line: `${queue.name}  not configured  ${queue.say}`,
    })),
    ...[...problems, ...notRunning].map(({ name, message }) => ({
      item: { name, message },
      line: `${name}  ${message}`,
    })),
  ];
  return described.sort(({ item: one }, { item: other }) =>
    one.name < other.name ? -1 : Number(one.name > other.name),
  );
}

/** Only a running bridge sees origins. The check also works without a server, and then has no such warning. */
async function originWarnings(name: string, { client, load }: CommandContext): Promise<string[]> {
  const server = await readRunningServer(load().config.data_path).catch(() => undefined);
  const report = server && (await client.report('brokers').catch(() => undefined));
  const running = report?.bridges?.flatMap(({ bridges }) => bridges).find((bridge) => bridge.name === name);
  return running?.originHint === undefined ? [] : [`warning: the running bridge ${running.originHint}`];
}

export interface CheckFlags extends RemoteFlags {
  readonly name: string;
  readonly file?: string | undefined;
}

/** Errors: USAGE for an unknown name. */
export function bridgeIn({ bridges }: Config, name: string): Config['bridges'][string] {
  const settings = Object.hasOwn(bridges, name) ? bridges[name] : undefined;
  if (settings !== undefined) return settings;
  const known = Object.keys(bridges).join(', ') || 'none';
  throw new RuntimeError('USAGE', `bridge ${name} not found in the configuration; configured bridges: ${known}`);
}

/** Errors: USAGE, CONFIG_INVALID. */
export async function testBridge({ name, url, file }: CheckFlags, context: CommandContext): Promise<ExitCode> {
  const { load, result, remark } = context;
  if ((url ?? file) !== undefined)
    throw new RuntimeError('USAGE', '--url and --file require --from: test the connection on a node, without them');
  const settings = bridgeIn((await withStoredConfig(load())).config, name);
  if (settings.url.length === 0)
    throw new RuntimeError('CONFIG_INVALID', `this command lacks the URL: ${secretAdvice(`bridges.${name}.url`)}`);
  const { connectOnce } = await import('@robustmq/bridges');
  try {
    const findings = await connectOnce(name, settings, { clock: systemClock, clusterId: 'robustmq' });
    findings.push(...(await originWarnings(name, context)));
    result({ name, connected: true, findings }, findings);
    return EXIT_CODES.ok;
  } catch (error) {
    remark(errorMessage(error));
    result({ name, connected: false, error: errorMessage(error) }, []);
    return EXIT_CODES.unavailable;
  }
}
