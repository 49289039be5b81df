// A machine with the server installed, under a service manager, as an operator sees it.
//
// Invariants:
//   - No process ends with an internal error.
//   - A server exits only if it is stopped, has a reason to be refused, or misses the deadline of its first start.
//   - A graceful shutdown ends in time.

import { OVERWRITE_RELEASED_MEMORY } from '../released-memory.js';
import type { Release } from '../simulator.mjs';
import type { Run } from './run.js';
import { type Exit, Machine, type SimProcess } from './runtime/machine.js';
import { loopbackPort } from './runtime/network-modules.js';
import type { Invocation } from './runtime/node-environment.js';
import { spawn } from './runtime/program.js';

export type Role = 'meta' | 'journal' | 'broker';
export type App = 'robust-server' | 'meta-only' | 'broker-only';
type Bundles = Pick<Release, 'bundle' | 'metaOnly'> & Partial<Pick<Release, 'isEarlier'>>;
export type Settings = Readonly<Record<string, string | number | boolean | readonly string[]>>;

/** What a node takes from its cluster. */
export interface NodeDeps {
  readonly run: Run;
  /** The settings of its environment, and those of its configuration file. */
  readonly settingsOf: (node: ClusterNode) => { readonly own: Settings; readonly shared: Settings };
  /** The number of faults in progress. */
  readonly activeFaults: () => number;
  /** Whether the last release runs beside the one under test. */
  readonly hasTwoReleases: boolean;
}

export interface CommandOptions {
  readonly stdin?: string;
  /** Leaves it out of the short story. */
  readonly isQuiet?: boolean;
  readonly onStart?: (process: SimProcess) => void;
}

export interface CommandResult {
  readonly exit: Exit;
  readonly text: string;
}

/** The fields of `GET /status` that the simulation reads. */
export interface NodeStatus {
  readonly node: number;
  readonly metadata?: { readonly leader?: number | null };
  readonly faultTolerance?: FaultTolerance;
}

export interface FaultTolerance {
  readonly toleratedNodeFailures: number;
  readonly message: string;
  readonly components?: readonly { readonly name: string; readonly available: boolean }[];
}

export interface Health {
  readonly status: string;
  readonly checks: Record<string, { readonly ok: boolean; readonly degraded?: boolean; readonly detail?: string }>;
}

export const DATA_PATH = '/data';
const CONFIG_FILE = '/etc/robustmq.toml';
/** Selects broker-only in the shared bundle (scripts/bundle.mjs). */
const SELECTED_APP = Symbol.for('robustmq.program');
const HTTP_PORT = 8080;
const EXIT = { ok: 0, unavailable: 69, internal: 70, terminated: 143 } as const;
/** As in the systemd unit. */
const [RESTART_MS, STOP_MS_MAX] = [5_000, 30_000];
const RESPONSE_MS_MAX = 5_000;
const COMMAND_MS_MAX = 120_000;
/** What a program says if it has dereferenced undefined, and reports that as an ordinary error. */
const TYPE_ERROR = /Cannot read properties of|is not a function|is not iterable/;

export class ClusterNode {
  readonly machine: Machine;
  readonly #deps: NodeDeps;
  roles: readonly Role[];
  app: App = 'robust-server';
  /** The name by which the others know it. */
  name: string;
  /** The release that its next process runs. */
  program: () => Bundles;
  /** Overrides the settings of its environment. */
  settings: Settings = {};
  hasFile = true;
  /** Overrides the settings of its file. */
  fileOverrides: Settings = {};
  /** Whether the operator has given the server a reason to exit, such as a copied directory. */
  mayBeRefused = false;
  /** Its id when the cluster was last healthy. */
  idWhenHealthy: number | undefined;
  /** Returns the additional globals of a server that is about to start. */
  globals: ((server: () => SimProcess) => object) | undefined;
  server: SimProcess | undefined;
  /** The service manager starts the server only while nothing holds it. */
  #holds = 0;
  #shell: SimProcess | undefined;

  constructor(
    deps: NodeDeps,
    given: { name: string; address: number; roles: readonly Role[]; program: () => Bundles },
  ) {
    this.#deps = deps;
    this.name = given.name;
    this.roles = given.roles;
    this.program = given.program;
    this.machine = new Machine(deps.run.runtime, given.name, given.address);
  }

