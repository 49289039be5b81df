// The `journal` commands that change the replication factor and rebalance replicas.

import { RuntimeError } from '@robustmq/node-runtime';
import { formatByteSize, parseByteSize, sizeAmbiguity } from '@robustmq/stdx/byte-size';
import { systemClock as clock } from '@robustmq/stdx/clock';
import type { Reassignment, StartedReassignment } from '../api-schemas/index.js';
import { awaitReassignment } from './await-reassignment.js';
import type { CommandContext } from './command-context.js';
import { type AdminCommand, serverCommand } from './command-definition.js';
import { YES_FLAG } from './config-flags.js';
import { asLine } from './node-commands.js';
import { columns } from './text-output.js';

const operations = () => import('../operations/replication.js');

const CHANGE_FLAGS = {
  ...YES_FLAG,
  'dry-run': { type: 'boolean', describe: 'show what would be copied and deleted, and change nothing' },
  rate: { type: 'string', describe: 'the most to copy per second in the whole cluster; default: 50MiB' },
  detach: { type: 'boolean', describe: 'start the change and exit, instead of showing its progress' },
} as const;

export const replicationCommands: readonly AdminCommand[] = [
  serverCommand({
    typed: 'journal replication',
    about: 'show the replication factor, the zone and size of each node, and the progress of a change',
    examples: [{ typed: 'journal replication', does: 'check that all replicas are in place' }],
    run: async (_, { client, result }) => {
      const status = await client.call((await operations()).getReassignment, {});
      return result(status, describe(status));
    },
  }),
  serverCommand({
    typed: 'journal set-replication-factor <factor>',
    about: 'change the number of replicas of all stored messages; safe to interrupt and repeat',
    args: { factor: { type: 'number', demandOption: true, describe: 'the number of replicas, from 1 to 7' } },
    flags: CHANGE_FLAGS,
    examples: [{ typed: 'journal set-replication-factor 5', does: 'tolerate two failures among five nodes' }],
    run: async (flags, context) => {
      const input = { replicationFactor: flags.factor, bytesPerSecond: parseRate(flags.rate) };
      const started = await context.client.call((await operations()).setReplicationFactor, input);
      return flags.detach ? context.report(started, asLine) : follow(started, context);
    },
  }),
  serverCommand({
    typed: 'journal rebalance',
    about: 'distribute stored replicas evenly over the journal nodes; safe to interrupt and repeat',
    flags: { ...CHANGE_FLAGS, cancel: { type: 'boolean', describe: 'stop a running rebalance' } },
    examples: [{ typed: 'journal rebalance --rate 20MiB', does: 'move replicas onto a node that was added' }],
    run: async (flags, context) => {
      const { client, report } = context;
      const { rebalanceReplicas, cancelReplicaRebalance } = await operations();
      if (flags.cancel && flags.rate !== undefined) throw new RuntimeError('USAGE', 'give either --cancel or --rate');
      if (flags.cancel) return report(await client.call(cancelReplicaRebalance, {}), asLine);
      const started = await client.call(rebalanceReplicas, { bytesPerSecond: parseRate(flags.rate) });
      return flags.detach ? report(started, asLine) : follow(started, context);
    },
  }),
];

function parseRate(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const size = text.replace(/\/s$/, '');
  const bytes = parseByteSize(size);
  if (bytes !== undefined) return bytes;
  const problem = `--rate must be a size such as 512KiB or 20MiB, not "${text}"`;
  throw new RuntimeError('USAGE', [problem, sizeAmbiguity(size) ?? []].flat().join(': '));
}

async function follow(
  started: StartedReassignment,
  { client, print, warn, result }: CommandContext,
): Promise<undefined> {
  const { getReassignment } = await operations();
  print(asLine(started.message));
  warn(started);
  const poll = (): Promise<Reassignment> => client.call(getReassignment, {});
  const reassignment = await awaitReassignment(started.reassignment, { clock, poll, print });
  return result({ ...started, reassignment }, describe(reassignment));
}

function describe({ replicationFactor, rebalancing, bytesPerSecond, done, message, nodes }: Reassignment): string[] {
  if (nodes.length === 0) return ['no node runs the journal'];
  const rate = bytesPerSecond === undefined || done ? '' : `, limited to ${formatByteSize(bytesPerSecond)}/s`;
  const rows = nodes.map(({ nodeId, zone = '-', sizeBytes, plannedSizeBytes }) => [
    String(nodeId),
    zone,
    formatByteSize(sizeBytes),
    formatByteSize(plannedSizeBytes),
  ]);
  return [
    `replication factor ${replicationFactor}${rebalancing ? ', rebalancing' : ''}${rate}; ${asLine(message)}`,
    ...columns([['NODE', 'ZONE', 'CLOSED SEGMENTS', 'PLANNED'], ...rows]),
  ];
}
