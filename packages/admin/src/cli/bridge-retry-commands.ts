// `bridges retry` and `bridges resend`.

import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import type { Done } from '../api-schemas/index.js';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import type { AccessTerminal } from './access-commands.js';
import { callApi } from './api-client.js';
import { CONFIG_FLAGS, type ConfigFlags } from './config-flags.js';

export function retryCommands(
  load: (flags: ConfigFlags) => LoadedConfig,
  { print }: Pick<AccessTerminal, 'print'>,
): Command<Promise<ExitCode>>[] {
  const args = {
    name: { type: 'string', demandOption: true, describe: 'the name of the bridge in the configuration' },
  } as const;
  const post =
    (path: string) =>
    async ({ name, ...flags }: ConfigFlags & { readonly name: string }) => {
      print((await callApi<Done>(load(flags), { method: 'POST', path, body: { name } })).say);
      return EXIT_CODES.ok;
    };
  return [
    command({
      typed: 'bridges retry <name>',
      about: 'retry a failing bridge immediately',
      args,
      flags: CONFIG_FLAGS,
      examples: [{ typed: 'bridges retry history', does: 'retry after fixing the target' }],
      run: post('/bridge/retry'),
    }),
    command({
      typed: 'bridges resend <name>',
      about: 'resend the dead letters of a bridge to its target',
      args,
      flags: CONFIG_FLAGS,
      examples: [{ typed: 'bridges resend history', does: 'resend the dead letters that have not been resent yet' }],
      run: post('/bridge/resend'),
    }),
  ];
}
