// A cluster of built servers on this machine, with ports and directories that survive restarts. By default, each node
// runs all roles. The clusters of the acceptance and conformance tests are built on it.

import { deepStrictEqual } from 'node:assert';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually } from './eventually.js';
import { freePort, type ServerOptions, ServerProcess } from './server-process.js';

type Settings = Readonly<Record<string, string>>;

interface Program extends Pick<ServerOptions, 'app' | 'launcher' | 'env' | 'args'> {
  /** The nodes in `meta.peers`. Default: all. With `join`, all nodes are in that list instead. */
  readonly peers?: readonly number[] | 'join';
}

export class ServingTogether implements AsyncDisposable {
  /** Contains the data directory of each node, named by node id. */
  readonly directory: string;
  readonly #grpc: ReadonlyMap<number, string>;
  readonly #running = new Map<number, ServerProcess>();
  /** The host:port of each node, which is stable across restarts. */
  readonly mqtt: ReadonlyMap<number, string>;
  readonly http = new Map<number, string>();
  /** No node may outlive this process, however it exits. */
  readonly #onExit = (): void => {
    for (const server of this.#running.values()) server.signal('SIGKILL');
  };

  private constructor(directory: string, grpc: ReadonlyMap<number, string>, mqtt: ReadonlyMap<number, string>) {
    this.directory = directory;
    this.#grpc = grpc;
    this.mqtt = mqtt;
    process.once('exit', this.#onExit);
  }

  /** Resolves when all nodes are serving, over gRPC links. */
  static async start(
    nodes: readonly number[],
    set: Settings | ((node: number) => Settings) = {},
  ): Promise<ServingTogether> {
    const cluster = await ServingTogether.prepare(nodes);
    const settings = new Map(nodes.map((node) => [node, typeof set === 'function' ? set(node) : set]));
    await Promise.all(nodes.map((node) => cluster.run(node, settings.get(node))));
    const brokers = nodes.filter((node) => settings.get(node)?.['roles']?.includes('broker') !== false);
    if (brokers.length > 1) await cluster.expectLinks('grpc', brokers);
    return cluster;
  }

  /** Creates the cluster without starting any node. Its disposal deletes the directory. */
  static async prepare(nodes: readonly number[], directory?: string): Promise<ServingTogether> {
    const grpc = new Map<number, string>();
    const mqtt = new Map<number, string>();
    for (const node of nodes)
      for (const addresses of [grpc, mqtt]) addresses.set(node, `127.0.0.1:${await freePort()}`);
    return new ServingTogether(directory ?? (await mkdtemp(join(tmpdir(), 'robustmq-many-'))), grpc, mqtt);
  }

  /** Resolves when the node serves. */
  async run(node: number, set: Settings = {}, program: Program = {}): Promise<void> {
    const { http = '' } = await this.launch(node, set, program).ready();
    this.http.set(node, http);
  }

  /** Resolves when each of the brokers has this link to all the others. */
  async expectLinks(link: 'grpc' | 'direct', brokers: readonly number[] = [...this.#running.keys()]): Promise<void> {
    const check = async (node: number) => {
      const metrics = await (await fetch(`http://${this.http.get(node)}/metrics`)).text();
      const values = metrics.matchAll(/^mqtt_cluster_grpc_link\{.* (\d)$/gm);
      const links = Array.from(values, ([, value]) => (value === '1' ? 'grpc' : 'direct'));
      deepStrictEqual({ node, links }, { node, links: Array(brokers.length - 1).fill(link) });
    };
    await Promise.all(brokers.map((node) => eventually(() => check(node), { intervalMs: 500 })));
  }

  launch(node: number, set: Settings = {}, { peers, ...program }: Program = {}): ServerProcess {
    const server = new ServerProcess({
      dataPath: this.pathOf(node),
      set: { ...this.settingsOf(node, peers), ...set },
      ...program,
    });
    this.#running.set(node, server);
    return server;
  }

  /** The id and the addresses of a node, and `meta.peers`. */
  settingsOf(node: number, peers?: Program['peers']): Settings {
    return {
      'grpc.bind': this.grpcOf(node),
      'mqtt.listeners.tcp.bind': this.mqtt.get(node) ?? '',
      ...(peers === 'join'
        ? { join: [...this.#grpc.values()].join() }
        : { node_id: String(node), ...this.#peerSettings(peers) }),
    };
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

  /** The nodes that were started and not ended. */
  get running(): ReadonlyMap<number, ServerProcess> {
    return this.#running;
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
    return join(this.directory, String(node));
  }

  urlOf(node: number): string {
    return `mqtt://${this.mqtt.get(node)}`;
  }

  async killAll(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((node) => this.end(node, 'SIGKILL')));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.killAll();
    process.off('exit', this.#onExit);
    await rm(this.directory, { recursive: true, force: true });
  }
}
