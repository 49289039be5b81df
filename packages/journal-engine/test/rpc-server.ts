// A journal behind a real gRPC server on a loopback port, as in a node.

import { Server, ServerCredentials, type ServiceDefinition, type UntypedServiceImplementation } from '@grpc/grpc-js';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import type { Clock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { RemoteShardStorage, type RemoteStorageOptions } from '../src/client/index.js';
import type { JournalNode } from '../src/client/node-connection.js';
import { type JournalServiceDeps, mountJournalService, type ServedClaims } from '../src/service/journal-grpc-server.js';

export const CLUSTER = 'tests';

export interface JournalServerOptions {
  readonly clock: Clock;
  readonly node?: number;
  readonly port?: number;
  readonly windowBytes?: number;
  readonly claims?: ServedClaims;
  readonly onShardReleased?: JournalServiceDeps['onShardReleased'];
  /** A server that already has services. */
  readonly server?: Server;
}

export const newServer = (): Server => new Server({ 'grpc.max_receive_message_length': 72 * 1024 * 1024 });

export class JournalServer {
  readonly node: JournalNode;
  readonly #server: Server;
  readonly #close: () => void;

  private constructor(server: Server, node: JournalNode, close: () => void) {
    this.#server = server;
    this.node = node;
    this.#close = close;
  }

  static async start(storage: ShardStorage, options: JournalServerOptions): Promise<JournalServer> {
    const { clock, node = 1, port = 0, windowBytes, claims, onShardReleased, server = newServer() } = options;
    const rpc = {
      mount: (definition: ServiceDefinition, implementation: UntypedServiceImplementation) =>
        server.addService(definition, implementation),
    };
    const window = windowBytes === undefined ? {} : { windowBytes };
    const service = mountJournalService(
      { clusterName: CLUSTER, nodeId: node, ...window },
      { storage, clock, rpc, ...(claims ? { claims } : {}), ...(onShardReleased ? { onShardReleased } : {}) },
    );
    const bound = await new Promise<number>((resolve, reject) => {
      server.bindAsync(`127.0.0.1:${port}`, ServerCredentials.createInsecure(), (error, found) =>
        error ? reject(error) : resolve(found),
      );
    });
    return new JournalServer(server, { node, address: `127.0.0.1:${bound}` }, () => service.close());
  }

  /** Breaks all connections without notice, like a killed process. */
  kill(): void {
    this.#server.forceShutdown();
  }

  /** Closes the service, but keeps listening, like a node that is still closing its other roles. */
  closeService(): void {
    this.#close();
  }

  close(): void {
    this.#close();
    this.#server.forceShutdown();
  }
}

export function remoteOf(
  servers: () => readonly JournalNode[] | Promise<readonly JournalNode[]>,
  deps: { readonly clock: Clock; readonly meta: MemoryMeta; readonly options?: Partial<RemoteStorageOptions> },
): Promise<RemoteShardStorage> {
  const { clock, meta, options } = deps;
  return RemoteShardStorage.open(
    { clusterName: CLUSTER, offsetCommitIntervalMs: 0, ...options },
    { clock, meta: meta.connect(), prng: createPrng('remote'), findNodes: async () => servers() },
  );
}

export { createMemoryMeta };
