// Reaches the node that the configuration describes. An operation that needs only the metadata runs in the command, so
// it works while that node is stopped. Others run on the node, over gRPC. If the node is stopped or lacks the
// operation, the command queries the cluster itself where the operation allows that.

import { formatAddress, type LoadedConfig, listNodes, RuntimeError } from '@robustmq/node-runtime';
import { NodeCallError } from '@robustmq/node-runtime/internal';
import {
  CLUSTER_RESPONSE_MS_MAX,
  fetchJson,
  fetchStatus,
  grpcAddress,
  httpAddress,
  isRunningWithoutHttp,
  NO_SERVER_ADVICE,
  type ServerAddress,
  type ServerStatus,
  StatusNeedsLogin,
  withAccessTo,
  withMetadata,
  withStartedServer,
} from '@robustmq/roles';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { z } from 'zod';
import type { CommandRequest, CommandResponse } from '../http-api/command-requests.js';
import type { Caller, Operation } from '../operations/operation.js';
import { OperationFailed, type Transport, timeoutOf } from './admin-client.js';

export interface LocalOptions {
  readonly loaded: LoadedConfig;
  readonly program: string;
  readonly caller: Caller;
}

/** A node that is stalled for this long is bypassed. */
const PING_MS_MAX = 3_000;

/** The node has certainly not run the request. */
class NotDelivered extends RuntimeError {}

export function localTransport(options: LocalOptions): Transport {
  const { loaded, caller } = options;
  const hasHttp = loaded.config.http.bind !== 'off';
  let ask: Promise<Ask> | undefined;
  // A command that polls stays with its first choice, and so ends when its node stops.
  let hasResponded = false;
  let isBypassed = false;
  const askNode: Ask = async (request, timeoutMs) => {
    ask ??= connect(loaded);
    return (await ask)(request, timeoutMs);
  };
  /** The server may have no HTTP port although this configuration has one, if only its directory is given. */
  const overHttp = async () => hasHttp && !(await isRunningWithoutHttp(loaded));
  return {
    run: async (operation, input, dryRun) => {
      if (operation.needs === 'metadata') return runInCommand({ operation, input, dryRun }, options);
      if (!isBypassed || operation.needs === 'node')
        try {
          if (operation.needs === 'cluster' && !hasResponded) await askNode({ ping: true }, PING_MS_MAX);
          const request = { operation: `${operation.method} ${operation.path}`, input, dryRun, caller };
          const output = await askNode(request, timeoutOf(operation));
          hasResponded = true;
          return output;
        } catch (error) {
          if (!(error instanceof NotDelivered) || operation.needs === 'node' || hasResponded) throw error;
          isBypassed = true;
        }
      return runInCommand({ operation, input, dryRun }, options);
    },
    report: async (name, matching) => {
      if (!(await overHttp())) return askNode({ report: name, matching }, CLUSTER_RESPONSE_MS_MAX);
      const address = await httpAddress(loaded);
      // This also verifies that it is a RobustMQ server.
      if ((await statusIfAdmitted(address)) === undefined)
        return askNode({ report: name, matching }, CLUSTER_RESPONSE_MS_MAX);
      const url = `http://${formatAddress(address)}/${name}?${new URLSearchParams({ matching })}`;
      const body = await fetchJson(url, { token: address.token, atMostMs: CLUSTER_RESPONSE_MS_MAX });
      if (body !== undefined && (name === 'clients' ? name : 'answers') in body) return body;
      throw new RuntimeError('NO_ANSWER', unsupported(formatAddress(address)));
    },
    status: async () => statusOf(loaded, (await overHttp()) ? await httpAddress(loaded) : undefined),
  };
}

/** Asks over gRPC if the node has no HTTP address, or if the command lacks its admin token. Errors: those of Transport. */
export async function statusOf(loaded: LoadedConfig, http: ServerAddress | undefined): Promise<ServerStatus> {
  const status = http && (await statusIfAdmitted(http));
  if (status !== undefined) return status;
  const ask = await connect(loaded);
  return (await ask({ report: 'status', matching: '' }, CLUSTER_RESPONSE_MS_MAX)) as ServerStatus; // the response to this request
}

