// The `why`, `publish` and `events` commands. They print the same explanations as the dashboard.

import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import type { Events, Published, PublishRequest, Why, WhyRequest } from '../api-schemas/index.js';
import { type Command, command } from '../cli-parser/program.js';
import type { AccessTerminal } from './access-commands.js';
import { callApi } from './api-client.js';
import { warnOfMissingNodes } from './client-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';

type Run = <Flags extends ConfigFlags>(
  work: (loaded: LoadedConfig, flags: Flags, terminal: AccessTerminal) => Promise<ExitCode>,
) => (flags: Flags) => Promise<ExitCode>;

export function diagnosticCommands(run: Run): Command<Promise<ExitCode>>[] {
  return [
    command({
      typed: 'why <client> <does> [topic]',
      about: 'say why a client does not get a message, may not publish or subscribe, or cannot connect',
      args: {
        client: { type: 'string', demandOption: true, describe: 'its client id' },
        does: {
          choices: ['get', 'publish', 'subscribe', 'connect'] as const,
          demandOption: true,
          describe: 'what it should do, and does not',
        },
        topic: { type: 'string', describe: 'the topic, or the filter; not for connect' },
      },
      flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
      examples: [
        { typed: 'why app-9 get garden/valve', does: 'what became of the messages for app-9' },
        { typed: 'why sensor-8 publish plant/recipe', does: 'which rule denies it' },
      ],
      run: run(diagnose),
    }),
    command({
      typed: 'publish <topic> [text]',
      about: 'publish a message, and say who got it, who will, and who did not and why',
      args: {
        topic: { type: 'string', demandOption: true, describe: 'where to' },
        text: { type: 'string', describe: 'the message; empty when left out' },
      },
      flags: {
        ...CONFIG_FLAGS,
        ...JSON_FLAG,
        qos: { choices: [0, 1, 2] as const, default: 1 as const, describe: 'how certainly it arrives' },
        retain: {
          type: 'boolean',
          describe: 'also for who subscribes later; without a text it removes what is retained',
        },
      },
      examples: [{ typed: "publish hello/world 'it works'", does: 'to all who have subscribed' }],
      run: run(publish),
    }),
    command({
      typed: 'events [client]',
      about: 'say what happened: who came and left, what was refused or dropped, and why',
      args: { client: { type: 'string', describe: 'only of this client id' } },
      flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
      examples: [{ typed: 'events press-4', does: 'of one client, the newest last' }],
      run: run(listEvents),
    }),
  ];
}

interface DiagnosticFlags extends ConfigFlags {
  readonly json?: boolean | undefined;
}

async function diagnose(
  loaded: LoadedConfig,
  { client, does, topic, json }: DiagnosticFlags & WhyRequest,
  { print, remark }: AccessTerminal,
): Promise<ExitCode> {
  const body: WhyRequest = { client, does, ...(topic === undefined ? {} : { topic }) };
  const response = await callApi<Why>(loaded, { method: 'POST', path: '/why', body });
  if (json) print(JSON.stringify(response, undefined, 2));
  else for (const line of formatDiagnosis(response)) print(line);
  warnOfMissingNodes(response.missing, remark);
  return EXIT_CODES.ok;
}

const MARKS = { yes: '+', waits: '~', no: '-' } as const;

export function formatDiagnosis({ say, happened, steps, todo }: Omit<Why, 'missing'>): string[] {
  const part = (title: string, lines: readonly string[]) => (lines.length === 0 ? [] : ['', title, ...lines]);
  return [
    say,
    ...part(
      'What happened',
      [...happened].reverse().map((event) => `  ${timeOf(event.atMs)}  ${event.say}`),
    ),
    ...part(
      'What would happen now',
      steps.map((step) => `  ${MARKS[step.outcome]} ${step.what}: ${step.say}`),
    ),
    ...part(
      'What to do',
      todo.flatMap((one) => [`  ${one.say}`, ...(one.command ? [`    ${one.command}`] : [])]),
    ),
  ];
}

async function publish(
  loaded: LoadedConfig,
  { topic, text = '', qos, retain = false, json }: DiagnosticFlags & PublishRequest,
  { print, remark }: AccessTerminal,
): Promise<ExitCode> {
  const response = await callApi<Published>(loaded, {
    method: 'POST',
    path: '/publish',
    body: { topic, text, qos, retain },
  });
  if (json) print(JSON.stringify(response, undefined, 2));
  else {
    print(response.say);
    for (const { client, outcome, reason } of response.receivers)
      print(
        `  ${client} ${{ got: 'got it', will: 'gets it later', not: 'did not' }[outcome]}${reason ? `: ${reason}` : ''}`,
      );
  }
  warnOfMissingNodes(response.missing, remark);
  return EXIT_CODES.ok;
}

async function listEvents(
  loaded: LoadedConfig,
  { client, json }: DiagnosticFlags & { readonly client?: string | undefined },
  { print, remark }: AccessTerminal,
): Promise<ExitCode> {
  const query = new URLSearchParams(client === undefined ? {} : { client });
  const response = await callApi<Events>(loaded, { method: 'GET', path: `/events?${query}` });
  const { items, begins = [], missing, completeSinceMs } = response;
  if (json) print(JSON.stringify(items, undefined, 2));
  else for (const event of [...items].reverse()) print(`${timeOf(event.atMs)}  ${event.say}`);
  const since = completeSinceMs === undefined ? '' : ` since ${new Date(completeSinceMs).toLocaleString('en-GB')}`;
  if (items.length === 0) remark(`no events${since}; earlier ones are not in the memory of the nodes`);
  for (const { node, atMs } of begins)
    remark(`node ${node} started at ${timeOf(atMs)}: its earlier events are not known`);
  warnOfMissingNodes(missing, remark);
  return EXIT_CODES.ok;
}

/** Formats a time in the local time zone. */
export const timeOf = (atMs: number): string => new Date(atMs).toLocaleTimeString('en-GB');
