// The `brokers` commands: list, drain, serve, balance, remove and forget.

import {
  type Config,
  EXIT_CODES,
  type ExitCode,
  formatAddress,
  type LoadedConfig,
  listNodes,
  RuntimeError,
} from '@robustmq/node-runtime';
import type { BrokerOrder, BrokerSummary } from '@robustmq/node-runtime/rpc-nodes';
import { systemClock } from '@robustmq/stdx/clock';
import { forgetNode, type UnreachableNode } from '../claim/unreachable-node-tracker.js';
import { type Command, command } from '../cli-parser/program.js';
import { nodeCommandSent } from '../node/audit-messages.js';
import type { ClusterResponses } from '../node/cluster-fan-out.js';
import type { NodeBridges } from '../node/orphaned-queues.js';
import {
  CLUSTER_RESPONSE_MS_MAX,
  fetchJson,
  fetchStatus,
  httpAddress,
  withRunningAddresses,
} from '../node/status-and-stop.js';
import { describeUnreachable } from '../node/status-descriptions.js';
import type { AccessTerminal } from './access-commands.js';
import { balanceClients } from './client-balance.js';
import { warnOfMissingNodes } from './client-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';
import { changeMetadata, withMetadata } from './metadata-access.js';

export const BROKER_GROUP = { brokers: 'the nodes that serve clients' };

interface BrokerFlags extends ConfigFlags {
  readonly node?: number | undefined;
  readonly json?: boolean | undefined;
}

type BrokerHandler = (loaded: LoadedConfig, flags: BrokerFlags, terminal: AccessTerminal) => Promise<ExitCode>;
type Run = (work: BrokerHandler) => (flags: BrokerFlags) => Promise<ExitCode>;

export function brokerCommands(run: Run): Command<Promise<ExitCode>>[] {
  const args = { node: { type: 'number', demandOption: true, describe: 'its node_id' } } as const;
  const flags = CONFIG_FLAGS;
  return [
    command({
      typed: 'brokers list',
      about: 'list them, with their clients and sessions, and say who does not hear whom',
      args: {},
      flags: { ...flags, ...JSON_FLAG },
      examples: [{ typed: 'brokers list', does: 'of all nodes, from any of them' }],
      run: run(list),
    }),
    command({
      typed: 'brokers drain <node>',
      about: 'send the clients of a node to the others; it takes no more',
      args,
      flags,
      examples: [{ typed: 'brokers drain 2', does: 'before you work on node 2' }],
      run: run(drain),
    }),
    command({
      typed: 'brokers serve <node>',
      about: 'have it take clients again',
      args,
      flags,
      examples: [{ typed: 'brokers serve 2', does: 'clients come as they connect; `brokers balance` sends some' }],
      run: run(serve),
    }),
    command({
      typed: 'brokers balance',
      about: 'send away what nodes have above the average, until each has its part, and say how it came out',
      args: {},
      flags,
      examples: [{ typed: 'brokers balance', does: 'after a node has joined or come back' }],
      run: run(balance),
    }),
    command({
      typed: 'brokers remove <node>',
      about: 'take a node that is lost for good out of the cluster; repeat it after an error',
      args,
      flags,
      examples: [{ typed: 'brokers remove 3', does: 'then start another node, under an id that was never used' }],
      run: run(async (loaded, { node = 0 }, { print }) => {
        const { removeNode } = await import('./recovery/remove-node.js');
        return removeNode(await withRunningAddresses(loaded), node, print);
      }),
    }),
    command({
      typed: 'brokers forget <node>',
      about: 'take a silent node that is not to come back off the list',
      args,
      flags,
      examples: [{ typed: 'brokers forget 3', does: 'it is listed again once it serves again' }],
      run: run(forget),
    }),
  ];
}

const list: BrokerHandler = async (loaded, { json }, { print, remark }) => {
  const { answers, missing, silentNodes = [] } = await queryAllBrokers(loaded);
  if (json === true) {
    print(JSON.stringify({ answers, missing, silentNodes }));
    return EXIT_CODES.ok;
  }
  for (const broker of answers) print(describe(broker));
  for (const silent of silentNodes) print(describeUnreachable(silent, systemClock.wallTime()));
  const isSilent = new Set(silentNodes.map(({ node }) => node));
  warnOfMissingNodes(
    missing.filter(({ node }) => !isSilent.has(node)),
    remark,
  );
  return EXIT_CODES.ok;
};

const drain: BrokerHandler = async (loaded, { node = 0 }, { print }) => {
  await sendBrokerCommand(await withRunningAddresses(loaded), { node, does: 'drain' });
  print(`node ${node} sends its clients to the others. \`brokers list\` says how many are left`);
  return EXIT_CODES.ok;
};