  get isRunning(): boolean {
    return this.server?.isRunning === true;
  }

  /** The id in its data directory. */
  get id(): number | undefined {
    return this.readJson<{ node_id?: number }>('identity.json')?.node_id;
  }

  has(role: Role): boolean {
    return this.roles.includes(role);
  }

  /** Undefined if the file of the data directory is missing or torn. */
  readJson<T>(name: string): T | undefined {
    return parseJson(this.machine.disk.text(`${DATA_PATH}/${name}`));
  }

  start(): void {
    if (this.#holds > 0 || this.isRunning) return;
    const { run } = this.#deps;
    const globals = this.globals?.(() => server) ?? {};
    const program = this.program();
    const server: SimProcess = this.#spawn({ args: ['start'], globals }, program);
    let hasDeadline = !this.#wasInCluster();
    server.onLine = (line) => {
      run.say(this.name, line);
      if (line.includes('metadata service ready')) hasDeadline = false;
    };
    const mayGiveUp = () => hasDeadline || (program.isEarlier === true && this.#deps.hasTwoReleases);
    this.server = server;
    void server.exited.then((exit) => this.#onExit(server, exit, { mayGiveUp: mayGiveUp() }));
  }

  /** Ends the server, and keeps it from starting until the result is called. */
  hold(how: 'SIGKILL' | 'SIGTERM' | 'power cut' | 'by itself'): () => void {
    const { server } = this;
    this.#holds++;
    if (how === 'power cut') this.machine.cutPower();
    else if (how === 'SIGKILL') server?.end(how);
    else if (how === 'SIGTERM' && server?.isRunning) void this.#shutDown(server);
    return () => {
      this.#holds--;
      this.start();
    };
  }

  restart(how: 'SIGKILL' | 'SIGTERM' | 'power cut'): void {
    this.hold(how)();
  }

  /** Writes the shared settings to its file. A running server reads them at a reload. */
  writeFile(): void {
    const { shared } = this.#deps.settingsOf(this);
    const text = Object.entries({ ...shared, ...this.fileOverrides }).map(
      ([key, value]) => `${key} = ${JSON.stringify(value)}\n`,
    );
    this.machine.disk.put(CONFIG_FILE, this.hasFile ? text.join('') : undefined);
  }

  /** Runs a command of the server's program on this machine. */
  async command(line: string, { stdin = '', isQuiet = false, onStart }: CommandOptions = {}): Promise<CommandResult> {
    const { run } = this.#deps;
    if (!isQuiet) run.tell(this.name, `$ ${line}`);
    const process = this.#spawn({ args: line.split(' '), stdin });
    onStart?.(process);
    const exit = (await run.within(COMMAND_MS_MAX, process.exited)) ?? (await process.signal('SIGKILL'));
    const text = process.lines.join('\n');
    run.say(this.name, `\`${line}\` ends with ${exit}: ${text}`);
    if (exit !== EXIT.ok && !isQuiet) run.tell(this.name, `\`${line}\` ends with ${exit}: ${lastWords(process)}`);
    if (exit === EXIT.internal || TYPE_ERROR.test(text)) run.violate(`\`${line}\` has an internal error: ${text}`);
    return { exit, text };
  }

  /** Runs a command that lists something. */
  async list<Item>(line: string): Promise<Item[]> {
    const { exit, text } = await this.command(`${line} --json`, { isQuiet: true });
    // The text includes the standard error, where unresponsive nodes are named before the list.
    const listed = parseJson<Item[] | { items: Item[] }>(text.slice(text.search(/^[[{]/m)));
    if (exit !== EXIT.ok || listed === undefined) throw new Error(`\`${line}\` fails on ${this.name}: ${text}`);
    return Array.isArray(listed) ? listed : listed.items;
  }

  async get<Body>(path: string): Promise<Body | undefined> {
    return parseJson<Body>(await this.getText(path));
  }

  /** Requests a path on the machine itself. Undefined if there is no response in time. */
  async getText(path: string): Promise<string | undefined> {
    const { machine } = this;
    if (!this.isRunning) return undefined;
    if (!this.#shell?.isRunning) this.#shell = machine.newProcess();
    const route = { from: this.#shell.host, to: machine.address, port: loopbackPort(HTTP_PORT) };
    const request = async () => {
      const socket = await machine.runtime.network.dial(route).catch(() => 'refused' as const);
      if (socket === 'refused') return undefined;
      const chunks: Buffer[] = [];
      socket.write(Buffer.from(`GET ${path} HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n`));
      await new Promise<unknown>((resolve) =>
        socket.open({
          onBytes: (bytes) => chunks.push(bytes),
          onDrain() {},
          onEnd: () => resolve(0),
          onClose: resolve,
        }),
      );
      socket.destroy();
      return Buffer.concat(chunks).toString().split('\r\n\r\n')[1];
    };
    return await this.#deps.run.within(RESPONSE_MS_MAX, request());
  }

  status(): Promise<NodeStatus | undefined> {
    return this.get('/status');
  }

  health(): Promise<Health | undefined> {
    return this.get('/health/ready');
  }

  async isReady(): Promise<boolean> {
    return (await this.health())?.status === 'ready';
  }

  #wasInCluster(): boolean {
    if (!this.has('meta')) return this.readJson('metadata-members.json') !== undefined;
    return this.readJson<{ cluster_id?: string }>('meta/meta.json')?.cluster_id !== undefined;
  }

  #spawn(invocation: Invocation, { bundle, metaOnly = bundle }: Bundles = this.program()): SimProcess {
    const own = { ...this.#deps.settingsOf(this).own, ...this.settings, ...(this.hasFile && { config: CONFIG_FILE }) };
    const variables = Object.entries(own).map(([key, value]) => [
      `ROBUSTMQ_${key.replaceAll('.', '__').toUpperCase()}`,
      String(value),
    ]);
    this.writeFile();
    const globals = {
      ...invocation.globals,
      ...OVERWRITE_RELEASED_MEMORY,
      plantedFault: this.#deps.run.plantedFault,
      [SELECTED_APP]: this.app,
    };
    const file = this.app === 'meta-only' ? metaOnly : bundle;
    return spawn(this.machine, file, { ...invocation, globals, env: Object.fromEntries(variables) });
  }

  async #shutDown(server: SimProcess): Promise<void> {
    const { run, activeFaults } = this.#deps;
    const faults = [activeFaults()];
    const pausedMs = Math.max(0, server.host.pausedUntilMs - run.nowMs);
    const exit = await run.within(STOP_MS_MAX + pausedMs, server.signal('SIGTERM'));
    faults.push(activeFaults());
    // Another fault may keep it from handing over, until its own deadline ends the shutdown.
    const isFailure = typeof exit === 'number' && exit !== EXIT.ok && exit !== EXIT.terminated;
    if ((exit === undefined && !server.isPaused) || (isFailure && Math.max(...faults) <= 1 && !this.mayBeRefused))
      run.violate(`${this.name} has not shut down gracefully: ${lastWords(server)}`);
    server.end('SIGKILL');
    this.start();
  }

  #onExit(server: SimProcess, exit: Exit, { mayGiveUp }: { readonly mayGiveUp: boolean }): void {
    const { run } = this.#deps;
    const isUnasked = this.#holds === 0 && typeof exit === 'number' && exit !== EXIT.terminated;
    if (isUnasked && exit !== EXIT.ok) {
      run.tell(this.name, `exits with ${exit}: ${lastWords(server)}`);
      if (!(exit === EXIT.unavailable && mayGiveUp) && !this.mayBeRefused && !isShutdownTimeout(server))
        run.violate(`${this.name} exits with ${exit}: ${lastWords(server)}`);
    }
    if (exit === EXIT.internal) run.violate(`${this.name} has an internal error: ${lastWords(server)}`);
    void run.pause(RESTART_MS).then(() => this.start());
  }
}

const isShutdownTimeout = (server: SimProcess): boolean => lastWords(server).includes('shutdown did not finish');

function parseJson<T>(text: string | undefined): T | undefined {
  try {
    return JSON.parse(text ?? '');
  } catch {
    return undefined;
  }
}

/** Returns the message of a line of the log, or the line itself. */
export const messageOf = (line: string): string => parseJson<{ msg?: string }>(line)?.msg ?? line;

/** Returns the error with which a process has ended, or else the last line of its log. */
export function lastWords(process: SimProcess | undefined): string {
  const lines = process?.lines ?? [];
  const error = lines.findLastIndex((line) => /^(robust-server|meta-only|broker-only): /.test(line));
  return lines.slice(error).map(messageOf).join(' ').slice(0, 600);
}
