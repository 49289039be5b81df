// Configures and starts the brokers under test.

import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { expectGrpcLinks } from './broker-links.js';
import { findPeer, jetStreamConfig, type NatsPeer } from './peers.js';
import { freePort, launch, pinned, poll, SERVER_CORE, stop, waitForPort } from './processes.js';
import { connectPacket, runClient } from './raw-clients.js';
import { EARLIER, OURS } from './samples.js';

export const LAUNCHER = resolve('apps/robust-server/dist/bin/robust-server');

export interface BrokerKind {
  readonly name: string;
  readonly env?: NodeJS.ProcessEnv;
  /** Native code needs no warm-up. */
  readonly isNative?: boolean;
  /** Whether the queue of a durable workload is not received, and so not checked. */
  readonly skipsDrain?: boolean;
  readonly usesAllCores?: boolean;
  command(port: number, directory: string): Promise<readonly string[]>;
  /** Rejects if the started broker is not what should be measured. */
  readonly check?: () => Promise<void>;
}

/** A broker on the server core. It keeps its port and data directory across restarts. */
export class Broker {
  readonly port: number;
  readonly kind: BrokerKind;
  readonly directory = mkdtempSync(join(tmpdir(), 'broker-'));
  #process: ChildProcess | undefined;

  private constructor(kind: BrokerKind, port: number) {
    this.kind = kind;
    this.port = port;
  }

  static async start(kind: BrokerKind): Promise<Broker> {
    const broker = new Broker(kind, await freePort());
    await broker.restart();
    await kind.check?.();
    return broker;
  }

