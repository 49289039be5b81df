// The `retained` commands.

import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import type { Done, RetainedList } from '../api-schemas/index.js';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import { plural } from '../peer-queries/status-descriptions.js';
import type { AccessTerminal } from './access-commands.js';
import { callApi } from './api-client.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';

export const RETAINED_GROUP = { retained: 'list or remove retained messages' };

interface RetainedFlags extends ConfigFlags {
  readonly filter?: string | undefined;
  readonly json?: boolean | undefined;
  readonly confirm?: number | undefined;
}

type Handler = (loaded: LoadedConfig, flags: RetainedFlags, terminal: AccessTerminal) => Promise<ExitCode>;

export function retainedCommands(run: (work: Handler) => (flags: RetainedFlags) => Promise<ExitCode>) {
  const commands: Command<Promise<ExitCode>>[] = [
    command({
      typed: 'retained list [filter]',
      about: 'list up to 1,000 retained messages, sorted by topic',
      args: { filter: { type: 'string', describe: "a topic filter, such as 'garden/#'" } },
      flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
      examples: [{ typed: "retained list 'garden/#'", does: 'print the topic and payload of each message' }],
      run: run(list),
    }),
    command({
      typed: 'retained remove <filter>',
      about: 'count the matching retained messages, and remove them if --confirm gives that count',
      args: { filter: { type: 'string', demandOption: true, describe: "a topic filter, such as 'garden/#'" } },
      flags: { ...CONFIG_FLAGS, confirm: { type: 'number', describe: 'the expected number of messages' } },
      examples: [
        { typed: "retained remove 'old/#' --confirm 412", does: 'remove the messages only if exactly 412 match' },
      ],
      run: run(remove),
    }),
  ];
  return commands;
}

const list: Handler = async (loaded, { filter = '#', json }, { print, remark }) => {
  const query = new URLSearchParams({ filter, limit: '1000' });
  const { items, total } = await callApi<RetainedList>(loaded, { method: 'GET', path: `/retained?${query}` });
  if (json) print(JSON.stringify(items, undefined, 2));
  else
    for (const { topic, payload } of items)
      print(`${topic} ${payload.text ?? `0x${payload.hex}`}${payload.isCut ? '…' : ''}`);
  if (total > items.length) remark(`and ${total - items.length} more`);
  if (total === 0) remark(`no retained messages match ${filter}`);
  return EXIT_CODES.ok;
};

const remove: Handler = async (loaded, { filter = '', confirm }, { print }) => {
  if (confirm === undefined) {
    const query = new URLSearchParams({ filter, limit: '1' });
    const { total } = await callApi<RetainedList>(loaded, { method: 'GET', path: `/retained?${query}` });
    if (total === 0) print(`no retained messages match ${filter}`);
    else
      print(
        `${plural(total, 'retained message matches', 'retained messages match')} ${filter}. To remove them, add --confirm ${total}`,
      );
    return EXIT_CODES.ok;
  }
  const query = new URLSearchParams({ filter, confirm: String(confirm) });
  const { say } = await callApi<Done>(loaded, { method: 'DELETE', path: `/retained?${query}` });
  print(say);
  return EXIT_CODES.ok;
};
