import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import type { SetRules, TriedRules } from '../api-schemas/index.js';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import type { AccessTerminal } from './access-commands.js';
import { callApi } from './api-client.js';
import { warnOfMissingNodes } from './client-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';

type TryFlags = ConfigFlags & {
  readonly name: string;
  readonly rules?: readonly string[] | undefined;
  readonly json?: boolean | undefined;
};

export function tryRulesCommand(run: (flags: TryFlags) => Promise<ExitCode>): Command<Promise<ExitCode>> {
  return command({
    typed: 'acl try <name> [rules..]',
    about: 'dry run: show which clients `acl set` would deny or allow; without rules, show the effect of `acl remove`',
    args: {
      name: { type: 'string', demandOption: true, describe: 'same as for acl set' },
      rules: { type: 'string', array: true, describe: 'same as for acl set' },
    },
    flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
    examples: [{ typed: "acl try 05-secret 'deny all secret/#'", does: 'preview the rule without applying it' }],
    run,
  });
}

export async function tryRules(
  loaded: LoadedConfig,
  { name, rules = [], json }: TryFlags,
  { print, remark }: AccessTerminal,
): Promise<ExitCode> {
  const body: SetRules = { name, rules: [...rules] };
  const response = await callApi<TriedRules>(loaded, { method: 'POST', path: '/rules/try', body });
  if (json) print(JSON.stringify(response, undefined, 2));
  else {
    print(response.say);
    for (const { change, say } of response.items) print(`  ${change === 'lost' ? '-' : '+'} ${say}`);
    for (const warning of response.warnings?.slice(1) ?? []) remark(`warning: ${warning}`);
    if (response.more > 0) remark(`and ${response.more} more`);
  }
  warnOfMissingNodes(response.missing, remark);
  return EXIT_CODES.ok;
}
