// The `nodes` commands that change a node, and the earlier commands that list and remove brokers.

import { type ExitCode, RuntimeError } from '@robustmq/node-runtime';
import type { BrokerSummary } from '@robustmq/node-runtime/rpc-nodes';
import { describeUnreachable, type TerminalFlags } from '@robustmq/roles';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { durationAmbiguity, parseDuration } from '@robustmq/stdx/duration';
import { pause } from '@robustmq/stdx/pause';
import { hasCode } from '../client/admin-client.js';
import type { CommandContext } from './command-context.js';
import { type AdminCommand, serverCommand } from './command-definition.js';
import { REMOVAL_FLAGS } from './config-flags.js';
import { asLine, NODE_ARG, onceOffline } from './node-commands.js';
import { balanceClients } from './rebalance-clients.js';

/** `brokers remove` fails if re-replication makes no progress for this long. */
const STUCK_MS = 120_000;
const POLL_INTERVAL_MS = 2_000;

const operations = () => import('../operations/nodes.js');

export const brokerCommands: readonly AdminCommand[] = [
  serverCommand({
    typed: 'brokers list',
    about: 'list brokers with their client and session counts and unreachable peers',
    examples: [{ typed: 'brokers list', does: 'list the brokers of the whole cluster' }],
    run: list,
  }),
  serverCommand({
    typed: 'nodes drain <node>',
    about: 'move the clients of a node to its peers, and refuse new connections',
    args: NODE_ARG,
    flags: {
      over: {
        type: 'string',
        describe:
          'spread the disconnects evenly over this time, such as 3m; default: mqtt.cluster.drain, at 100 clients a second or more',
      },
    },
    examples: [
      { typed: 'nodes drain 2', does: 'prepare node 2 for maintenance' },
      { typed: 'nodes drain 2 --over 3m', does: 'give the other nodes time to admit a large fleet' },
    ],
    run: async ({ node: nodeId, over }, { client, result }) => {
      const { drainNode, DRAIN_SECONDS_MAX } = await operations();
      const spread = over !== undefined && { durationSeconds: drainSecondsOf(over, DRAIN_SECONDS_MAX) };
      const output = await client.call(drainNode, { nodeId, ...spread }).catch((error: unknown) => {
        if (!spread || !hasCode(error, 'INVALID_REQUEST') || error.problem.errors?.[0]?.field !== 'durationSeconds')
          throw error;
        throw new RuntimeError(
          'USAGE',
          'the server runs a release that cannot spread a drain: omit --over, or use an upgraded node',
        );
      });
      return result(output, `${asLine(output.message)}. \`nodes list\` shows the remaining clients`);
    },
  }),
  serverCommand({
    typed: 'nodes resume <node>',
    about: 'let a drained node accept clients again',
    args: NODE_ARG,
    examples: [{ typed: 'nodes resume 2', does: 'accept new connections; `nodes balance` moves existing clients' }],
    run: async ({ node: nodeId }, { client, report }) =>
      report(await client.call((await operations()).resumeNode, { nodeId }), asLine),
  }),
  serverCommand({
    typed: 'nodes balance',
    about: 'disconnect clients from nodes above the average until the distribution is even',
    examples: [{ typed: 'nodes balance', does: 'rebalance after a node has joined or restarted' }],
    run: (_, context) => balance(context),
  }),
  serverCommand({
    typed: 'brokers remove <node>',
    about: 'remove a permanently lost node from the cluster; safe to repeat after an error',
    args: NODE_ARG,
    flags: REMOVAL_FLAGS,
    examples: [{ typed: 'brokers remove 3', does: 'remove node 3; its replacement needs an unused node id' }],
    run: ({ node: nodeId, force }, context) => remove({ nodeId, ...(force && { force }) }, context),
  }),
  serverCommand({
    typed: 'nodes forget <node>',
    about: 'release the id of a deleted node, or stop reporting an unreachable one without deleting it',
    args: NODE_ARG,
    examples: [{ typed: 'nodes forget 3', does: 'forget node 3; it is listed again if it restarts' }],
    run: async ({ node: nodeId }, { client, result, print }) => {
      const { forgetNode } = await operations();
      const output = await onceOffline(nodeId, () => client.call(forgetNode, { nodeId }), { print });
      return result(output, asLine(output.message));
    },
  }),
  serverCommand({
    typed: 'nodes delete <node>',
    about: 'move the messages and clients off a running or dead node, and remove it for good; safe to repeat',
    args: NODE_ARG,
    flags: REMOVAL_FLAGS,
    examples: [{ typed: 'nodes delete 3', does: 'remove node 3, whatever its roles, and show the progress' }],
    run: async ({ node: nodeId, force = false }, context) =>
      (await import('./decommission-command.js')).decommission({ nodeId, force }, context),
  }),
];

