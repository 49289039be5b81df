// The `silent` commands.

import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import type { Done, SilentTopics } from '../api-schemas/index.js';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import { plural } from '../peer-queries/status-descriptions.js';
import type { AccessTerminal } from './access-commands.js';
import { callApi } from './api-client.js';
import { warnOfMissingNodes } from './client-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';

export const SILENT_GROUP = { silent: 'list, forget or resume topics that are no longer published' };

export const silentCommands = (
  load: (flags: ConfigFlags) => LoadedConfig,
  { print, remark }: AccessTerminal,
): Command<Promise<ExitCode>>[] => [
  command({
    typed: 'silent list',
    about: 'list up to 1,000 silent topics, grouped by client',
    args: {},
    flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
    examples: [{ typed: 'silent', does: 'show which topics have stopped, and for how long' }],
    run: async (flags) => {
      const response = await callApi<SilentTopics>(load(flags), { method: 'GET', path: '/silent' });
      print(flags.json ? JSON.stringify(response, undefined, 2) : formatSilentTopics(response));
      warnOfMissingNodes(response.missing, remark);
      return EXIT_CODES.ok;
    },
  }),
  command({
    typed: 'silent forget <filter>',
    about: 'clear the alarms of topics, and stop watching those without a configured limit',
    args: { filter: { type: 'string', demandOption: true, describe: "a topic, or a filter such as 'garden/#'" } },
    flags: CONFIG_FLAGS,
    examples: [{ typed: "silent forget 'cellar/freezer/#'", does: 'stop reporting a device that was removed' }],
    run: async ({ filter, ...flags }) => {
      print((await callApi<Done>(load(flags), { method: 'POST', path: '/silent/forget', body: { filter } })).say);
      return EXIT_CODES.ok;
    },
  }),
  command({
    typed: 'silent resume <filter>',
    about: 'watch forgotten topics again',
    args: { filter: { type: 'string', demandOption: true, describe: "a topic, or a filter such as 'garden/#'" } },
    flags: CONFIG_FLAGS,
    examples: [{ typed: "silent resume 'cellar/freezer/#'", does: 'undo silent forget' }],
    run: async ({ filter, ...flags }) => {
      print((await callApi<Done>(load(flags), { method: 'POST', path: '/silent/resume', body: { filter } })).say);
      return EXIT_CODES.ok;
    },
  }),
];

export function formatSilentTopics(report: Pick<SilentTopics, 'say' | 'items' | 'notes' | 'dismissed'>): string {
  const { say, items, notes, dismissed = [] } = report;
  const alarms = items.map(({ clientId, topicCount, topics }) => {
    const publisher = clientId === '' ? 'The HTTP API or a plug-in' : `Client ${shortText(clientId)}`;
    const lines = topics.map((row) => `\n  ${shortText(row.topic)}  ${row.say}`);
    return `${publisher}: ${plural(topicCount, 'silent topic')}${lines.join('')}`;
  });
  const names = dismissed.map((topic) => `\n  ${shortText(topic)}`).join('');
  const forgotten = names === '' ? [] : [`Forgotten, and not watched until \`silent resume\`:${names}`];
  return [`${say}.`, ...alarms, ...forgotten, notes.join('\n')].join('\n\n').trimEnd();
}
