// Metadata nodes with real sockets and disks, in this process.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { credentials, Server, ServerCredentials } from '@grpc/grpc-js';
import { until } from '@robustmq/stdx/internal/waits';
import type { Logger } from '@robustmq/stdx/logger';
import type { Disk } from '@robustmq/wal';
import { ClusterClient } from '../src/gen/etcdserverpb/rpc.js';
import { type MetaService, type StartMetaOptions, startMeta } from '../src/index.js';

export interface SocketNode {
  readonly id: number;
  readonly port: number;
  readonly directory: string;
  readonly server: Server;
  service: MetaService | undefined;
  /** Resolves when the node reports a fatal error. */
  failure: Promise<Error>;
}

export interface StartOptions extends Partial<StartMetaOptions> {
  readonly logger?: Logger;
  readonly disk?: Disk;
}

export class SocketNodes {
  readonly directory: string;
  readonly #nodes: SocketNode[] = [];
  readonly #clients: ClusterClient[] = [];

  static async open(): Promise<SocketNodes> {
    return new SocketNodes(await mkdtemp(join(tmpdir(), 'meta-nodes-')));
  }

  private constructor(directory: string) {
    this.directory = directory;
  }

  /** Creates a node that listens, until start() starts it. Pass `port` to reuse the port of a stopped node. */
  async node(id: number, port = 0): Promise<SocketNode> {
    const server = new Server();
    const bound = await new Promise<number>((resolve, reject) => {
      server.bindAsync(`127.0.0.1:${port}`, ServerCredentials.createInsecure(), (error, at) =>
        error ? reject(error) : resolve(at),
      );
    });
    const directory = join(this.directory, String(id));
    const node: SocketNode = {
      id,
      port: bound,
      directory,
      server,
      service: undefined,
      failure: new Promise(() => {}),
    };
    this.#nodes.push(node);
    return node;
  }

  async start(node: SocketNode, among: readonly SocketNode[], options: StartOptions = {}): Promise<MetaService> {
    const { logger, disk, ...rest } = options;
    const peers = Object.fromEntries(among.map(({ id, port }) => [id, `127.0.0.1:${port}`]));
    let failed: (error: Error) => void = () => {};
    node.failure = new Promise((resolve) => {
      failed = resolve;
    });
    node.service = await startMeta(
      { nodeId: node.id, clusterName: 'sockets', directory: node.directory, peers, onError: failed, ...rest },
      {
        rpc: { mount: (definition, implementation) => node.server.addService(definition, implementation) },
        ...(logger ? { logger } : {}),
        ...(disk ? { disk } : {}),
      },
    );
    return node.service;
  }

  async stop(node: SocketNode): Promise<void> {
    await node.service?.close();
    node.service = undefined;
    node.server.forceShutdown();
  }

  /** Restarts the node's server at the same address, with the same directory. */
  async again(node: SocketNode): Promise<SocketNode> {
    await this.stop(node);
    return this.node(node.id, node.port);
  }

  cluster(node: SocketNode): ClusterClient {
    const client = new ClusterClient(`127.0.0.1:${node.port}`, credentials.createInsecure());
    this.#clients.push(client);
    return client;
  }

  async close(): Promise<void> {
    for (const client of this.#clients.splice(0)) client.close();
    await Promise.all(this.#nodes.splice(0).map((node) => this.stop(node)));
    await rm(this.directory, { recursive: true, force: true });
  }
}

export function call<Answer>(run: (done: (error: Error | null, answer: Answer) => void) => unknown): Promise<Answer> {
  return new Promise((resolve, reject) => {
    run((error, answer) => (error ? reject(error) : resolve(answer)));
  });
}

export function voters(node: SocketNode, wanted: readonly number[]): Promise<void> {
  return until(() => JSON.stringify(node.service?.status().membership.voters) === JSON.stringify(wanted));
}
