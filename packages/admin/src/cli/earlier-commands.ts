// The command names of earlier releases. They keep working without a warning, but only --help-all lists them.

import { nameOf } from '../cli-parser/help-sections.js';
import type { AdminCommand } from './command-definition.js';

/** These run the current command. */
const RENAMED: Readonly<Record<string, string>> = {
  'acl list': 'acls list',
  'acl remove': 'acls delete',
  'acl set': 'acls add',
  'acl try': 'acls try',
  'backup check': 'backups check',
  'backup create': 'backups add',
  'backup list': 'backups list',
  'bans remove': 'bans delete',
  'brokers balance': 'nodes balance',
  'brokers drain': 'nodes drain',
  'brokers forget': 'nodes forget',
  'brokers serve': 'nodes resume',
  'clients forget': 'clients delete',
  decommission: 'nodes delete',
  'retained remove': 'retained delete',
  'tokens create': 'tokens add',
  'tokens revoke': 'tokens delete',
  'users remove': 'users delete',
};

/** These keep their own implementation, because their output or their effect differs from the current command's. */
const SUPERSEDED: Readonly<Record<string, string>> = {
  'brokers list': 'nodes list',
  'brokers remove': 'nodes delete',
  'groups declare': 'queues add',
  'groups delete': 'queues delete',
  'journal forget': 'nodes delete',
};

export function withEarlierNames(commands: readonly AdminCommand[]): AdminCommand[] {
  return commands.flatMap((command) => {
    const name = nameOf(command);
    const aliases = Object.keys(RENAMED)
      .filter((earlier) => RENAMED[earlier] === name)
      .map((earlier) => ({ ...command, typed: command.typed.replace(name, earlier), replacedBy: name }));
    return [{ ...command, replacedBy: SUPERSEDED[name] }, ...aliases];
  });
}
