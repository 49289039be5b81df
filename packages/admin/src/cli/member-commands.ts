// The `members` commands, and `meta snapshot`.

import { EXIT_CODES } from '@robustmq/node-runtime';
import type { Member } from '../api-schemas/index.js';
import { type AdminCommand, serverCommand } from './command-definition.js';
import { REMOVAL_FLAGS, YES_FLAG } from './config-flags.js';
import { asLine, NODE_ARG } from './node-commands.js';
import { columns } from './text-output.js';

const ADDRESS_ARGS = {
  ...NODE_ARG,
  address: { type: 'string', demandOption: true, describe: 'the host:port at which peers reach its grpc.bind' },
} as const;

const operations = () => import('../operations/members.js');

export const memberCommands: readonly AdminCommand[] = [
  serverCommand({
    typed: 'members list',
    about: 'list the metadata members with the leader, the quorum and their lag; exit code 0 if there is a quorum',
    examples: [{ typed: 'members list', does: 'also works while the quorum is lost' }],
    run: async (_, { client, result }) => {
      const output = await client.call((await operations()).listMembers, { limit: 1000 });
      const table = columns([['NODE', 'ADDRESS', 'ROLE', 'LAG', 'STATUS'], ...output.items.map(cellsOf)]);
      result(output, [...(output.items.length > 0 ? table : []), output.message]);
      if (output.quorum === undefined) return EXIT_CODES.usage;
      return output.quorum.available ? EXIT_CODES.ok : EXIT_CODES.unavailable;
    },
  }),
  serverCommand({
    typed: 'members add <node> <address>',
    about: 'add a learner, which becomes a voter once it runs with meta.join and has caught up',
    args: ADDRESS_ARGS,
    examples: [{ typed: 'members add 4 node4.example.net:1228', does: 'add node 4, and print its settings' }],
    run: async ({ node: nodeId, address }, { client, report }) =>
      report(await client.call((await operations()).addMember, { nodeId, address }), asLine),
  }),
  serverCommand({
    typed: 'members update <node> <address>',
    about: 'change the address of a member',
    args: ADDRESS_ARGS,
    examples: [{ typed: 'members update 3 10.0.0.13:1228', does: 'move the stopped node 3' }],
    run: async ({ node: nodeId, address }, { client, report }) =>
      report(await client.call((await operations()).updateMember, { nodeId, address }), asLine),
  }),
  serverCommand({
    typed: 'members remove <node>',
    about: 'take the vote from a node for good; it stops unless it runs without the meta role',
    args: NODE_ARG,
    flags: REMOVAL_FLAGS,
    examples: [
      { typed: 'members remove 3', does: 'give up the vote of node 3, after its restart without the meta role' },
    ],
    run: async ({ node: nodeId, force }, { client, report }) =>
      report(await client.call((await operations()).removeMember, { nodeId, ...(force && { force }) }), asLine),
  }),
  serverCommand({
    typed: 'members transfer-leadership [node]',
    about: 'make another voter the leader',
    args: { node: { type: 'number', describe: 'the new leader; by default, the healthy voter with the least lag' } },
    examples: [{ typed: 'members transfer-leadership 2', does: 'make node 2 the leader' }],
    run: async ({ node: nodeId }, { client, report }) =>
      report(await client.call((await operations()).transferLeadership, { nodeId }), asLine),
  }),
  serverCommand({
    typed: 'meta snapshot',
    about: 'save the metadata of a running cluster to a file; unlike a backup, it has no messages',
    flags: { ...YES_FLAG, to: { type: 'string', demandOption: true, describe: 'the file to write' } },
    examples: [{ typed: 'meta snapshot --to metadata.snapshot', does: 'save a file for `restore --from`' }],
    run: async (flags, context) => (await import('./save-snapshot.js')).saveSnapshot(flags.to, context),
  }),
];

const cellsOf = ({ nodeId, address, role, status, raftLogLagEntries, error }: Member): string[] => [
  String(nodeId),
  address,
  role,
  String(raftLogLagEntries ?? '-'),
  error === undefined ? status : `${status}: ${error}`,
];
