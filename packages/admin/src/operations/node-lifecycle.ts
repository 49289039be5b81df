// The shutdown of the node that receives the request.

import { requestStop } from '@robustmq/node-runtime';
import * as z from 'zod';
import { nodeId } from '../api-schemas/common-fields.js';
import { ShutdownResult } from '../api-schemas/index.js';
import { reloadCluster } from './cluster-reload.js';
import { lockForStop } from './departure-guard.js';
import { defineOperation } from './operation.js';
import { OperationError } from './operation-error.js';
import { reloadConfiguration } from './reload-configuration.js';

export const stopNode = defineOperation({
  summary: 'Shuts this node down gracefully',
  method: 'POST',
  path: '/nodes/{nodeId}/stop',
  status: 202,
  role: 'admin',
  needs: 'node',
  input: z.strictObject({
    nodeId: nodeId.describe('The id of this node. Behind a load balancer, it keeps another node from stopping.'),
    whenSafe: z
      .boolean()
      .default(false)
      .describe('Responds with 409 while the cluster depends on this node, or another node is stopping.'),
  }),
  output: ShutdownResult,
  run: async (input, context) => {
    const { config } = context.node;
    const { node_id: here } = config;
    if (input.nodeId !== here)
      throw new OperationError('INVALID_REQUEST', `This is node ${here}, not node ${input.nodeId}.`, {
        hint: 'Send the request to that node.',
      });
    const { warnings = [] } = input.whenSafe ? await lockForStop(here, context) : {}; // held until this process ends
    await context.audit(`stopped node ${here}`);
    // A second signal would end the process without a graceful shutdown.
    if (!context.node.context.stopSignal.aborted) await requestStop(process.pid);
    return {
      message: `Node ${here} is stopping.`,
      ...(warnings.length > 0 && { warnings }),
      nodeId: here,
      deadlineSeconds: config.shutdown.deadline_ms / 1000,
    };
  },
  audit: () => undefined,
});

export const nodeLifecycleOperations = { reloadConfiguration, reloadCluster, stopNode };