async function list({ json }: TerminalFlags, { client, result }: CommandContext): Promise<undefined> {
  const { answers, missing, silentNodes = [] } = await client.report('brokers');
  // The report also works with a server of an earlier version, which lacks this operation.
  const nodes = json
    ? await client.call((await operations()).listNodes, { limit: 1000 }).catch(() => undefined)
    : undefined;
  return result({ ...nodes, answers, missing, silentNodes }, [
    ...answers.map(describe),
    ...silentNodes.map((silent) => describeUnreachable(silent, clock.wallTime())),
  ]);
}

async function balance({ client, load, print, result }: CommandContext): Promise<ExitCode> {
  const { rebalanceClients } = await operations();
  let report = await client.report('brokers');
  const exitCode = await balanceClients({
    clock,
    durationMs: load().config.mqtt.cluster.drain_seconds * 1000,
    print,
    ask: async () => {
      report = await client.report('brokers');
      return report.answers;
    },
    send: async () => void (await client.call(rebalanceClients, {})),
  });
  const nodes = report.answers.map(({ node, clients }) => ({ nodeId: node, connectedClients: clients }));
  result({ balanced: exitCode === 0, nodes }, []);
  return exitCode;
}

function drainSecondsOf(over: string, secondsMax: number): number {
  const seconds = (parseDuration(over) ?? 0) / 1000;
  if (Number.isInteger(seconds) && seconds > 0 && seconds <= secondsMax) return seconds;
  const advice = durationAmbiguity(over) ?? `write whole seconds from 1s to ${secondsMax / 3600}h, such as 90s or 3m`;
  throw new RuntimeError('USAGE', `--over "${over}" is not a valid duration: ${advice}`);
}

/** Repeats the removal until the replicas of the node are re-created elsewhere. */
async function remove(
  request: { readonly nodeId: number; readonly force?: boolean },
  { client, print, result, warn }: CommandContext,
): Promise<undefined> {
  const { nodeId } = request;
  const { removeNode } = await import('../operations/node-removal.js');
  let step = await onceOffline(nodeId, () => client.call(removeNode, request), { print });
  const { removedFromMetadata } = step;
  if (removedFromMetadata) print(`node ${nodeId} is no longer a metadata member`);
  const isJournalNode = step.replicasLeftToMove !== undefined;
  if (isJournalNode)
    print('if too few nodes remain for all replicas, start the replacement node now, or use `nodes delete`');
  let least = Number.POSITIVE_INFINITY;
  let sinceMs = clock.now();
  while (!step.done) {
    const { replicasLeftToMove: count = 0 } = step;
    if (count < least) {
      print(asLine(step.message));
      least = count;
      sinceMs = clock.now();
    }
    if (clock.now() - sinceMs > STUCK_MS)
      throw new RuntimeError(
        'NOT_SAFE',
        `${count} replicas of node ${nodeId} cannot be re-replicated: too few nodes are running, or their disks are full. Start the replacement node, and run this command again`,
      );
    await pause(clock, POLL_INTERVAL_MS);
    step = await client.callConfirmed(removeNode, request).catch((error: unknown) => {
      if (hasCode(error, 'UNAVAILABLE')) return step; // an election
      throw error;
    });
  }
  if (isJournalNode) print(`node ${nodeId} no longer stores records`);
  return result({ ...step, removedFromMetadata }, asLine(step.message)) ?? warn(step);
}

function describe({ node, state, clients, sessions, unheard }: BrokerSummary & { readonly node: number }): string {
  const silent = unheard.length === 0 ? '' : `; it cannot reach node ${unheard.join(' and node ')}`;
  const status = state === 'serves' ? 'is active' : state;
  return `node ${node} ${status}: ${pluralize(clients, 'client')}, ${pluralize(sessions, 'session')}${silent}`;
}

const pluralize = (count: number, what: string): string => `${count} ${what}${count === 1 ? '' : 's'}`;
