// The shared settings in effect, as the starting point for the first `config apply`.

import { clusterChanges } from '@robustmq/node-runtime';
import { exportSettings } from '@robustmq/node-runtime/internal';
import * as z from 'zod';
import { defineOperation } from './operation.js';
import { unavailable } from './operation-error.js';

const BrokerExport = z.object({
  text: z.string(),
  hasFile: z.boolean(),
  restartRequired: z.array(z.string()),
  /** The settings that `reload --yes` would apply. */
  unconfirmed: z.array(z.string()),
});

export const exportBrokerSettings = defineOperation({
  summary: 'Returns the shared settings in effect on this node',
  method: 'GET',
  path: '/configs/shared',
  role: 'admin',
  needs: 'node',
  output: BrokerExport,
  run: async (_input, { node: { settings } }) => ({
    text: exportSettings(settings.effective),
    hasFile: settings.own.hasSharedSettings === true,
    restartRequired: clusterChanges(settings.effective, settings.requested).map(({ key }) => key),
    unconfirmed: settings.heldBack?.map(({ key }) => key) ?? [],
  }),
});

export const exportSharedSettings = defineOperation({
  summary: 'Returns the shared settings in effect on a broker',
  method: 'GET',
  path: '/configs/export',
  role: 'admin',
  needs: 'cluster',
  output: z.object({ nodeId: z.number(), text: z.string(), warnings: z.array(z.string()) }),
  run: async (_input, { cluster, caller }) => {
    const operation = `${exportBrokerSettings.method} ${exportBrokerSettings.path}`;
    const { answers, missing } = await cluster.query(
      'command',
      { operation, input: {}, dryRun: false, caller },
      'brokers',
    );
    const brokers = answers.flatMap(({ node, output }) => (output ? { node, ...BrokerExport.parse(output) } : []));
    const chosen = brokers.find(({ hasFile }) => hasFile) ?? brokers[0];
    if (chosen === undefined)
      throw unavailable(
        'The cluster has no stored configuration, and no broker has reported its settings.',
        'Start a broker.',
      );
    const { node: nodeId, text, restartRequired, unconfirmed } = chosen;
    const warnings = [
      ...brokers.flatMap((one) => (one.hasFile && one.text !== text ? `Node ${one.node} has other settings.` : [])),
      ...[...missing, ...answers.filter(({ output }) => !output)].map(
        ({ node }) => `Node ${node} did not report its settings.`,
      ),
      ...[...new Set([...restartRequired, ...unconfirmed])].map(
        (key) =>
          `A new value of ${key} awaits ${unconfirmed.includes(key) ? '`reload --yes`' : 'a restart'}, and is not in this file.`,
      ),
    ];
    return { nodeId, text: `# Exported from the settings in effect on node ${nodeId}.\n\n${text}`, warnings };
  },
});