/** Returns undefined if the node refers the command to its gRPC port. */
const statusIfAdmitted = (address: ServerAddress): Promise<ServerStatus | undefined> =>
  fetchStatus(address).catch((error: unknown) => {
    if (error instanceof StatusNeedsLogin && error.grpcPort !== undefined) return undefined;
    throw error;
  });

/** Runs an operation on the node, but waits no longer than for a ping. Errors: those of Transport. */
export async function runBriefly<Of extends Operation>(
  { method, path }: Of,
  input: z.input<Of['input']>,
  { loaded, caller }: Pick<LocalOptions, 'loaded' | 'caller'>,
): Promise<z.output<Of['output']>> {
  const ask = await connect(loaded);
  const output = await ask({ operation: `${method} ${path}`, input, dryRun: false, caller }, PING_MS_MAX);
  return output as z.output<Of['output']>; // the response to this request
}

const unsupported = (address: string): string =>
  `the server at ${address} does not support this command: restart it with this version, or run the command against another node`;

type Ask = (request: CommandRequest, timeoutMs: number) => Promise<object>;

async function connect(loaded: LoadedConfig): Promise<Ask> {
  const target = await grpcAddress(loaded).catch((error: unknown) => {
    throw error instanceof RuntimeError ? new NotDelivered(error.code, error.message) : error;
  });
  const address = formatAddress(target);
  const { NodeCalls } = await import('@robustmq/node-runtime/rpc-nodes');
  const { loadPeerAccess } = await import('@robustmq/node-runtime/tls');
  const calls = new NodeCalls(await loadPeerAccess(await withAccessTo(target, loaded)));
  return async (input, timeoutMs) => {
    const response = (await calls.ask(address, { question: 'command', input, timeoutMs }).catch((error: unknown) => {
      const why = errorMessage(error);
      const failure = error instanceof NodeCallError ? error.failure : undefined;
      if (failure === 'unsupported') throw new NotDelivered('USAGE', unsupported(address));
      if (failure === 'unauthenticated') throw new RuntimeError('ACCESS_DENIED', why);
      const Failure =
        failure === 'unreachable' || failure === 'starting' || 'ping' in input ? NotDelivered : RuntimeError;
      throw new Failure('NO_ANSWER', `the server at ${address} does not respond: ${why}. ${NO_SERVER_ADVICE}`);
    })) as CommandResponse; // the response to this question
    if ('problem' in response) throw new OperationFailed(response.problem);
    return response.output;
  };
}

async function runInCommand(
  { operation, input, dryRun }: { readonly operation: Operation; readonly input: unknown; readonly dryRun: boolean },
  { loaded, program, caller }: LocalOptions,
): Promise<object> {
  const config = await withStartedServer(loaded);
  const { previewOperation, runOperation } = await import('../operations/run-operation.js');
  const { OperationError } = await import('../operations/operation-error.js');
  const { PeerQueryFanOut } = await import('../peer-queries/peer-query-fan-out.js');
  const { loadClusterTls } = await import('@robustmq/node-runtime/tls');
  // One name for each import(), so that the bundler loads only its file and not the broker.
  const { ClusterNodes } = await import('@robustmq/roles');
  const { withCurrentRevision } = await import('@robustmq/roles');
  const { NodeTable } = await import('@robustmq/roles');
  return withMetadata(config, async (meta) => {
    if (operation.needs === 'cluster') await listNodes(meta); // without the metadata, no node would be queried
    const nodes = new ClusterNodes(
      { config, tls: await loadClusterTls(config), clock },
      undefined,
      new NodeTable({ meta, clock }),
    );
    const cluster = new PeerQueryFanOut(clock, () => nodes);
    const storedConfig = async () => (await withCurrentRevision(loaded, meta)).config;
    const services = { program, clock, config: () => config, storedConfig, meta: async () => meta, cluster };
    return (dryRun ? previewOperation : runOperation)(operation, input, { services, caller }).catch(
      (error: unknown) => {
        throw error instanceof OperationError
          ? new OperationFailed(error.withProgramName(program).problemDetails)
          : error;
      },
    );
  });
}
