// A server process with any roles and fixed ports. Unlike a Broker, it may use all cores, and take minutes to start.

import { type ChildProcess, execFile } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { LAUNCHER, setFlags } from './brokers.js';
import { CLUSTER_ACCESS, freePort, isRunning, launch, poll } from './processes.js';

const WAIT = { intervalMs: 200, timeoutMs: 300_000 };

export class ClusterNode {
  readonly ports: Readonly<Record<'mqtt' | 'grpc' | 'http' | 'probe', number>>;
  readonly #launcher: string;
  readonly #flags: readonly string[];
  #process: ChildProcess | undefined;

  private constructor(ports: ClusterNode['ports'], settings: readonly string[], launcher: string) {
    const binds = { 'mqtt.listeners.tcp': ports.mqtt, grpc: ports.grpc, http: ports.http };
    const all = [...Object.entries(binds).map(([name, port]) => `${name}.bind=127.0.0.1:${port}`), ...settings];
    this.ports = ports;
    this.#launcher = launcher;
    this.#flags = ['--data-path', mkdtempSync(join(tmpdir(), 'node-')), ...setFlags(all)];
  }

  /** `voters` are the gRPC ports of the metadata nodes, whose ids start at 1. */
  static async create(
    id: number,
    voters: readonly number[],
    settings: readonly string[] = [],
    launcher = LAUNCHER,
  ): Promise<ClusterNode> {
    const [mqtt, http, probe] = [await freePort(), await freePort(), await freePort()];
    const ports = { mqtt, http, probe, grpc: voters[id - 1] ?? (await freePort()) };
    const peers = voters.map((port, i) => `meta.peers.${i + 1}=127.0.0.1:${port}`);
    // CLUSTER_ACCESS uses TLS, which an earlier build may not have by default.
    const own = [`node_id=${id}`, 'mqtt.listeners.ws.bind=off', 'grpc.tls.from_secret=true'];
    return new ClusterNode(ports, [...own, ...peers, ...settings], launcher);
  }

  get process(): ChildProcess {
    if (this.#process === undefined) throw new TypeError('the node has not been started');
    return this.#process;
  }

  /** Resolves when the node is ready. */
  async start(): Promise<this> {
    const probe = `--require ${JSON.stringify(resolve('benches/process-probe.cjs'))}`;
    const env = { NODE_OPTIONS: probe, BENCH_PROBE_PORT: String(this.ports.probe) };
    this.#process = launch([this.#launcher, 'start', ...this.#flags], env);
    await this.waitFor('a ready node', async () => (await get(this.ports.http, 'health/ready')).ok);
    return this;
  }

  /** Like poll(), but fails at once if this node exits. */
  async waitFor(what: string, probe: () => Promise<boolean>, intervalMs = WAIT.intervalMs): Promise<void> {
    await poll(what, async () => !isRunning(this.process) || (await probe()), intervalMs, WAIT.timeoutMs);
    if (!isRunning(this.process)) throw new Error(`a node exited during the wait for ${what}`);
  }

  async metric(name: string): Promise<number> {
    const page = await (await get(this.ports.http, 'metrics')).text();
    const value = new RegExp(`^${name}(?:\\{\\S*)? (\\S+)$`, 'm').exec(page)?.[1];
    if (value === undefined) throw new Error(`the metric ${name} is missing`);
    return Number(value);
  }

  /** See process-probe.cjs. */
  async probe(what: 'stall' | 'heap'): Promise<number> {
    return Number(await (await get(this.ports.probe, what)).text());
  }

  /** Returns the standard output. */
  async command(args: readonly string[], input = ''): Promise<string> {
    const running = promisify(execFile)(this.#launcher, [...args, ...this.#flags], {
      env: { ...process.env, ROBUSTMQ_GRPC__SECRET: CLUSTER_ACCESS.secret },
    });
    running.child.stdin?.end(input);
    return (await running).stdout;
  }
}

const get = (port: number, path: string): Promise<Response> =>
  fetch(`http://127.0.0.1:${port}/${path}`, { headers: { connection: 'close' } });
