// The `audit` and `reload` commands.

import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import type { Reloaded } from '../api-schemas/index.js';
import { type Command, command } from '../cli-parser/program.js';
import { AuditLog, type Change } from '../node/audit-log.js';
import { withRunningAddresses } from '../node/status-and-stop.js';
import type { AccessTerminal } from './access-commands.js';
import { callApi } from './api-client.js';
import { CONFIG_FLAGS, type ConfigFlags } from './config-flags.js';
import { withMetadata } from './metadata-access.js';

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
      about: `say who has changed what, in the dashboard or with a command: the last ${LISTED_MAX} changes`,
      args: {},
      flags: { ...CONFIG_FLAGS, json: { type: 'boolean', describe: 'as JSON, for programs' } },
      examples: [{ typed: 'audit', does: 'users, rules, bans and nodes; the newest last' }],
      run: run(listChanges),
    }),
    command({
      typed: 'reload',
      about: 'have the server read its configuration again, and say what has changed and what waits for a restart',
      args: {},
      flags: CONFIG_FLAGS,
      examples: [{ typed: 'reload', does: 'ends with 78, and changes nothing, where the configuration is wrong' }],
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
  if (changes.length === 0) remark('nobody has changed anything yet');
  return EXIT_CODES.ok;
};

export const formatChange = ({ atMs, who, from, what }: Change): string =>
  `${new Date(atMs).toISOString()}  ${who}, from ${from}, ${what}`;

const reload: Handler = async (loaded, _flags, { print }) => {
  const { say } = await callApi<Reloaded>(loaded, { method: 'POST', path: '/reload', body: {} });
  print(say);
  return EXIT_CODES.ok;
};
