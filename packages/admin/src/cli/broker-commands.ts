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
import {
  CLUSTER_RESPONSE_MS_MAX,
  type ClusterResponses,
  describeUnreachable,
  fetchJson,
  fetchStatus,
  forgetNode,
  httpAddress,
  type NodeBridges,
  type UnreachableNode,
  withMetadata,
  withRunningAddresses,
} from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import { nodeCommandSent } from '../operations/audit-messages.js';
import type { AccessTerminal } from './access-commands.js';
import { changeMetadata } from './change-metadata.js';
import { warnOfMissingNodes } from './client-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';
import { balanceClients } from './rebalance-clients.js';

export const BROKER_GROUP = { brokers: 'manage the nodes that serve MQTT clients' };

interface BrokerFlags extends ConfigFlags {
  readonly node?: number | undefined;
  readonly json?: boolean | undefined;
}

type BrokerHandler = (loaded: LoadedConfig, flags: BrokerFlags, terminal: AccessTerminal) => Promise<ExitCode>;
type Run = (work: BrokerHandler) => (flags: BrokerFlags) => Promise<ExitCode>;

export function brokerCommands(run: Run): Command<Promise<ExitCode>>[] {
  const args = { node: { type: 'number', demandOption: true, describe: 'the node_id of the node' } } as const;
  const flags = CONFIG_FLAGS;
  return [
    command({
      typed: 'brokers list',
      about: 'list brokers with their client and session counts and unreachable peers',
      args: {},
      flags: { ...flags, ...JSON_FLAG },
      examples: [{ typed: 'brokers list', does: 'list the brokers of the whole cluster' }],
      run: run(list),
    }),
    command({
      typed: 'brokers drain <node>',
      about: 'move the clients of a node to its peers, and refuse new connections',
      args,
      flags,
      examples: [{ typed: 'brokers drain 2', does: 'prepare node 2 for maintenance' }],
      run: run(drain),
    }),
    command({
      typed: 'brokers serve <node>',
      about: 'let a drained node accept clients again',
      args,
      flags,
      examples: [
        { typed: 'brokers serve 2', does: 'accept new connections; `brokers balance` moves existing clients' },
      ],
      run: run(serve),
    }),
    command({
      typed: 'brokers balance',
      about: 'disconnect clients from nodes above the average until the distribution is even',
      args: {},
      flags,
      examples: [{ typed: 'brokers balance', does: 'rebalance after a node has joined or restarted' }],
      run: run(balance),
    }),
    command({
      typed: 'brokers remove <node>',
      about: 'remove a permanently lost node from the cluster; safe to repeat after an error',
      args,
      flags,
      examples: [{ typed: 'brokers remove 3', does: 'remove node 3; its replacement needs an unused node id' }],
      run: run(async (loaded, { node = 0 }, { print }) => {
        const { removeNode } = await import('./remove-node.js');
        return removeNode(await withRunningAddresses(loaded), node, print);
      }),
    }),
    command({
      typed: 'brokers forget <node>',
      about: 'stop reporting an unreachable node that will not return',
      args,
      flags,
      examples: [{ typed: 'brokers forget 3', does: 'forget node 3; it is listed again if it restarts' }],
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
  const isUnreachable = new Set(silentNodes.map(({ node }) => node));
  warnOfMissingNodes(
    missing.filter(({ node }) => !isUnreachable.has(node)),
    remark,
  );
  return EXIT_CODES.ok;
};

const drain: BrokerHandler = async (loaded, { node = 0 }, { print }) => {
  await sendBrokerCommand(await withRunningAddresses(loaded), { node, does: 'drain' });
  print(`node ${node} is draining. \`brokers list\` shows the remaining clients`);
  return EXIT_CODES.ok;
};

const serve: BrokerHandler = async (loaded, { node = 0 }, { print }) => {
  await sendBrokerCommand(await withRunningAddresses(loaded), { node, does: 'serve' });
  print(`node ${node} accepts clients`);
  return EXIT_CODES.ok;
};

const balance: BrokerHandler = async (loaded, _flags, { print, remark }) => {
  const { missing } = await queryAllBrokers(loaded);
  warnOfMissingNodes(missing, remark);
  const config = await withRunningAddresses(loaded);
  return await balanceClients({
    clock: systemClock,
    overMs: config.mqtt.cluster.drain_seconds * 1000,
    print,
    ask: async () => (await queryAllBrokers(loaded)).answers,
    send: (counts) =>
      sendCommands(config, new Map(Array.from(counts, ([node, count]) => [node, { kind: 'send away', count }]))),
  });
};

const forget: BrokerHandler = async (loaded, { node = 0 }, { print }) => {
  const forgotten = () => `forgot the unreachable node ${node}`;
  const config = await withRunningAddresses(loaded);
  const { awaitOffline, respondsWith } = await import('./await-offline.js');
  await changeMetadata(config, forgotten, async (meta) => {
    const state = await awaitOffline(node, { meta, clock: systemClock, print, responds: respondsWith(config) });
    if (state === 'online')
      throw new RuntimeError('USAGE', `node ${node} is running: it is removed from the list when it shuts down`);
    if (!(await forgetNode(meta, node)))
      throw new RuntimeError('USAGE', `node ${node} is not listed as unreachable; see \`brokers list\``);
  });
  print(`node ${node} is no longer on the list`);
  return EXIT_CODES.ok;
};

type NodeSummary = BrokerSummary & { readonly node: number };

function describe({ node, state, clients, sessions, unheard }: NodeSummary): string {
  const silent = unheard.length === 0 ? '' : `; it cannot reach node ${unheard.join(' and node ')}`;
  const status = state === 'serves' ? 'is active' : state;
  return `node ${node} ${status}: ${pluralize(clients, 'client')}, ${pluralize(sessions, 'session')}${silent}`;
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
    token: address.token,
    atMostMs: CLUSTER_RESPONSE_MS_MAX,
  });
  const found = response as AllBrokers | undefined; // earlier versions differ; checked below
  if (found?.answers !== undefined) return found;
  throw new RuntimeError(
    'NO_ANSWER',
    `the server at ${formatAddress(address)} runs an older version: run this command against another node`,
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
    () => sendCommands(config, new Map([[node, { kind: does }]])),
  );

/** Errors: USAGE if a node rejects the command. */
async function sendCommands(config: Config, commands: ReadonlyMap<number, BrokerOrder>): Promise<void> {
  if (commands.size === 0) return;
  const nodes = await withMetadata(config, listNodes);
  const { NodeCalls } = await import('@robustmq/node-runtime/rpc-nodes');
  const { loadRpcTls } = await import('@robustmq/node-runtime/tls');
  const calls = new NodeCalls({ secret: config.grpc.secret, credentials: (await loadRpcTls(config.grpc.tls))?.client });
  for (const [node, what] of commands) {
    const address = nodes.find(({ nodeId }) => nodeId === node)?.addresses['grpc'];
    if (address === undefined) throw new RuntimeError('USAGE', `node ${node} not found; see \`brokers list\``);
    await calls.change(address, what, node).catch((error: unknown) => {
      throw error instanceof RuntimeError ? new RuntimeError(error.code, `node ${node}: ${error.message}`) : error;
    });
  }
}
