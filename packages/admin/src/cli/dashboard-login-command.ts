import { EXIT_CODES, type ExitCode, formatAddress, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { httpAddress, withMetadata, withRunningAddresses } from '@robustmq/roles';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import type { AccessTerminal } from './access-commands.js';
import { CONFIG_FLAGS, type ConfigFlags } from './config-flags.js';

export function dashboardCommand(run: (flags: ConfigFlags) => Promise<ExitCode>): Command<Promise<ExitCode>> {
  return command({
    typed: 'dashboard',
    about: 'print a dashboard login URL, valid for one login within an hour',
    args: {},
    flags: CONFIG_FLAGS,
    examples: [{ typed: 'dashboard --data-path /var/lib/robustmq', does: 'use the server with this data directory' }],
    run,
  });
}

/** Errors: USAGE if the server has no dashboard; NO_ANSWER; MetaError. */
export async function printLoginUrl(loaded: LoadedConfig, { print }: Pick<AccessTerminal, 'print'>): Promise<ExitCode> {
  if (loaded.config.http.login === 'off')
    throw new RuntimeError('USAGE', 'http.login is "off": this server has no dashboard');
  const address = await httpAddress(loaded);
  const { loginUrl, newCode } = await import('../http-api/login-sessions.js');
  const code = await withMetadata(await withRunningAddresses(loaded), newCode);
  print(loginUrl(formatAddress(address), code));
  return EXIT_CODES.ok;
}
