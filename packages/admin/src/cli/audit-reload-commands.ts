// The `audit` and `reload` commands.

import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import { withMetadata, withRunningAddresses } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import type { Reloaded } from '../api-schemas/index.js';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import { AuditLog, type Change } from '../operations/audit-log.js';
import type { AccessTerminal } from './access-commands.js';
import { callApi } from './api-client.js';
import { CONFIG_FLAGS, type ConfigFlags } from './config-flags.js';

const LISTED_MAX = 200;

type Handler = (loaded: LoadedConfig, flags: AuditFlags, terminal: AccessTerminal) => Promise<ExitCode>;
type Run = (work: Handler) => (flags: AuditFlags) => Promise<ExitCode>;

interface AuditFlags extends ConfigFlags {
  readonly json?: boolean | undefined;
}

export function auditReloadCommands(run: Run): Command<Promise<ExitCode>>[] {
  return [
    command({
      typed: 'audit',
      about: `show the audit log: the last ${LISTED_MAX} changes made in the dashboard or on the command line`,
      args: {},
      flags: { ...CONFIG_FLAGS, json: { type: 'boolean', describe: 'print JSON' } },
      examples: [{ typed: 'audit', does: 'show changes to users, rules, bans and nodes, oldest first' }],
      run: run(listChanges),
    }),
    command({
      typed: 'reload',
      about: 'reload the configuration, and report which changes were applied and which require a restart',
      args: {},
      flags: CONFIG_FLAGS,
      examples: [{ typed: 'reload', does: 'exits with 78 if a setting or a file that it names is invalid' }],
      run: run(reload),
    }),
  ];
}

const listChanges: Handler = async (loaded, { json }, { print, remark }) => {
  const changes = await withMetadata(await withRunningAddresses(loaded), (meta) =>
    new AuditLog(meta, systemClock).newest(LISTED_MAX),
  );
  if (json) print(JSON.stringify(changes, undefined, 2));
  else for (const change of changes.toReversed()) print(formatChange(change));
  if (changes.length === 0) remark('the audit log is empty');
  return EXIT_CODES.ok;
};

export const formatChange = ({ atMs, who, from, what }: Change): string =>
  `${new Date(atMs).toISOString()}  ${who}, from ${from}, ${what}`;

const reload: Handler = async (loaded, _flags, { print }) => {
  const { say } = await callApi<Reloaded>(loaded, { method: 'POST', path: '/reload', body: {} });
  print(say);
  return EXIT_CODES.ok;
};
