// The settings that `backups add` stores. The command may lack the file, the variables and the flags of the server.

import { printConfig } from '@robustmq/node-runtime';
import { BACKUP_KEYS } from '@robustmq/roles';
import * as z from 'zod';
import { defineOperation } from './operation.js';

export const printBrokerSettings = defineOperation({
  summary:
    'Returns the settings of this node, including those that wait for a restart, if it is a broker of the given cluster',
  method: 'GET',
  path: '/configs/printed',
  role: 'admin',
  needs: 'node',
  input: z.object({ clusterId: z.string() }),
  output: z.object({ text: z.string().optional() }),
  run: async ({ clusterId }, { node, meta }) => {
    if (!node.config.roles.includes('broker')) return {};
    // A command that has only the addresses of a cluster may find a node of another one at the default port.
    const own = await (await meta()).get(BACKUP_KEYS.clusterId);
    return own?.value.toString() === clusterId ? { text: printConfig(node.settings.requested) } : {};
  },
});