const serve: BrokerHandler = async (loaded, { node = 0 }, { print }) => {
  await sendBrokerCommand(await withRunningAddresses(loaded), { node, does: 'serve' });
  print(`node ${node} takes clients`);
  return EXIT_CODES.ok;
};

const balance: BrokerHandler = async (loaded, _flags, { print, remark }) => {
  const { missing } = await queryAllBrokers(loaded);
  warnOfMissingNodes(missing, remark);
  const config = await withRunningAddresses(loaded);
  await balanceClients({
    ...{ clock: systemClock, overMs: config.mqtt.cluster.drain_seconds * 1000, print },
    ask: async () => (await queryAllBrokers(loaded)).answers,
    send: (counts) =>
      order(config, new Map(Array.from(counts, ([node, count]) => [node, { kind: 'send away', count }]))),
  });
  return EXIT_CODES.ok;
};

const forget: BrokerHandler = async (loaded, { node = 0 }, { print }) => {
  const forgotten = () => `took the silent node ${node} off the list`;
  const config = await withRunningAddresses(loaded);
  const { awaitOffline, respondsWith } = await import('./recovery/await-offline.js');
  await changeMetadata(config, forgotten, async (meta) => {
    const state = await awaitOffline(node, { meta, clock: systemClock, print, responds: respondsWith(config) });
    if (state === 'online')
      throw new RuntimeError('USAGE', `node ${node} is there: it leaves the list when it is stopped`);
    if (!(await forgetNode(meta, node)))
      throw new RuntimeError('USAGE', `no node ${node} is silent; \`brokers list\` names those that are`);
  });
  print(`node ${node} is no longer on the list`);
  return EXIT_CODES.ok;
};

type NodeSummary = BrokerSummary & { readonly node: number };

function describe({ node, state, clients, sessions, unheard }: NodeSummary): string {
  const silent = unheard.length === 0 ? '' : `; it does not hear node ${unheard.join(' and node ')}`;
  return `node ${node} ${state}: ${pluralize(clients, 'client')}, ${pluralize(sessions, 'session')}${silent}`;
}

const pluralize = (count: number, what: string): string => `${count} ${what}${count === 1 ? '' : 's'}`;

export interface AllBrokers extends ClusterResponses<BrokerSummary> {
  /** Absent in responses from earlier versions. */
  readonly silentNodes?: readonly UnreachableNode[];
  /** The bridges by node. Absent if the responding node is not a broker. */
  readonly bridges?: readonly NodeBridges[];
}

export async function queryAllBrokers(loaded: LoadedConfig): Promise<AllBrokers> {
  const address = await httpAddress(loaded);
  await fetchStatus(address); // verify that it is a RobustMQ server
  const response = await fetchJson(`http://${formatAddress(address)}/brokers`, {
    ...{ token: address.token, atMostMs: CLUSTER_RESPONSE_MS_MAX },
  });
  const found = response as AllBrokers | undefined; // earlier versions differ; checked below
  if (found?.answers !== undefined) return found;
  throw new RuntimeError(
    'NO_ANSWER',
    `the server at ${formatAddress(address)} is of an earlier version: ask another node`,
  );
}

/** Errors: USAGE if the node rejects the command. */
const sendBrokerCommand = (
  config: Config,
  { node, does }: { readonly node: number; readonly does: 'drain' | 'serve' },
) =>
  changeMetadata(
    config,
    () => nodeCommandSent({ node, does }),
    () => order(config, new Map([[node, { kind: does }]])),
  );

/** Errors: USAGE if a node rejects the command. */
async function order(config: Config, orders: ReadonlyMap<number, BrokerOrder>): Promise<void> {
  if (orders.size === 0) return;
  const nodes = await withMetadata(config, listNodes);
  const { NodeCalls } = await import('@robustmq/node-runtime/rpc-nodes');
  const { loadRpcTls } = await import('@robustmq/node-runtime/tls');
  const calls = new NodeCalls({ secret: config.grpc.secret, credentials: (await loadRpcTls(config.grpc.tls))?.client });
  for (const [node, what] of orders) {
    const address = nodes.find(({ nodeId }) => nodeId === node)?.addresses['grpc'];
    if (address === undefined) throw new RuntimeError('USAGE', `no node ${node} is there; \`brokers list\` names them`);
    await calls.change(address, what, node).catch((error: unknown) => {
      throw error instanceof RuntimeError ? new RuntimeError(error.code, `node ${node}: ${error.message}`) : error;
    });
  }
}
