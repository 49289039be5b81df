// Three built nodes with metadata and journal, on real sockets and disks, and a journal client in this process.

import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { freePort, ServerProcess } from '@robustmq/e2e/server-process';
import { RemoteShardStorage } from '@robustmq/journal-engine/client';
import { connectMeta, type MetaClient } from '@robustmq/meta-raft/client';
import { listNodes } from '@robustmq/node-runtime';

export const JOURNAL_NODES = [1, 2, 3] as const;
export type JournalNodeId = (typeof JOURNAL_NODES)[number];

export class JournalCluster {
  readonly #directory: string;
  readonly #ports = new Map<JournalNodeId, number>();
  readonly #processes = new Map<JournalNodeId, ServerProcess>();
  readonly #onExit = () => {
    for (const server of this.#processes.values()) server.signal('SIGKILL');
  };

  private constructor(directory: string) {
    this.#directory = directory;
    process.once('exit', this.#onExit);
  }

  static async start(directory: string): Promise<JournalCluster> {
    const cluster = new JournalCluster(directory);
    for (const id of JOURNAL_NODES) {
      cluster.#ports.set(id, await freePort());
      await mkdir(cluster.#path(id), { recursive: true });
    }
    await Promise.all(JOURNAL_NODES.map((id) => cluster.start(id)));
    return cluster;
  }

  get endpoints(): string[] {
    return JOURNAL_NODES.map((id) => `127.0.0.1:${this.#ports.get(id)}`);
  }

  /** Resolves when the node reports that it is ready. */
  async start(id: JournalNodeId): Promise<void> {
    const peers = Object.fromEntries(this.endpoints.map((endpoint, i) => [`meta.peers.${i + 1}`, endpoint]));
    const set = {
      ...peers,
      node_id: String(id),
      roles: 'meta,journal',
      'grpc.bind': `127.0.0.1:${this.#ports.get(id)}`,
    };
    const server = new ServerProcess({ dataPath: this.#path(id), set });
    this.#processes.set(id, server);
    await server.ready();
  }

  async kill(id: JournalNodeId): Promise<void> {
    await this.#processes.get(id)?.end('SIGKILL');
    this.#processes.delete(id);
  }

  /** A paused node keeps its connections, and does not know how long it was paused. */
  signal(id: JournalNodeId, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#processes.get(id)?.signal(signal);
  }

  async close(): Promise<void> {
    await Promise.all(JOURNAL_NODES.map((id) => this.kill(id)));
    process.off('exit', this.#onExit);
    await rm(this.#directory, { recursive: true, force: true });
  }

  #path(id: JournalNodeId): string {
    return join(this.#directory, `node-${id}`);
  }
}

export interface JournalClient {
  readonly meta: MetaClient;
  readonly storage: RemoteShardStorage;
  close(): Promise<void>;
}

export async function connectJournal(cluster: JournalCluster): Promise<JournalClient> {
  const meta = connectMeta({ endpoints: cluster.endpoints });
  const findNodes = async () => {
    const nodes = await listNodes(meta);
    return nodes.flatMap(({ nodeId: node, addresses: { grpc: address = '' } }) => [{ node, address }]);
  };
  const storage = await RemoteShardStorage.open({ clusterName: 'robustmq' }, { meta, findNodes });
  return {
    meta,
    storage,
    close: async () => {
      await storage.close();
      await meta.close();
    },
  };
}
