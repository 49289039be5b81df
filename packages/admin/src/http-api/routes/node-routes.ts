// The routes that drain a node and list its settings.

import { givenSettings, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import * as z from 'zod';
import { BrokerOrder, Done, Settings } from '../../api-schemas/index.js';
import { nodeCommandSent } from '../../operations/audit-messages.js';
import { OperationError } from '../../operations/operation-error.js';
import type { ClusterQueries } from '../../peer-queries/peer-query-fan-out.js';
import { type ApiRoute, route } from './legacy-route.js';

export interface NodeRoutesDeps {
  readonly node: number;
  readonly loaded: LoadedConfig;
  readonly cluster: ClusterQueries;
}

export function nodeRoutes({ node: here, loaded, cluster }: NodeRoutesDeps): ApiRoute[] {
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
  ];
}
