// The routes that drain a node, list its settings and reload its configuration.

import { givenSettings, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import type { Reload } from '@robustmq/roles';
import * as z from 'zod';
import { BrokerOrder, Done, Reloaded, Settings } from '../../api-schemas/index.js';
import { nodeCommandSent } from '../../operations/audit-messages.js';
import { OperationError } from '../../operations/operation-error.js';
import type { ClusterQueries } from '../../peer-queries/peer-query-fan-out.js';
import { type ApiRoute, route } from './legacy-route.js';

export interface NodeRoutesDeps {
  readonly node: number;
  readonly loaded: LoadedConfig;
  readonly cluster: ClusterQueries;
  /** Returns undefined early in startup. */
  readonly reload: () => Reload | undefined;
}

export function nodeRoutes({ node: here, loaded, cluster, reload }: NodeRoutesDeps): ApiRoute[] {
  return [
    route({
      method: 'POST',
      path: '/broker',
      role: 'operate',
      about: 'Drains a node, or returns it to service',
      input: BrokerOrder,
      output: Done,
      changes: nodeCommandSent,
      answer: async ({ node, does }) => {
        await cluster.change(node, { kind: does }).catch((error: unknown) => {
          if (!(error instanceof RuntimeError) || error.code !== 'USAGE') throw error;
          throw new OperationError('INVALID_REQUEST', `Node ${node}: ${error.message}.`);
        });
        return {
          say: does === 'drain' ? `Node ${node} is draining.` : `Node ${node} accepts clients.`,
        };
      },
    }),
    route({
      method: 'GET',
      path: '/settings',
      role: 'admin',
      about: 'Lists the settings of this node',
      input: z.strictObject({}),
      output: Settings,
      answer: async () => ({
        node: here,
        items: givenSettings(loaded).map(({ key, value, origin }) => ({ key, value, from: origin })),
      }),
    }),
    route({
      method: 'POST',
      path: '/reload',
      role: 'admin',
      about: 'Reloads the configuration of this node',
      input: z.strictObject({}),
      output: Reloaded,
      changes: () => `reloaded the configuration of node ${here}`,
      answer: async (_input, _caller, { audit }) => {
        const read = reload();
        if (!read) throw new OperationError('UNAVAILABLE', 'This node is still starting.', { retryAfterSeconds: 2 });
        const { applied, pending, waiting, failures, say } = await read('dashboard').catch((error: Error) => {
          throw new OperationError('INVALID_CONFIG', `The configuration was not reloaded: ${error.message}`);
        });
        if (failures.length > 0) {
          await audit(`reloaded the configuration of node ${here}`);
          throw new OperationError('INVALID_CONFIG', `Node ${here}: ${say}.`);
        }
        return { applied: [...applied], pending: [...pending], waiting: [...waiting], say: `Node ${here}: ${say}.` };
      },
    }),
  ];
}
