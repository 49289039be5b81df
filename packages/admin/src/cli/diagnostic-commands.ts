// The `why`, `publish` and `events` commands. They print the same explanations as the dashboard.

import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import type { Events, Published, PublishRequest, Why, WhyRequest } from '../api-schemas/index.js';
import { type Command, command } from '../cli-parser/command-table-parser.js';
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
      about: 'explain why a client cannot connect, publish, subscribe or receive a message',
      args: {
        client: { type: 'string', demandOption: true, describe: 'the client id' },
        does: {
          choices: ['get', 'publish', 'subscribe', 'connect'] as const,
          demandOption: true,
          describe: 'the action that fails (get: receiving a message)',
        },
        topic: { type: 'string', describe: 'the topic or filter; omit for connect' },
      },
      flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
      examples: [
        { typed: 'why app-9 get garden/valve', does: 'show why app-9 does not receive these messages' },
        { typed: 'why sensor-8 publish plant/recipe', does: 'show the rule that denies the publish' },
      ],
      run: run(diagnose),
    }),
    command({
      typed: 'publish <topic> [text]',
      about: 'publish a message, and report for each subscriber whether it was delivered, queued or dropped',
      args: {
        topic: { type: 'string', demandOption: true, describe: 'the topic name' },
        text: { type: 'string', describe: 'the payload; empty if omitted' },
      },
      flags: {
        ...CONFIG_FLAGS,
        ...JSON_FLAG,
        qos: { choices: [0, 1, 2] as const, default: 1 as const, describe: 'the QoS level' },
        retain: {
          type: 'boolean',
          describe: 'set the retain flag; an empty payload deletes the retained message',
        },
      },
      examples: [{ typed: "publish hello/world 'it works'", does: 'publish to all subscribers' }],
      run: run(publish),
    }),
    command({
      typed: 'events [client]',
      about: 'show recent events: connects, disconnects, rejections and dropped messages, with reasons',
      args: { client: { type: 'string', describe: 'only events of this client id' } },
      flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
      examples: [{ typed: 'events press-4', does: 'show the events of one client, oldest first' }],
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
      'Recent events',
      [...happened].reverse().map((event) => `  ${timeOf(event.atMs)}  ${event.say}`),
    ),
    ...part(
      'Current checks',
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
        `  ${client} ${{ got: 'delivered', will: 'queued', not: 'not delivered' }[outcome]}${reason ? `: ${reason}` : ''}`,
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
  if (items.length === 0) remark(`no events${since}; the nodes do not retain earlier events`);
  for (const { node, atMs } of begins)
    remark(`node ${node} started at ${timeOf(atMs)}: its earlier events are not available`);
  warnOfMissingNodes(missing, remark);
  return EXIT_CODES.ok;
}

/** Formats a time in the local time zone. */
export const timeOf = (atMs: number): string => new Date(atMs).toLocaleTimeString('en-GB');
