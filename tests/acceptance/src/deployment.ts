// Runs the built servers in three topologies: one node with all roles; a cluster of three, to which clients connect
// round-robin; and broker-only with meta-only. They use default settings, except for ports and what a test adds. Data
// directories survive restarts.

import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort, runCommand, type ServerOptions, ServerProcess } from '@robustmq/e2e/server-process';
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

export type Shape = 'one node' | 'three nodes' | 'meta-only and broker-only';

interface Node {
  readonly app?: 'meta-only' | 'broker-only';
  readonly dataPath: string;
  readonly set: Settings;
  /** host:port */
  readonly listeners: Readonly<Record<Transport, string>>;
  process?: ServerProcess;
}

type Program = Pick<ServerOptions, 'launcher' | 'env'>;

export interface DeployOptions {
  /** Overrides the build in the app's dist directory, or the environment. */
  readonly program?: Program;
  readonly settings?: Settings;
  /** Populates the parent of the data directories before startup. */
  readonly prepare?: (root: string) => Promise<unknown>;
}

const NODES: Readonly<Record<Shape, (root: string) => Promise<Node[]>>> = {
  'one node': async (root) => [await newNode(root, 1)],
  'three nodes': threeNodes,
  'meta-only and broker-only': splitRoles,
};

/** Starts a deployment. Its directories are empty unless `prepare` populates them. */
export async function deploy(shape: Shape, options: DeployOptions = {}): Promise<Deployment> {
  const root = await mkdtemp(join(tmpdir(), 'robustmq-acceptance-'));
  await options.prepare?.(root);
  const nodes = await NODES[shape](root);
  const running = new RunningDeployment(root, nodes, options.program ?? {});
  await running.start({ settings: options.settings ?? {} });
  return running;
}

async function newNode(root: string, id: number): Promise<Node> {
  const address = async () => `127.0.0.1:${await freePort()}`;
  const listeners = { tcp: await address(), ws: await address(), tls: await address() };
  const set = {
    node_id: String(id),
    'grpc.bind': await address(),
    'mqtt.listeners.tcp.bind': listeners.tcp,
    'mqtt.listeners.ws.bind': listeners.ws,
  };
  return { dataPath: join(root, String(id)), set, listeners };
}

async function threeNodes(root: string): Promise<Node[]> {
  const nodes = await Promise.all([1, 2, 3].map((id) => newNode(root, id)));
  const peers = Object.fromEntries(nodes.map(({ set }, i) => [`meta.peers.${i + 1}`, set['grpc.bind'] ?? '']));
  // No load balancer checks readiness here, so a node can disconnect its clients at once.
  const common = { ...peers, 'mqtt.cluster.drain_delay_seconds': '0', 'mqtt.cluster.drain_seconds': '0' };
  return nodes.map((node) => ({ ...node, set: { ...common, ...node.set } }));
}

/** The broker is first, because it receives the commands and must shut down while its metadata is available. */
async function splitRoles(root: string): Promise<Node[]> {
  const [meta, broker] = [await newNode(root, 1), await newNode(root, 2)];
  const grpc = meta.set['grpc.bind'] ?? '';
  return [
    { ...broker, app: 'broker-only', set: { ...broker.set, 'meta.peers.1': grpc } },
    { ...meta, app: 'meta-only', set: { node_id: '1', 'grpc.bind': grpc } },
  ];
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
  readonly #program: Program;
  readonly #nodes: readonly Node[];
  broker: BrokerAddress;

  constructor(root: string, nodes: readonly Node[], program: Program) {
    this.root = root;
    this.#program = program;
    this.#nodes = nodes;
    this.broker = new InTurn(nodes, undefined);
  }

  get process(): ServerProcess {
    const process = this.#nodes[0]?.process;
    if (!process) throw new Error('no node was started');
    return process;
  }

  async start({ settings, caFile }: Additions): Promise<void> {
    this.broker = new InTurn(this.#nodes, caFile);
    for (const node of this.#nodes) {
      await mkdir(node.dataPath, { recursive: true });
      const tls = caFile === undefined ? {} : { 'mqtt.listeners.tls.bind': node.listeners.tls };
      const { app = 'robust-server', dataPath } = node;
      const set = app === 'meta-only' ? node.set : { ...node.set, ...settings, ...tls };
      node.process = new ServerProcess({ app, dataPath, ...this.#program, set });
    }
    await Promise.all(this.#nodes.map((node) => node.process?.ready()));
  }

  async restart(signal: 'SIGTERM' | 'SIGKILL', added: Additions = { settings: {} }): Promise<void> {
    await this.#end(signal);
    await this.start(added);
  }

  async command(args: readonly string[], input = ''): Promise<string> {
    const { app = 'robust-server', dataPath = '', set = {} } = this.#nodes[0] ?? {};
    const settings = Object.entries(set).flatMap(([key, value]) => ['--set', `${key}=${value}`]);
    const { code, stdout, stderr } = await runCommand([...args, '--data-path', dataPath, ...settings], {
      ...this.#program,
      app,
      input,
    });
    if (code !== 0) throw new Error(`${app} ${args.join(' ')} ended with ${code}: ${stdout}${stderr}`);
    return stdout;
  }

  async stop(): Promise<void> {
    await this.#end('SIGKILL');
    await rm(this.root, { recursive: true, force: true });
  }

  /** A graceful shutdown stops one node at a time, as an operator would. */
  async #end(signal: NodeJS.Signals): Promise<void> {
    if (signal === 'SIGKILL') await Promise.all(this.#nodes.map((node) => node.process?.end(signal)));
    else for (const node of this.#nodes) await node.process?.end(signal);
  }
}
