// The stopped metadata nodes of a cluster, with real sockets and disks.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { META_SERVICES, type MetaService, startMeta } from '@robustmq/meta-raft';
import {
  type Address,
  Health,
  type LoadedConfig,
  loadConfig,
  openDataDirectory,
  startRpcServer,
} from '@robustmq/node-runtime';
import { nodeDisk } from '@robustmq/wal';

const listen = (bind: Address) =>
  startRpcServer({ bind, services: META_SERVICES }, { health: new Health({ checks: [] }) });

export class StoppedCluster implements AsyncDisposable {
  readonly #directory: string;
  /** By node id. */
  readonly addresses: ReadonlyMap<number, Address>;

  private constructor(directory: string, addresses: ReadonlyMap<number, Address>) {
    this.#directory = directory;
    this.addresses = addresses;
  }

  /** Nodes 1 to `count`. */
  static async of(count: number): Promise<StoppedCluster> {
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-stopped-'));
    const servers = await Promise.all(Array.from({ length: count }, () => listen({ host: '127.0.0.1', port: 0 })));
    const cluster = new StoppedCluster(directory, new Map(servers.map(({ address }, i) => [i + 1, address])));
    for (const node of cluster.addresses.keys()) {
      const { data_path: path, cluster_name: clusterName, node_id: nodeId } = cluster.loaded(node).config;
      await using _made = await openDataDirectory({ path, clusterName, nodeId }, { disk: nodeDisk() });
    }
    const nodes = await Promise.all(servers.map((rpc, i) => startMeta(cluster.#optionsOf(i + 1), { rpc })));
    await Promise.all(nodes.map((node) => node.close()));
    await Promise.all(servers.map((server) => server.close()));
    return cluster;
  }

  addressOf(node: number): string {
    return `127.0.0.1:${this.addresses.get(node)?.port}`;
  }

  loaded(node: number): LoadedConfig {
    const peers = [...this.addresses.keys()].map((peer) => `meta.peers.${peer}=${this.addressOf(peer)}`);
    const path = join(this.#directory, String(node));
    return loadConfig({ set: [`node_id=${node}`, 'cluster_name=ours', `data_path=${path}`, ...peers] });
  }

  /** Runs the metadata of one node while the work is done. */
  async whileRunning<Result>(node: number, work: (meta: MetaService) => Promise<Result>): Promise<Result> {
    await using rpc = await listen({ host: '127.0.0.1', port: this.addresses.get(node)?.port ?? 0 });
    await using meta = await startMeta(this.#optionsOf(node), { rpc });
    return await work(meta);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await rm(this.#directory, { recursive: true, force: true });
  }

  #optionsOf(nodeId: number) {
    const peers = Object.fromEntries([...this.addresses.keys()].map((peer) => [peer, this.addressOf(peer)]));
    return { nodeId, clusterName: 'ours', directory: join(this.#directory, String(nodeId), 'meta'), peers };
  }
}
