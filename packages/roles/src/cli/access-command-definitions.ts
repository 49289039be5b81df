// Defines the `users`, `acl`, `bans` and `losses` commands.

import { BAN_KINDS, USER_ROLES } from '@robustmq/mqtt-broker/access';
import type { ExitCode } from '@robustmq/node-runtime';
import { type Command, command } from '../cli-parser/program.js';
import type { AccessFlags, AccessHandler } from './access-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';

export const ACCESS_GROUPS = {
  users: 'who may log in, on every node of a running cluster',
  acl: 'what clients may do, on every node of a running cluster',
  bans: 'who may not connect, on every node of a running cluster',
  losses: 'what the broker found damaged for good, until you confirm that you have seen it',
};

type Run = (work: AccessHandler) => (flags: ConfigFlags & AccessFlags) => Promise<ExitCode>;

export function accessCommands(run: Run): Command<Promise<ExitCode>>[] {
  return [...userCommands(run), ...ruleCommands(run), ...banCommands(run), ...lossCommands(run)];
}

const flags = CONFIG_FLAGS;
const listFlags = { ...CONFIG_FLAGS, ...JSON_FLAG };
const ROLES = [...USER_ROLES, 'none'] as const;

function userCommands(run: Run): Command<Promise<ExitCode>>[] {
  const args = { name: { type: 'string', demandOption: true, describe: 'the user name' } } as const;
  return [
    command({
      typed: 'users add <name>',
      about: 'add a user, or change its password; the password is asked for, or read from the standard input',
      args,
      flags: {
        ...flags,
        'without-scram': {
          type: 'boolean',
          describe: 'keep the scrypt hash only: no SCRAM-SHA-256 for this user',
        },
        role: {
          type: 'string',
          choices: ROLES,
          describe: 'what the user may do in the dashboard; without this flag it stays as it is',
        },
      },
      examples: [
        { typed: 'users add ann', does: 'asks for the password, twice' },
        { typed: 'users add ann < password.txt', does: 'reads it from the first line of a file' },
        { typed: 'users add ann --role operate', does: 'ann may also log in to the dashboard, and operate the broker' },
      ],
      run: run(async (...given) => (await import('./access-commands.js')).addUser(...given)),
    }),
    command({
      typed: 'users remove <name>',
      about: 'remove a user, and close its connections on every node',
      args,
      flags: { ...flags, 'keep-connections': { type: 'boolean', describe: 'leave open connections of the user open' } },
      examples: [{ typed: 'users remove ann', does: 'disconnects ann, who cannot log in any more' }],
      run: run(async (...given) => (await import('./access-commands.js')).removeUser(...given)),
    }),
    command({
      typed: 'users list',
      about: 'list users',
      args: {},
      flags: listFlags,
      examples: [{ typed: 'users list', does: 'one name a line' }],
      run: run(async (...given) => (await import('./access-commands.js')).listUsers(...given)),
    }),
  ];
}

function ruleCommands(run: Run): Command<Promise<ExitCode>>[] {
  const name = {
    type: 'string',
    demandOption: true,
    describe: 'a name for the rules; names count in their order',
  } as const;
  return [
    command({
      typed: 'acl set <name> <rules..>',
      about: 'replace the rules of that name',
      args: {
        name,
        rules: {
          type: 'string',
          array: true,
          demandOption: true,
          describe: 'each "allow|deny publish|subscribe|all [user=NAME] [client=ID] FILTER"',
        },
      },
      flags,
      examples: [
        { typed: "acl set 10-ann 'allow all user=ann #'", does: 'one user may do everything' },
        { typed: "acl set 20-rest 'allow subscribe news/#' 'deny all #'", does: 'all others may only read news' },
      ],
      run: run(async (...given) => (await import('./access-commands.js')).setRules(...given)),
    }),
    command({
      typed: 'acl remove <name>',
      about: 'remove the rules of that name',
      args: { name },
      flags,
      examples: [{ typed: 'acl remove 10-ann', does: 'the rules of other names stay' }],
      run: run(async (...given) => (await import('./access-commands.js')).removeRules(...given)),
    }),
    command({
      typed: 'acl list',
      about: 'list rules in their order',
      args: {},
      flags: listFlags,
      examples: [{ typed: 'acl list', does: 'the first rule that fits decides' }],
      run: run(async (...given) => (await import('./access-commands.js')).listRules(...given)),
    }),
  ];
}

function banCommands(run: Run): Command<Promise<ExitCode>>[] {
  const args = {
    kind: { choices: BAN_KINDS, demandOption: true, describe: 'what is banned' },
    value: {
      type: 'string',
      demandOption: true,
      describe: 'a client id, a user name, or an address or network such as 10.0.0.0/8',
    },
  } as const;
  return [
    command({
      typed: 'bans add <kind> <value>',
      about: 'ban, and send away who is connected',
      args,
      flags: {
        ...flags,
        for: { type: 'string', describe: 'how long, as in 90s, 10m, 12h or 30d; for good without it' },
        reason: { type: 'string', describe: 'why, for the log and the list' },
      },
      examples: [
        { typed: 'bans add client press-4 --for 12h', does: 'by client id, for a time' },
        { typed: 'bans add address 10.0.0.0/8 --reason scanner', does: 'a whole network, for good' },
      ],
      run: run(async (...given) => (await import('./ban-commands.js')).addBan(...given)),
    }),
    command({
      typed: 'bans remove <kind> <value>',
      about: 'lift a ban',
      args,
      flags,
      examples: [{ typed: 'bans remove client press-4', does: 'it may connect again' }],
      run: run(async (...given) => (await import('./ban-commands.js')).removeBan(...given)),
    }),
    command({
      typed: 'bans list',
      about: 'list bans',
      args: {},
      flags: listFlags,
      examples: [{ typed: 'bans list', does: 'with their end and reason' }],
      run: run(async (...given) => (await import('./ban-commands.js')).listBans(...given)),
    }),
  ];
}

function lossCommands(run: Run): Command<Promise<ExitCode>>[] {
  return [
    command({
      typed: 'losses list',
      about: 'list what nobody has confirmed',
      args: {},
      flags: listFlags,
      examples: [{ typed: 'losses list', does: 'messages and sessions that were damaged' }],
      run: run(async (...given) => (await import('./losses-commands.js')).listLosses(...given)),
    }),
    command({
      typed: 'losses confirm',
      about: 'confirm all of it: health and metrics are silent again',
      args: {},
      flags,
      examples: [{ typed: 'losses confirm', does: 'after you have read the list' }],
      run: run(async (...given) => (await import('./losses-commands.js')).confirmLosses(...given)),
    }),
  ];
}
