// Three metadata nodes, three journal nodes and two brokers with two message shards, as built servers with TLS.

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually } from '@robustmq/e2e/eventually';
import { freePort, runCommand, ServerProcess } from '@robustmq/e2e/server-process';
import { assert } from '@robustmq/stdx/assert';
import type { Prng } from '@robustmq/stdx/prng';

const META_NODES: readonly number[] = [1, 2, 3];
const STORAGE_NODES: readonly number[] = [4, 5, 6];
export const BROKER_NODES: readonly number[] = [7, 8];
export const ALL_NODES: readonly number[] = [...META_NODES, ...STORAGE_NODES, ...BROKER_NODES];

type Listener = 'grpc' | 'http' | 'mqtt';
type Settings = Readonly<Record<string, string>>;

export interface SplitClusterOptions {
  readonly directory: string;
}

export class SplitCluster implements AsyncDisposable {
  readonly running = new Map<number, ServerProcess>();
  readonly #options: SplitClusterOptions;
  readonly #ports: ReadonlyMap<string, number>;
  #token = '';
  readonly #onExit = (): void => {
    for (const server of this.running.values()) server.signal('SIGKILL');
  };

  private constructor(options: SplitClusterOptions, ports: ReadonlyMap<string, number>) {
    this.#options = options;
    this.#ports = ports;
    process.once('exit', this.#onExit);
  }

  static async prepare(options: SplitClusterOptions): Promise<SplitCluster> {
    const ports = new Map<string, number>();
    for (const node of ALL_NODES)
      for (const listener of ['grpc', 'http', 'mqtt']) ports.set(`${node} ${listener}`, await freePort());
    return new SplitCluster(options, ports);
  }

  async bootstrap(): Promise<void> {
    await this.start([...META_NODES, ...STORAGE_NODES]);
    await this.start(BROKER_NODES);
    const { code, stdout, stderr } = await this.command(7, ['tokens', 'add', 'chaos', '--role', 'admin']);
    assert(code === 0, stderr);
    this.#token = stdout.trim();
  }

  addressOf(node: number, listener: Listener): string {
    return `127.0.0.1:${this.#ports.get(`${node} ${listener}`)}`;
  }

  /** Resolves when the nodes are ready. */
  async start(nodes: readonly number[]): Promise<void> {
    for (const node of nodes) {
      this.running.set(node, new ServerProcess({ app: appOf(node), set: this.#settingsOf(node) }));
    }
    await Promise.all(nodes.map((node) => this.running.get(node)?.ready()));
  }

  async stop(nodes: readonly number[], signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    await Promise.all(nodes.map((node) => this.running.get(node)?.end(signal)));
    for (const node of nodes) this.running.delete(node);
  }

  command(node: number, args: readonly string[]): ReturnType<typeof runCommand> {
    const settings = Object.entries(this.#settingsOf(node)).flatMap(([key, value]) => ['--set', `${key}=${value}`]);
    return runCommand([...args, ...settings], { app: appOf(node) });
  }

  /** Calls a route under /api/v2. */
  async get<Body>(node: number, route: string): Promise<Body> {
    const headers = { authorization: `Bearer ${this.#token}` };
    const response = await fetch(`http://${this.addressOf(node, 'http')}/api/v2${route}`, { headers });
    const text = await response.text();
    assert(response.ok, text);
    return JSON.parse(text);
  }

  async untilFaultTolerant(): Promise<void> {
    await eventually(async () => {
      const found = await this.get<{ toleratedNodeFailures: number }>(7, '/cluster/fault-tolerance');
      assert(found.toleratedNodeFailures === 1, JSON.stringify(found));
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop(ALL_NODES);
    process.off('exit', this.#onExit);
    await rm(this.#options.directory, { recursive: true, force: true });
  }

  #settingsOf(node: number): Settings {
    return {
      ...Object.fromEntries(META_NODES.map((peer) => [`meta.peers.${peer}`, this.addressOf(peer, 'grpc')])),
      ...(STORAGE_NODES.includes(node) && { roles: 'journal' }),
      ...(BROKER_NODES.includes(node) && { roles: 'broker' }),
      node_id: String(node),
      data_path: join(this.#options.directory, `node-${node}`),
      advertise_host: '127.0.0.1',
      'grpc.bind': this.addressOf(node, 'grpc'),
      'grpc.secret': 'the secret of a cluster under chaos',
      'http.bind': this.addressOf(node, 'http'),
      'journal.replication_factor': '3',
      'mqtt.listeners.tcp.bind': this.addressOf(node, 'mqtt'),
      'mqtt.cluster.message_shards': '2',
    };
  }
}

function appOf(node: number): 'meta-only' | 'robust-server' | 'broker-only' {
  if (META_NODES.includes(node)) return 'meta-only';
  return STORAGE_NODES.includes(node) ? 'robust-server' : 'broker-only';
}

/** What a fault acts on. */
export interface SplitSite {
  readonly cluster: SplitCluster;
  readonly prng: Prng;
  /** Resolves when new messages of every publisher have been delivered. */
  readonly progress: () => Promise<void>;
}
