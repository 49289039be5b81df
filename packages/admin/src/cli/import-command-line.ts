// Defines the `import` command.

import { localCommand } from './command-definition.js';
import { CONFIG_FLAGS, JSON_FLAG } from './config-flags.js';

export const importCommand = localCommand({
  typed: 'import <file>',
  about: 'import the settings, users, sessions and messages of a Mosquitto broker',
  args: { file: { type: 'string', demandOption: true, describe: 'mosquitto.conf' } },
  flags: {
    config: { ...CONFIG_FLAGS.config, describe: 'the settings file to write (default: robust-server.toml)' },
    'data-path': { type: 'string', describe: 'the empty data directory to fill (data_path)' },
    map: { type: 'string', array: true, nargs: 1, describe: 'where a container path is on this machine, as FROM=TO' },
    accept: { type: 'string', array: true, nargs: 1, describe: 'import although the result differs in this option' },
    'mosquitto-version': { type: 'string', describe: 'the version that used these files: 1.6, 2.0 or 2.1' },
    hostname: { type: 'string', describe: 'the host name that Mosquitto had, for the client ids of its bridges' },
    ...JSON_FLAG,
    'dry-run': { type: 'boolean', describe: 'print the report and change nothing' },
  },
  examples: [
    { typed: 'import /etc/mosquitto/mosquitto.conf --dry-run', does: 'shows what would differ' },
    { typed: 'import mosquitto.conf --map /mosquitto/data=./volume', does: 'for a Mosquitto in a container' },
  ],
  run: async (flags, { app, runContext: { environment }, load, print, result, stop, auditOffline }) => {
    const { checkConfig } = await import('@robustmq/roles');
    const { importMosquitto } = await import('@robustmq/mosquitto-import');
    // A variable for a bridge is invalid without the bridge's table, and the import has yet to write that.
    const variables = Object.entries(environment.settings).filter(([name]) => !/^ROBUSTMQ_BRIDGES__/i.test(name));
    return importMosquitto(flags, {
      load: (files) => load(files, { ...environment, settings: Object.fromEntries(variables) }),
      print,
      result,
      stop,
      auditOffline,
      check: (loaded, warn) => checkConfig({ app, loaded, toleratesTlsProblems: true }, warn),
    });
  },
});
