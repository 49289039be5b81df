// The `silent` commands.

import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import type { Done, SilentAlarm, SilentTopic, SilentTopics } from '../api-schemas/index.js';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import { plural } from '../http-api/status-descriptions.js';
import { formatDuration } from '../node/bridge-status.js';
import type { AccessTerminal } from './access-commands.js';
import { callApi } from './api-client.js';
import { warnOfMissingNodes } from './client-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';

export const SILENT_GROUP = { silent: 'list or forget topics that are no longer published' };

interface SilentFlags extends ConfigFlags {
  readonly filter?: string | undefined;
  readonly json?: boolean | undefined;
}

type Handler = (loaded: LoadedConfig, flags: SilentFlags, terminal: AccessTerminal) => Promise<ExitCode>;

export function silentCommands(
  run: (work: Handler) => (flags: SilentFlags) => Promise<ExitCode>,
): Command<Promise<ExitCode>>[] {
  return [
    command({
      typed: 'silent list',
      about: 'list up to 1,000 silent topics, grouped by client',
      args: {},
      flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
      examples: [{ typed: 'silent', does: 'show which topics have stopped, and for how long' }],
      run: run(list),
    }),
    command({
      typed: 'silent forget <filter>',
      about: 'clear the alarms and learned intervals of retired topics',
      args: { filter: { type: 'string', demandOption: true, describe: "a topic, or a filter such as 'garden/#'" } },
      flags: CONFIG_FLAGS,
      examples: [{ typed: "silent forget 'cellar/freezer/#'", does: 'stop reporting a device that was removed' }],
      run: run(forget),
    }),
  ];
}

const list: Handler = async (loaded, { json }, { print, remark }) => {
  const response = await callApi<SilentTopics>(loaded, { method: 'GET', path: '/silent?limit=1000' });
  if (json) print(JSON.stringify(response, undefined, 2));
  else print(formatSilentTopics(response));
  warnOfMissingNodes(response.missing, remark);
  return EXIT_CODES.ok;
};

export function formatSilentTopics({ say, items, notes }: Pick<SilentTopics, 'say' | 'items' | 'notes'>): string {
  return [`${say}.`, ...items.map(formatAlarm), ...(notes.length > 0 ? [notes.join('\n')] : [])].join('\n\n');
}

const formatAlarm = ({ client, count, topics }: SilentAlarm): string =>
  [
    `${client === '' ? 'The HTTP API or a plug-in' : `Client ${shortText(client)}`}: ${plural(count, 'silent topic')}`,
    ...topics.map(formatTopic),
  ].join('\n');

function formatTopic({ topic, silentMs, limitMs, limitSource, intervalMs, longestGapMs }: SilentTopic): string {
  const usual = intervalMs === undefined ? '' : `usual interval ${formatDuration(intervalMs)}, `;
  const limit =
    limitSource === 'configured'
      ? `configured limit ${formatDuration(limitMs)}`
      : `longest gap ${formatDuration(longestGapMs)}`;
  return `  ${shortText(topic)}  silent for ${formatDuration(silentMs)}; ${usual}${limit}`;
}

const forget: Handler = async (loaded, { filter }, { print }) => {
  print((await callApi<Done>(loaded, { method: 'POST', path: '/silent/forget', body: { filter } })).say);
  return EXIT_CODES.ok;
};
