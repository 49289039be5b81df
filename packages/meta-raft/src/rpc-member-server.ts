// The gRPC server of a node whose application supplies none.

import { Server, ServerCredentials, type ServiceDefinition } from '@grpc/grpc-js';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { Pem } from '@robustmq/stdx/derived-certificates';
import type { Logger } from '@robustmq/stdx/logger';
import { LOADED_TWICE_ADVICE } from '@robustmq/stdx/module-copies';
import { isOwnPort } from '@robustmq/stdx/own-ports';
import { waitAtMost } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { loggerForMistakes } from '@robustmq/stdx/unknown-options';
import { trackAcceptedSockets } from './client/accepted-sockets.js';
import { acceptBulkTransfers } from './client/bulk-connections.js';
import { useExclusivePorts } from './client/exclusive-ports.js';
import { requireSecret } from './client/rpc-secret.js';
import { ServiceRouter } from './client/service-router.js';
import { check, MetaError } from './errors.js';
import type { ResolvedMetaOptions } from './options.js';
import { META_OPEN_METHODS, META_SERVICES, type RpcMount } from './rpc-service-list.js';

const SERVER_OPTIONS = {
  // Fits the largest journal record, for a journal that shares this server.
  'grpc.max_receive_message_length': 72 * MiB,
  'grpc.max_send_message_length': 72 * MiB,
  // Cleans up the streams of a dead client.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 5000,
  'grpc.keepalive_permit_without_calls': 1,
};
/** How long close() waits for responses in flight. Streams never finish on their own. */
const CLOSE_TIMEOUT_MS = 500;
const ADDRESS = /^(\[[0-9a-f:.]+\]|[^\s:/[\]]+):(\d{1,5})$/i;
const LOOPBACK = /^(localhost|127(\.\d+){3}|\[::1\]):/;

export interface MemberServer extends RpcMount {
  close(): Promise<void>;
}

interface MemberServerDeps {
  readonly services: readonly ServiceDefinition[];
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Returns undefined for a node that need not listen. Errors: INVALID_ARGUMENT, ADDRESS_IN_USE. */
export async function startMemberServer(
  bind: string | undefined,
  options: ResolvedMetaOptions,
  deps: MemberServerDeps,
): Promise<MemberServer | undefined> {
  const { node, addresses, secret, certificates } = options;
  const expectsCallers = addresses.size > 1 || secret !== undefined || certificates !== undefined;
  const address = bind ?? (expectsCallers ? addresses.get(node) : undefined);
  if (address === undefined) return undefined;
  try {
    return await listen(address, options, deps);
  } catch (error) {
    const needsPort = bind !== undefined || addresses.size > 1 || deps.services.length > 0;
    if (needsPort || !(error instanceof MetaError)) throw error;
    loggerForMistakes(deps.logger).warn(`this single metadata node serves only its own process: ${error.message}`);
    return undefined;
  }
}

async function listen(
  address: string,
  { node, addresses, secret, credentials, certificates }: ResolvedMetaOptions,
  { services, clock, logger }: MemberServerDeps,
): Promise<MemberServer> {
  for (const [id, peer] of addresses) checkAddress(`peers[${id}]`, peer);
  checkAddress('bind', address);
  const pem = await certificates;
  if (credentials !== undefined && !pem)
    throw check.error('rpc', undefined, 'a gRPC server with TLS, because credentials is set');
  if (secret === '' || (secret === undefined && !pem && !LOOPBACK.test(address)))
    throw check.error('secret', secret, `a string that all nodes share, to protect ${address}`);

  const refusals = new RateLimitedLog(clock, logger, { level: 'warn', linesMax: 2, windowMs: 60_000 });
  const onRefused = (caller: string) => refusals.log({ caller }, 'rejected a gRPC call with a missing or wrong secret');
  const interceptors = secret === undefined ? [] : [requireSecret(secret, new Set(META_OPEN_METHODS), onRefused)];
  const server = new Server({ ...SERVER_OPTIONS, interceptors });
  useExclusivePorts(server);
  const router = new ServiceRouter(server, [...META_SERVICES, ...services]);
  const cause = await new Promise<Error | null>((resolve) =>
    server.bindAsync(address, serverCredentials(pem), resolve),
  );
  const [, host = '', port] = ADDRESS.exec(address) ?? [];
  if (cause) {
    server.forceShutdown();
    const advice = isOwnPort(Number(port))
      ? `This process already listens there. ${LOADED_TWICE_ADVICE}`
      : 'Free the port, or set bind to a local address';
    const message = `Node ${node} cannot listen on ${address}: ${cause.message}. ${advice}.`;
    throw new MetaError('ADDRESS_IN_USE', message, { cause });
  }
  acceptBulkTransfers(server, clock);
  const destroySockets = trackAcceptedSockets(host, Number(port)).close;
  return {
    mount: (definition, implementation) => router.mount(definition, implementation),
    close: async () => {
      await waitAtMost(clock, CLOSE_TIMEOUT_MS, new Promise((resolve) => server.tryShutdown(resolve)));
      server.forceShutdown();
      destroySockets();
    },
  };
}

function serverCredentials(pem: Pem | undefined): ServerCredentials {
  if (pem === undefined) return ServerCredentials.createInsecure();
  // The last argument requires a client certificate.
  return ServerCredentials.createSsl(pem.ca, [{ cert_chain: pem.cert, private_key: pem.key }], true);
}

function checkAddress(name: string, address: string): void {
  if (!ADDRESS.test(address))
    throw new MetaError('INVALID_ARGUMENT', `${name} is ${JSON.stringify(address)}: expected host:port`);
}