  get process(): ChildProcess {
    if (this.#process === undefined) throw new TypeError('the broker has not been started');
    return this.#process;
  }

  /** Starts the stopped broker. Resolves when it has accepted an MQTT client. */
  async restart(): Promise<void> {
    const command = await this.kind.command(this.port, this.directory);
    this.#process = launch(this.kind.usesAllCores ? command : pinned(SERVER_CORE, command), this.kind.env);
    await waitForPort(this.#process, this.port);
    await poll('a CONNACK', () => runClient(this.port, [connectPacket(`probe${this.port}`, 'clean')]).then(() => true));
  }

  /** Kills the broker and deletes its data. */
  async remove(): Promise<void> {
    await stop(this.process);
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

export const setFlags = (settings: readonly string[]): string[] => settings.flatMap((setting) => ['--set', setting]);

/** Our server with default settings, except for its ports and `settings`. */
export function robustmq(settings: readonly string[] = [], launcher = LAUNCHER): BrokerKind {
  return {
    name: OURS,
    command: async (port, directory) => {
      const ports = { 'mqtt.listeners.tcp.bind': port, 'grpc.bind': await freePort(), 'http.bind': await freePort() };
      const binds = Object.entries(ports)
        .filter(([key]) => !settings.some((setting) => setting.startsWith(key)))
        .map(([key, value]) => `${key}=127.0.0.1:${value}`);
      const flags = setFlags([...binds, 'mqtt.listeners.ws.bind=off', ...settings]);
      return [launcher, 'start', '--data-path', directory, ...flags];
    },
  };
}

/** One node of a cluster whose nodes reach each other on `ports`. */
export async function robustmqNode(
  ports: readonly number[],
  index: number,
  settings: readonly string[],
  launcher?: string,
): Promise<BrokerKind> {
  const httpPort = await freePort();
  const cluster = [
    `http.bind=127.0.0.1:${httpPort}`,
    `node_id=${index + 1}`,
    `grpc.bind=127.0.0.1:${ports[index]}`,
    'mqtt.cluster.brokers=many',
    ...ports.map((port, i) => `meta.peers.${i + 1}=127.0.0.1:${port}`),
  ];
  return { ...robustmq([...cluster, ...settings], launcher), check: () => expectGrpcLinks(httpPort) };
}

/** Returns this build, and the earlier one if there is one. */
export function builds(earlier: string | undefined): BrokerKind[] {
  return [robustmq(), ...(earlier ? [{ ...robustmq([], earlier), name: EARLIER }] : [])];
}

/** Returns Mosquitto if it is installed. Its queue is unlimited, so that it drops no message. */
export function mosquitto(settings: readonly string[]): BrokerKind[] {
  return findPeer('Mosquitto').map(({ name, program }) => ({
    name,
    isNative: true,
    command: async (port, directory) => {
      const lines = [
        `listener ${port} 127.0.0.1`,
        `user ${userInfo().username}`,
        `persistence_location ${directory}/`,
        'allow_anonymous true',
        'max_queued_messages 0',
        'set_tcp_nodelay true',
        'log_type error',
        ...settings,
      ];
      return [program, '-c', writeConfig(directory, lines)];
    },
  }));
}

/** Returns FlashMQ if it is installed, with one thread. */
export function flashmq(): BrokerKind[] {
  return findPeer('FlashMQ').map(({ name, program }) => ({
    name,
    isNative: true,
    command: async (port, directory) => {
      const lines = [
        'allow_anonymous true',
        'thread_count 1',
        'quiet true',
        'max_qos_msg_pending_per_client 65535',
        'max_qos_bytes_pending_per_client 1000000000',
        'listen {',
        'protocol mqtt',
        'inet_protocol ip4',
        'inet4_bind_address 127.0.0.1',
        `port ${port}`,
        'tcp_nodelay true',
        '}',
      ];
      return [program, '-c', writeConfig(directory, lines)];
    },
  }));
}

export const aedes: BrokerKind = {
  name: `aedes ${JSON.parse(readFileSync('benches/node_modules/aedes/package.json', 'utf8')).version}`,
  skipsDrain: true, // it would take minutes
  command: async (port) => [process.execPath, resolve('benches/aedes-server.mjs'), String(port)],
};

/** Our server and aedes, each with a plug-in module that has this source. */
export function withPlugin(source: string): readonly [ours: BrokerKind, aedes: BrokerKind] {
  const loading = (kind: BrokerKind, args: (module: string, directory: string) => string[]): BrokerKind => ({
    name: kind.name,
    command: async (port, directory) => {
      const module = join(directory, 'plugin.mjs');
      writeFileSync(module, source);
      return [...(await kind.command(port, join(directory, 'data'))), ...args(module, directory)];
    },
  });
  const config = (module: string, directory: string) => {
    const file = join(directory, 'robust-server.toml');
    writeFileSync(file, `mqtt.plugins = [${JSON.stringify(module)}]\n`);
    return ['--config', file];
  };
  return [loading(robustmq(), config), loading(aedes, (module) => [module])];
}

/** Returns a NATS node that serves MQTT from streams with a replica on each node. Without routes, it runs alone. */
export function natsNode(
  peer: NatsPeer,
  routePorts: readonly number[] = [],
  index = 0,
  natsPort?: number,
  routeHost = '127.0.0.1',
): BrokerKind {
  return {
    name: peer.name,
    isNative: true,
    command: async (port, directory) => {
      const routes = routePorts.map((route) => `"nats://${routeHost}:${route}"`).join(', ');
      const own = `listen: 127.0.0.1:${routePorts[index]}, advertise: "${routeHost}:${routePorts[index]}"`;
      const lines = [
        `server_name: node${index}`,
        `listen: 127.0.0.1:${natsPort ?? (await freePort())}`,
        jetStreamConfig(peer, directory),
        routes && `cluster { name: bench, ${own}, routes: [${routes}] }`,
        `mqtt { listen: 127.0.0.1:${port}, stream_replicas: ${routePorts.length || 1}, max_ack_pending: 1000, ack_wait: "60s" }`,
      ];
      return [peer.program, '-c', writeConfig(directory, lines)];
    },
  };
}

const BARE_NODE = 'Bare Node';

export const bareForwarder: BrokerKind = {
  name: BARE_NODE,
  command: async (port) => [process.execPath, resolve('benches/bare-forwarder.mjs'), String(port)],
};

export const bareLog: BrokerKind = {
  name: BARE_NODE,
  skipsDrain: true,
  command: async (port, directory) => [process.execPath, resolve('benches/bare-log.mjs'), String(port), directory],
};

export function writeConfig(directory: string, lines: readonly string[]): string {
  const file = join(directory, 'broker.conf');
  writeFileSync(file, `${lines.join('\n')}\n`);
  return file;
}
