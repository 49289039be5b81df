// Defines the `users`, `acl`, `bans` and `losses` commands.

import { BAN_KINDS, USER_ROLES } from '@robustmq/mqtt-broker/access';
import type { ExitCode } from '@robustmq/node-runtime';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import type { AccessFlags, AccessHandler } from './access-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';

export const ACCESS_GROUPS = {
  users: 'manage the users of a running cluster',
  acl: 'manage the access rules of a running cluster',
  bans: 'manage the bans of a running cluster',
  losses: 'list and confirm data losses that the broker has detected',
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
      about: 'add a user or change its password; prompts for the password, or reads it from standard input',
      args,
      flags: {
        ...flags,
        'without-scram': {
          type: 'boolean',
          describe: 'store only the scrypt hash, which disables SCRAM-SHA-256 for this user',
        },
        role: {
          type: 'string',
          choices: ROLES,
          describe: "the user's dashboard role; unchanged if omitted",
        },
      },
      examples: [
        { typed: 'users add ann', does: 'prompt for the password twice' },
        { typed: 'users add ann < password.txt', does: 'read the password from the first line of a file' },
        { typed: 'users add ann --role operate', does: 'also allow ann to operate the broker from the dashboard' },
      ],
      run: run(async (...given) => (await import('./access-commands.js')).addUser(...given)),
    }),
    command({
      typed: 'users remove <name>',
      about: 'remove a user and close its connections on all nodes',
      args,
      flags: {
        ...flags,
        'keep-connections': { type: 'boolean', describe: 'do not close the connections of the user' },
      },
      examples: [{ typed: 'users remove ann', does: 'remove and disconnect ann' }],
      run: run(async (...given) => (await import('./access-commands.js')).removeUser(...given)),
    }),
    command({
      typed: 'users list',
      about: 'list users',
      args: {},
      flags: listFlags,
      examples: [{ typed: 'users list', does: 'print one name per line' }],
      run: run(async (...given) => (await import('./access-commands.js')).listUsers(...given)),
    }),
  ];
}

function ruleCommands(run: Run): Command<Promise<ExitCode>>[] {
  const name = {
    type: 'string',
    demandOption: true,
    describe: 'the name of the rule set; sets are evaluated in name order',
  } as const;
  return [
    command({
      typed: 'acl set <name> <rules..>',
      about: 'create or replace a rule set',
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
        { typed: "acl set 10-ann 'allow all user=ann #'", does: 'give one user full access' },
        {
          typed: "acl set 20-rest 'allow subscribe news/#' 'deny all #'",
          does: 'allow all other clients to read only news/#',
        },
      ],
      run: run(async (...given) => (await import('./access-commands.js')).setRules(...given)),
    }),
    command({
      typed: 'acl remove <name>',
      about: 'remove a rule set',
      args: { name },
      flags,
      examples: [{ typed: 'acl remove 10-ann', does: 'remove only this set' }],
      run: run(async (...given) => (await import('./access-commands.js')).removeRules(...given)),
    }),
    command({
      typed: 'acl list',
      about: 'list rules in evaluation order',
      args: {},
      flags: listFlags,
      examples: [{ typed: 'acl list', does: 'list all rules; the first match applies' }],
      run: run(async (...given) => (await import('./access-commands.js')).listRules(...given)),
    }),
  ];
}

function banCommands(run: Run): Command<Promise<ExitCode>>[] {
  const args = {
    kind: { choices: BAN_KINDS, demandOption: true, describe: 'the kind of value to ban' },
    value: {
      type: 'string',
      demandOption: true,
      describe: 'a client id, a user name, or an address or network such as 10.0.0.0/8',
    },
  } as const;
  return [
    command({
      typed: 'bans add <kind> <value>',
      about: 'add a ban and disconnect matching clients',
      args,
      flags: {
        ...flags,
        for: { type: 'string', describe: 'the duration, such as 90s, 10m, 12h or 30d; permanent if omitted' },
        reason: { type: 'string', describe: 'the reason, shown in the log and in the list' },
      },
      examples: [
        { typed: 'bans add client press-4 --for 12h', does: 'ban a client id for 12 hours' },
        { typed: 'bans add address 10.0.0.0/8 --reason scanner', does: 'ban a network permanently' },
      ],
      run: run(async (...given) => (await import('./ban-commands.js')).addBan(...given)),
    }),
    command({
      typed: 'bans remove <kind> <value>',
      about: 'remove a ban',
      args,
      flags,
      examples: [{ typed: 'bans remove client press-4', does: 'allow the client to connect again' }],
      run: run(async (...given) => (await import('./ban-commands.js')).removeBan(...given)),
    }),
    command({
      typed: 'bans list',
      about: 'list bans',
      args: {},
      flags: listFlags,
      examples: [{ typed: 'bans list', does: 'show each ban with its expiry and reason' }],
      run: run(async (...given) => (await import('./ban-commands.js')).listBans(...given)),
    }),
  ];
}

function lossCommands(run: Run): Command<Promise<ExitCode>>[] {
  return [
    command({
      typed: 'losses list',
      about: 'list unconfirmed losses',
      args: {},
      flags: listFlags,
      examples: [{ typed: 'losses list', does: 'show lost messages and sessions' }],
      run: run(async (...given) => (await import('./data-loss-commands.js')).listLosses(...given)),
    }),
    command({
      typed: 'losses confirm',
      about: 'confirm all losses, which clears the health warning and the metric',
      args: {},
      flags,
      examples: [{ typed: 'losses confirm', does: 'confirm after reviewing the list' }],
      run: run(async (...given) => (await import('./data-loss-commands.js')).confirmLosses(...given)),
    }),
  ];
}
