// Defines the `bridges` commands.

import type { Config, ExitCode, LoadedConfig } from '@robustmq/node-runtime';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import type { AccessTerminal } from './access-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';

export const BRIDGE_GROUP = { bridges: 'manage bridges, which forward messages to other systems' };

const FORMER_NAME = { type: 'string', demandOption: true, describe: 'the former name of the bridge' } as const;

interface BridgeCommandDeps {
  readonly load: (flags: ConfigFlags) => LoadedConfig;
  /** Returns the configuration with the addresses of the running server. */
  readonly running: (flags: ConfigFlags) => Promise<Config>;
  readonly terminal: Pick<AccessTerminal, 'print' | 'remark'>;
}

export function bridgeCommands({ load, running, terminal }: BridgeCommandDeps): Command<Promise<ExitCode>>[] {
  const server = async (flags: ConfigFlags) => ({ loaded: load(flags), config: await running(flags) });
  return [
    command({
      typed: 'bridges list',
      about: 'show the state, node and lag of each bridge',
      args: {},
      flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
      examples: [{ typed: 'bridges list', does: 'list the bridges of the whole cluster' }],
      run: async (flags) => (await import('./bridge-status-commands.js')).listBridges(load(flags), flags, terminal),
    }),
    command({
      typed: 'bridges check <name>',
      about: 'test the connection and the permissions on the target, without sending messages',
      args: { name: { type: 'string', demandOption: true, describe: 'the name of the bridge in the configuration' } },
      flags: CONFIG_FLAGS,
      examples: [
        { typed: 'bridges check cloud --config robust-server.toml', does: 'test a bridge before starting the server' },
      ],
      run: async ({ name, ...flags }) =>
        (await import('./bridge-status-commands.js')).testBridge(load(flags).config, name, terminal),
    }),
    command({
      typed: 'bridges deliver <name>',
      about: 'assign the queue and dead letters of a renamed or removed bridge to another bridge',
      args: { name: FORMER_NAME },
      flags: {
        ...CONFIG_FLAGS,
        to: { type: 'string', demandOption: true, describe: 'the bridge that delivers the queue' },
      },
      examples: [
        {
          typed: 'bridges deliver cloud --to head_office',
          does: 'deliver the old queue after renaming cloud to head_office',
        },
      ],
      run: async ({ name, to, ...flags }) =>
        (await import('./orphaned-queue-commands.js')).deliverQueue(await server(flags), { name, to }, terminal),
    }),
    command({
      typed: 'bridges discard <name>',
      about: 'delete the queue of a renamed or removed bridge',
      args: { name: FORMER_NAME },
      flags: CONFIG_FLAGS,
      examples: [{ typed: 'bridges discard cloud', does: 'delete the queued messages without sending them' }],
      run: async ({ name, ...flags }) =>
        (await import('./orphaned-queue-commands.js')).discardQueue(await server(flags), name, terminal),
    }),
    command({
      typed: 'bridges import <file>',
      about: 'convert the bridges of a mosquitto.conf to settings, and print them',
      args: {
        file: {
          type: 'string',
          demandOption: true,
          describe: 'the path of mosquitto.conf; included files are also read',
        },
      },
      flags: {},
      examples: [
        {
          typed: 'bridges import /etc/mosquitto/mosquitto.conf >> robust-server.toml',
          does: 'append the settings; unsupported options become comments',
        },
      ],
      run: async ({ file }) => (await import('@robustmq/mosquitto-import')).importBridges(file, terminal),
    }),
  ];
}
