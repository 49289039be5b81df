// The `clients show` and `clients forget` commands.

import { EXIT_CODES, type ExitCode, type LoadedConfig } from '@robustmq/node-runtime';
import type { Client, EndedClient } from '../api-schemas/index.js';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import type { AccessTerminal } from './access-commands.js';
import { callApi } from './api-client.js';
import { warnOfMissingNodes } from './client-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';
import { timeOf } from './diagnostic-commands.js';

interface SessionFlags extends ConfigFlags {
  readonly client: string;
  readonly json?: boolean | undefined;
}

type Handler = (loaded: LoadedConfig, flags: SessionFlags, terminal: AccessTerminal) => Promise<ExitCode>;

export function sessionCommands(run: (work: Handler) => (flags: SessionFlags) => Promise<ExitCode>) {
  const args = { client: { type: 'string', demandOption: true, describe: 'the client id' } } as const;
  const commands: Command<Promise<ExitCode>>[] = [
    command({
      typed: 'clients show <client>',
      about: 'show the subscriptions, queued messages and events of a client',
      args,
      flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
      examples: [{ typed: 'clients show press-4', does: 'show a client, connected or offline' }],
      run: run(show),
    }),
    command({
      typed: 'clients forget <client>',
      about: 'delete the session of a client, with its subscriptions and queued messages',
      args,
      flags: CONFIG_FLAGS,
      examples: [{ typed: 'clients forget press-4', does: 'delete the session of a decommissioned device' }],
      run: run(forget),
    }),
  ];
  return commands;
}

const show: Handler = async (loaded, { client: id, json }, { print, remark }) => {
  const client = await callApi<Client>(loaded, { method: 'GET', path: `/client?${new URLSearchParams({ id })}` });
  if (json) print(JSON.stringify(client, undefined, 2));
  else for (const line of formatClient(client)) print(line);
  warnOfMissingNodes(client.missing, remark);
  return EXIT_CODES.ok;
};

export function formatClient({ subscriptions, events, ...client }: Omit<Client, 'missing'>): string[] {
  const { id, node, user, address, mqtt, say, waiting = 0, oldestMs, keepAliveS, sessionEndsS, will } = client;
  const oldest = oldestMs === undefined ? '' : `, the oldest since ${new Date(oldestMs).toLocaleString('en-GB')}`;
  const session = { 0: 'ends with the connection' }[sessionEndsS ?? -1] ?? `expires ${sessionEndsS} s after disconnect`;
  const facts: readonly (readonly [string, string | undefined])[] = [
    ['State', say ?? `connected to node ${node}`],
    ['User', user],
    ['Address', address],
    ['MQTT', mqtt && `${mqtt}${keepAliveS ? `, keep alive ${keepAliveS} s` : ''}`],
    ['Queued', waiting === 0 ? 'none' : `${waiting} messages${oldest}`],
    ['Session', sessionEndsS === null ? 'never expires' : session],
    ['Will', will && `${will.topic}, QoS ${will.qos}${will.retain ? ', retained' : ''}`],
  ];
  return [
    id,
    ...facts.flatMap(([name, value]) => (value === undefined ? [] : [`  ${name.padEnd(8)} ${value}`])),
    ...subscriptions.map(({ filter, qos }) => `  subscribed to ${filter}, QoS ${qos}`),
    ...events.toReversed().map((event) => `  ${timeOf(event.atMs)}  ${event.say}`),
  ];
}

const forget: Handler = async (loaded, { client: id }, { print }) => {
  const query = new URLSearchParams({ id, session: 'true' });
  const { say } = await callApi<EndedClient>(loaded, { method: 'DELETE', path: `/client?${query}` });
  print(say);
  return EXIT_CODES.ok;
};
