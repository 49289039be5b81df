// A local cluster of active-active brokers.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort, ServerProcess } from './server-process.js';

type Settings = Readonly<Record<string, string>>;

interface Program {
  /** The nodes in `meta.peers`. Default: all. */
  readonly peers?: readonly number[];
  readonly env?: Readonly<Record<string, string>>;
  readonly launcher?: string;
  readonly args?: readonly string[];
}

export class ServingTogether implements AsyncDisposable {
  readonly #directory: string;
  readonly #grpc: ReadonlyMap<number, string>;
  readonly #running = new Map<number, ServerProcess>();
  /** The host:port of each node, which is stable across restarts. */
  readonly mqtt: ReadonlyMap<number, string>;
  readonly http = new Map<number, string>();

  private constructor(directory: string, grpc: ReadonlyMap<number, string>, mqtt: ReadonlyMap<number, string>) {
    this.#directory = directory;
    this.#grpc = grpc;
    this.mqtt = mqtt;
  }

  /** Resolves when all nodes are serving. */
  static async start(
    nodes: readonly number[],
    set: Settings | ((node: number) => Settings) = {},
  ): Promise<ServingTogether> {
    const cluster = await ServingTogether.prepare(nodes);
    await Promise.all(nodes.map((node) => cluster.run(node, typeof set === 'function' ? set(node) : set)));
    return cluster;
  }

  /** Creates the cluster without starting any node. */
  static async prepare(nodes: readonly number[]): Promise<ServingTogether> {
    const grpc = new Map<number, string>();
    const mqtt = new Map<number, string>();
    for (const node of nodes)
      for (const addresses of [grpc, mqtt]) addresses.set(node, `127.0.0.1:${await freePort()}`);
    return new ServingTogether(await mkdtemp(join(tmpdir(), 'robustmq-many-')), grpc, mqtt);
  }

  /** Resolves when the node serves. */
  async run(node: number, set: Settings = {}, { peers, ...program }: Program = {}): Promise<void> {
    const server = new ServerProcess({
      dataPath: this.pathOf(node),
      set: {
        node_id: String(node),
        'grpc.bind': this.grpcOf(node),
        'mqtt.listeners.tcp.bind': this.mqtt.get(node) ?? '',
        'mqtt.cluster.bind': '127.0.0.1:0',
        ...this.#peerSettings(peers),
        ...set,
      },
      ...program,
    });
    this.#running.set(node, server);
    const { http = '' } = await server.ready();
    this.http.set(node, http);
  }

  /** The `meta.peers` setting of every node. */
  get peers(): Settings {
    return this.#peerSettings();
  }

  #peerSettings(nodes: readonly number[] = [...this.#grpc.keys()]): Settings {
    return Object.fromEntries(nodes.map((peer) => [`meta.peers.${peer}`, this.grpcOf(peer)]));
  }

  /** The MQTT host:port of each node. */
  get addresses(): string[] {
    return [...this.mqtt.values()];
  }

  grpcOf(node: number): string {
    return this.#grpc.get(node) ?? '';
  }

  serverOf(node: number): ServerProcess {
    const server = this.#running.get(node);
    if (!server) throw new Error(`node ${node} does not run`);
    return server;
  }

  async end(node: number, signal: NodeJS.Signals): Promise<number | null> {
    const server = this.#running.get(node);
    this.#running.delete(node);
    return (await server?.end(signal)) ?? null;
  }

  pathOf(node: number): string {
    return join(this.#directory, String(node));
  }

  urlOf(node: number): string {
    return `mqtt://${this.mqtt.get(node)}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.keys()].map((node) => this.end(node, 'SIGKILL')));
    await rm(this.#directory, { recursive: true, force: true });
  }
}
