// The reload and the shutdown of the node that receives the request.

import * as z from 'zod';
import { nodeId } from '../api-schemas/v2/common-fields.js';
import { ReloadResult, ShutdownResult } from '../api-schemas/v2/index.js';
import { lockForStop } from './departure-guard.js';
import { defineOperation } from './operation.js';
import { OperationError, unavailable } from './operation-error.js';

export const reloadConfiguration = defineOperation({
  summary: 'Reloads the configuration of this node',
  method: 'POST',
  path: '/configs/reload',
  role: 'admin',
  needs: 'node',
  output: ReloadResult,
  run: async (_input, { node: { facts, config }, audit }) => {
    if (facts.reload === undefined) throw unavailable('This node is still starting.');
    const { applied, pending, waiting, failures, say } = await facts.reload('dashboard').catch((error: Error) => {
      throw new OperationError('INVALID_CONFIG', `The configuration was not reloaded: ${error.message}`);
    });
    await audit(`reloaded the configuration of node ${config.node_id}`); // also if only some changes were applied
    const message = `Node ${config.node_id}: ${say}.`;
    if (failures.length > 0) throw new OperationError('INVALID_CONFIG', message);
    return { message, applied: [...applied], pending: [...pending], restartRequired: [...waiting] };
  },
  audit: () => undefined,
});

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
    if (input.whenSafe) await lockForStop(here, context); // held until this process ends
    await context.audit(`stopped node ${here}`);
    // A second signal would end the process without a graceful shutdown.
    if (!context.node.context.stopSignal.aborted) process.kill(process.pid, 'SIGTERM');
    return { message: `Node ${here} is stopping.`, nodeId: here, deadlineSeconds: config.shutdown.deadline_ms / 1000 };
  },
  audit: () => undefined,
});

export const nodeLifecycleOperations = { reloadConfiguration, stopNode };
