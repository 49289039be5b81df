// The `audit` and `reload` commands.

import { type AdminCommand, serverCommand } from './command-definition.js';
import { PREVIEW_FLAGS } from './config-flags.js';
import { withV1Fields } from './json-output.js';

const LISTED_MAX = 200;

export const auditReloadCommands: readonly AdminCommand[] = [
  serverCommand({
    typed: 'audit',
    about: `show the audit log: the last ${LISTED_MAX} changes made with the dashboard, the API or a command`,
    flags: {
      'without-publishes': { type: 'boolean', describe: 'omit the messages that were published without --retain' },
    },
    examples: [{ typed: 'audit', does: 'show changes to users, rules, bans and nodes, oldest first' }],
    run: async (flags, { client, result, remark, times }) => {
      const { listAuditEntries } = await import('../operations/audit-entries.js');
      const { toV1Change } = await import('../http-api/v1/access-control.js');
      const { items } = await client.call(listAuditEntries, {
        limit: LISTED_MAX,
        includePublishes: !flags.withoutPublishes,
      });
      const lines = items.map(
        ({ createdAt, user, sourceHost, message }) =>
          `${times.timestamp(createdAt)}  ${user}, from ${sourceHost}, ${message}`,
      );
      result(withV1Fields(items, items.map(toV1Change)), lines.reverse());
      if (items.length === 0) remark('the audit log is empty');
    },
  }),
  serverCommand({
    typed: 'reload',
    about: 'reload the configuration, and report which changes were applied and which require a restart',
    flags: PREVIEW_FLAGS,
    examples: [{ typed: 'reload', does: 'exits with 78 if a setting or a file that it names is invalid' }],
    run: async (_, { client, report }) =>
      report(await client.call((await import('../operations/config-reload.js')).reloadConfiguration, {})),
  }),
];
