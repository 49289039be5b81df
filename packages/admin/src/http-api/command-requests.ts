// Serves the commands that reach this node over gRPC. The caller has the cluster's credentials, with which it could
// write to the metadata and its audit log directly. So it has the admin role, and is trusted with its name.

import { stillStarting, unsupportedByVersion } from '@robustmq/node-runtime/internal';
import type { Node } from '@robustmq/roles';
import * as z from 'zod';
import { type ProblemDetails, Role } from '../api-schemas/index.js';
import { nodeServices } from '../operations/node-services.js';
import type { Operation } from '../operations/operation.js';
import { asOperationError } from '../operations/operation-error.js';
import { OPERATIONS } from '../operations/operation-table.js';
import { previewOperation, runOperation } from '../operations/run-operation.js';
import { COMMAND_OPERATIONS } from '../operations/stored-config-operations.js';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import { nodeReports } from './node-reports.js';

const CommandRequest = z.union([
  z.object({ ping: z.literal(true) }),
  z.object({
    /** The method and the path, such as `GET /clients`. */
    operation: z.string(),
    input: z.unknown(),
    dryRun: z.boolean(),
    caller: z.object({ name: z.string().max(1024), role: Role, address: z.string().max(1024) }),
  }),
  z.object({ report: z.enum(['status', 'brokers', 'clients']), matching: z.string() }),
]);
export type CommandRequest = z.infer<typeof CommandRequest>;

export type CommandResponse = { readonly output: object } | { readonly problem: ProblemDetails };

/** Errors of the handler: USAGE if the command should run the operation itself, or only a later version has it. */
export function commandHandler(node: Node, cluster: PeerQueryFanOut): (given: unknown) => Promise<CommandResponse> {
  const services = nodeServices(node, cluster);
  const reports = nodeReports(node, async () => cluster);
  const operations: readonly Operation[] = [...Object.values(OPERATIONS), ...COMMAND_OPERATIONS];
  return async (given) => {
    const request = CommandRequest.parse(given);
    if ('ping' in request) return { output: {} };
    if ('report' in request) {
      const output = await reports[request.report](request.matching);
      return { output: request.report === 'status' ? { ...output, health: await node.health.report() } : output };
    }
    const { input, dryRun, caller } = request;
    const operation = operations.find(({ method, path }) => `${method} ${path}` === request.operation);
    // A command changes users and tokens with its own credentials. Those of the node may be for an external etcd.
    if (operation === undefined || operation.needs === 'metadata') throw unsupportedByVersion('operation');
    if (operation.needs !== 'node' && node.facts.meta === undefined) throw stillStarting();
    try {
      return { output: await (dryRun ? previewOperation : runOperation)(operation, input, { services, caller }) };
    } catch (error) {
      const failure = asOperationError(error).withProgramName(node.app.name);
      if (failure.code === 'INTERNAL_ERROR')
        node.log.error({ err: error, operation: request.operation }, 'a command failed');
      return { problem: failure.problemDetails };
    }
  };
}
