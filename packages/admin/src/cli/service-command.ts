// The `service` command, which prints what a systemd service needs.

import { realpathSync } from 'node:fs';
import { RuntimeError } from '@robustmq/node-runtime';
import { programPath } from '@robustmq/roles';
import { localCommand } from './command-definition.js';
import { JSON_FLAG } from './config-flags.js';
import type { ServiceFiles } from './service-setup.js';

// Injected by the bundler.
declare const __ROBUSTMQ_SERVICE_FILES__: ServiceFiles;

export const serviceCommand = localCommand({
  typed: 'service',
  about: 'print a script that sets up a systemd service; changes nothing itself',
  flags: JSON_FLAG,
  examples: [
    { typed: 'service', does: 'show the unit, the configuration and the steps' },
    { typed: 'service | sudo sh', does: 'set up the service, without starting it' },
  ],
  run: async (_, { app, result, remark }) => {
    const path = programPath(app.name);
    if (process.platform !== 'linux' || path === undefined)
      throw new RuntimeError('USAGE', `a systemd service needs Linux, and the executable or bin/${app.name}`);
    const { serviceSetup } = await import('./service-setup.js');
    const setup = serviceSetup(__ROBUSTMQ_SERVICE_FILES__, { name: app.name, path, target: realpathSync(path) });
    result(setup, setup.script);
    for (const warning of setup.warnings) remark(`warning: ${warning}`);
  },
});
