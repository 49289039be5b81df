// Runs the built servers in three topologies: one node with all roles; a cluster of three, to which clients connect
// round-robin; and broker-only with meta-only. They use default settings, except for ports and what a test adds. Data
// directories survive restarts.

import { freePort, runCommand, type ServerOptions, type ServerProcess } from '@robustmq/e2e/server-process';
import { ServingTogether } from '@robustmq/e2e/serving-together';
import type { BrokerAddress, Transport } from './client.js';

export type Settings = Readonly<Record<string, string>>;

export interface Additions {
  readonly settings: Settings;
  /** The CA of the certificate in the settings. If set, each node opens a TLS listener. */
  readonly caFile?: string;
}

export interface Deployment {
  readonly broker: BrokerAddress;
  /** Contains the data directory of each node, named by node id. */
  readonly root: string;
  /** The process of the first node. */
  readonly process: ServerProcess;
  /** Stops all servers, and restarts them on their data with the additional settings. */
  restart(signal: 'SIGTERM' | 'SIGKILL', added?: Additions): Promise<void>;
  /** Runs a robust-server command, such as `users add ann`, with the given standard input. Resolves with its output. */
  command(args: readonly string[], input?: string): Promise<string>;
  stop(): Promise<void>;
}

export type Shape = 'one node' | 'one joined node' | 'three nodes' | 'meta-only and broker-only';

interface Role {
  readonly id: number;
  readonly app: NonNullable<ServerOptions['app']>;
  /** The nodes in its `meta.peers`, unless it has a join list. */
  readonly peers: readonly number[] | 'join';
  readonly set?: Settings;
}

interface Node extends Role {
  readonly set: Settings;
  /** host:port */
  readonly listeners: Readonly<Record<Transport, string>>;
}

type Program = Pick<ServerOptions, 'launcher' | 'env'>;

export interface DeployOptions {
  /** Overrides the build in the app's dist directory, or the environment. */
  readonly program?: Program;
  readonly settings?: Settings;
  /** Populates the parent of the data directories before startup. */
  readonly prepare?: (root: string) => Promise<unknown>;
}

/** No load balancer checks readiness here, so a node can disconnect its clients at once. */
const NO_DRAIN = { 'mqtt.cluster.drain_delay': '0s', 'mqtt.cluster.drain': '0s' };
const FOUNDER = { 'meta.bootstrap': 'true', 'grpc.secret': 'the secret of the recorded data directories' };

/** The first node receives the commands, and shuts down first, while its metadata is available. */
const ROLES: Readonly<Record<Shape, readonly Role[]>> = {
  'one node': [{ id: 1, app: 'robust-server', peers: [] }],
  'one joined node': [{ id: 1, app: 'robust-server', peers: 'join', set: FOUNDER }],
  'three nodes': [1, 2, 3].map((id) => ({ id, app: 'robust-server', peers: [1, 2, 3], set: NO_DRAIN })),
  'meta-only and broker-only': [
    { id: 2, app: 'broker-only', peers: [1] },
    { id: 1, app: 'meta-only', peers: [] },
  ],
};

/** Starts a deployment. Its directories are empty unless `prepare` populates them. */
export async function deploy(shape: Shape, options: DeployOptions = {}): Promise<Deployment> {
  const cluster = await ServingTogether.prepare(ROLES[shape].map(({ id }) => id));
  await options.prepare?.(cluster.directory);
  const address = async () => `127.0.0.1:${await freePort()}`;
  const nodes: Node[] = [];
  for (const role of ROLES[shape]) {
    const listeners = { tcp: cluster.mqtt.get(role.id) ?? '', ws: await address(), tls: await address() };
    nodes.push({ ...role, listeners, set: { ...role.set, 'mqtt.listeners.ws.bind': listeners.ws } });
  }
  const running = new RunningDeployment(cluster, nodes, options.program ?? {});
  await running.start({ settings: options.settings ?? {} });
  return running;
}

/** Returns the node addresses round-robin. */
class InTurn implements BrokerAddress {
  readonly #nodes: readonly Node[];
  readonly #caFile: string | undefined;
  #asked = 0;

  constructor(nodes: readonly Node[], caFile: string | undefined) {
    this.#nodes = nodes.filter(({ app }) => app !== 'meta-only');
    this.#caFile = caFile;
  }

  get tcp(): string {
    return this.#next('tcp');
  }

  get ws(): string {
    return this.#next('ws');
  }

  get tls(): BrokerAddress['tls'] {
    return this.#caFile === undefined ? undefined : { address: this.#next('tls'), caFile: this.#caFile };
  }

  #next(transport: Transport): string {
    return this.#nodes[this.#asked++ % this.#nodes.length]?.listeners[transport] ?? '';
  }
}

class RunningDeployment implements Deployment {
  readonly root: string;
  readonly #cluster: ServingTogether;
  readonly #program: Program;
  readonly #nodes: readonly Node[];
  readonly #first: Node;
  broker: BrokerAddress;
  /** Stays available after the process has ended. */
  process!: ServerProcess;

  constructor(cluster: ServingTogether, nodes: readonly Node[], program: Program) {
    this.root = cluster.directory;
    this.#cluster = cluster;
    this.#program = program;
    this.#nodes = nodes;
    this.#first = nodes[0] as Node; // every shape has a node
    this.broker = new InTurn(nodes, undefined);
  }

  async start({ settings, caFile }: Additions): Promise<void> {
    this.broker = new InTurn(this.#nodes, caFile);
    const starts = this.#nodes.map(({ id, app, peers, set, listeners }) => {
      const tls = caFile === undefined ? {} : { 'mqtt.listeners.tls.bind': listeners.tls };
      const all = app === 'meta-only' ? {} : { ...set, ...settings, ...tls };
      return this.#cluster.run(id, all, { app, peers, ...this.#program });
    });
    this.process = this.#cluster.serverOf(this.#first.id);
    await Promise.all(starts);
  }

  /** A graceful shutdown stops one node at a time, as an operator would. */
  async restart(signal: 'SIGTERM' | 'SIGKILL', added: Additions = { settings: {} }): Promise<void> {
    if (signal === 'SIGKILL') await this.#cluster.killAll();
    else for (const { id } of this.#nodes) await this.#cluster.end(id, signal);
    await this.start(added);
  }

  async command(args: readonly string[], input = ''): Promise<string> {
    const { id, app, peers, set } = this.#first;
    const settings = Object.entries({ ...this.#cluster.settingsOf(id, peers), ...set });
    const flags = ['--data-path', this.#cluster.pathOf(id), ...settings.flatMap((pair) => ['--set', pair.join('=')])];
    const { code, stdout, stderr } = await runCommand([...args, ...flags], { ...this.#program, app, input });
    if (code !== 0) throw new Error(`${app} ${args.join(' ')} ended with ${code}: ${stdout}${stderr}`);
    return stdout;
  }

  stop(): Promise<void> {
    return this.#cluster[Symbol.asyncDispose]();
  }
}
