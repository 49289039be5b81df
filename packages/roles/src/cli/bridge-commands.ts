// Defines the `bridges` commands.

import type { Config, ExitCode, LoadedConfig } from '@robustmq/node-runtime';
import { type Command, command } from '../cli-parser/program.js';
import type { AccessTerminal } from './access-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';

export const BRIDGE_GROUP = { bridges: 'connections that pass messages on to other systems' };

const FORMER_NAME = { type: 'string', demandOption: true, describe: 'the name that the bridge had' } as const;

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
      about: 'say how each is, which node has it, and how far it is behind',
      args: {},
      flags: { ...CONFIG_FLAGS, ...JSON_FLAG },
      examples: [{ typed: 'bridges list', does: 'of all nodes, from any of them' }],
      run: async (flags) => (await import('./bridge-status-commands.js')).listBridges(load(flags), flags, terminal),
    }),
    command({
      typed: 'bridges check <name>',
      about: 'connect as the bridge does, without sending, and say what the other side allows',
      args: { name: { type: 'string', demandOption: true, describe: 'the name of its table in the configuration' } },
      flags: CONFIG_FLAGS,
      examples: [{ typed: 'bridges check cloud --config robust-server.toml', does: 'before you start the server' }],
      run: async ({ name, ...flags }) =>
        (await import('./bridge-status-commands.js')).testBridge(load(flags).config, name, terminal),
    }),
    command({
      typed: 'bridges deliver <name>',
      about: 'have a bridge send the queue and dead letters of one that was renamed or removed',
      args: { name: FORMER_NAME },
      flags: { ...CONFIG_FLAGS, to: { type: 'string', demandOption: true, describe: 'the bridge that sends it' } },
      examples: [{ typed: 'bridges deliver cloud --to head_office', does: 'after cloud was renamed to head_office' }],
      run: async ({ name, to, ...flags }) =>
        (await import('./orphaned-queue-commands.js')).deliverQueue(await server(flags), { name, to }, terminal),
    }),
    command({
      typed: 'bridges discard <name>',
      about: 'delete the queue of a bridge that was renamed or removed',
      args: { name: FORMER_NAME },
      flags: CONFIG_FLAGS,
      examples: [{ typed: 'bridges discard cloud', does: 'its messages are not sent' }],
      run: async ({ name, ...flags }) =>
        (await import('./orphaned-queue-commands.js')).discardQueue(await server(flags), name, terminal),
    }),
    command({
      typed: 'bridges import <file>',
      about: 'print the bridges of a mosquitto.conf as settings of this server',
      args: {
        file: { type: 'string', demandOption: true, describe: 'mosquitto.conf; files that it includes are read too' },
      },
      flags: {},
      examples: [
        {
          typed: 'bridges import /etc/mosquitto/mosquitto.conf >> robust-server.toml',
          does: 'comments name what has no counterpart',
        },
      ],
      run: async ({ file }) => (await import('./import-bridges.js')).importBridges(file, terminal),
    }),
  ];
}
