// Runs a built server in its own process, as users do.

import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { createServer } from 'node:net';
import { homedir, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

export const repositoryRoot = fileURLToPath(new URL('../../..', import.meta.url));

export interface ServerOptions {
  /** The directory name of the app. Default: robust-server. */
  readonly app?: 'robust-server' | 'meta-only' | 'broker-only';
  /** Overrides the launcher in the app's dist directory. */
  readonly launcher?: string;
  readonly dataPath?: string;
  /** `--set key=value` for each. */
  readonly set?: Readonly<Record<string, string>>;
  /** Undefined removes a variable that the server would otherwise get. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly args?: readonly string[];
  readonly cwd?: string;
}

export interface LogLine {
  readonly msg: string;
  readonly level: string | number;
  readonly [field: string]: unknown;
}

export interface ReadyAddresses {
  readonly kafka?: string;
  readonly mqtt: string | undefined;
  readonly ws: string | undefined;
  readonly http: string | undefined;
  readonly grpc: string | undefined;
}

/** Binds every listener to an ephemeral port, so that tests never collide. */
const ANY_PORTS = {
  'grpc.bind': '127.0.0.1:0',
  'http.bind': '127.0.0.1:0',
  'mqtt.listeners.tcp.bind': '127.0.0.1:0',
  'mqtt.listeners.ws.bind': '127.0.0.1:0',
};

/** The secret of each cluster whose test sets no credential. A single server generates its own. */
export const SECRET = 'the secret of the clusters of the tests';
/** The options with which connectMeta() reaches such a cluster. */
export const CLUSTER_ACCESS = { secret: SECRET, tls: 'from-secret' } as const;
/** The upgrade step of a cluster without TLS. It also admits etcdctl and HTTP/2 proxies. */
export const PLAINTEXT = { 'grpc.tls.from_secret': 'false' } as const;

/** Whether a server of this test file has SECRET, which its commands then get too, as from an operator's shell. */
let isSecretInUse = false;

function secretFor(kind: 'server' | 'command', args: readonly string[], { app, env = {}, cwd = '' }: ServerOptions) {
  const name = args.includes('--config') ? args[args.indexOf('--config') + 1] : env['ROBUSTMQ_CONFIG'];
  const file = name === undefined ? undefined : resolve(cwd, name);
  const isFile = file !== undefined && statSync(file, { throwIfNoEntry: false })?.isFile();
  const settings = [
    ...args,
    ...Object.entries(env).map((one) => one.join('=')),
    isFile ? readFileSync(file, 'utf8') : '',
  ]
    .join('\n')
    .replaceAll('__', '.');
  if (/(grpc\.|^)secret ?=|grpc\.tls\.ca=/im.test(settings)) return {};
  const hasPeers = app === 'meta-only' || /meta\.peers|backend ?= ?"?etcd|roles=(?!.*broker)/i.test(settings);
  isSecretInUse ||= kind === 'server' && hasPeers;
  return (kind === 'server' ? hasPeers : isSecretInUse) ? { ROBUSTMQ_GRPC__SECRET: SECRET } : {};
}

/** Returns the secret that a running single server has generated. */
export const generatedSecretOf = (dataPath: string): string =>
  JSON.parse(readFileSync(join(dataPath, 'grpc-secret.json'), 'utf8')).secret;

/** A Node version whose processes can share a port. .ci/run installs it. */
export const NODE_24 = join(homedir(), '.cache/robustmq/node-24/node_modules/node/bin/node');

/** TESTED_PROCESSES=3 sets mqtt.processes for every server, unless a test overrides it. */
const processes = process.env['TESTED_PROCESSES'];
const SEVERAL_PROCESSES =
  processes === undefined
    ? { set: {}, env: {} }
    : { set: { 'mqtt.processes': processes }, env: { ROBUSTMQ_NODE: NODE_24 } };

type Environment = Readonly<Record<string, string>>;

const precompiled = join(repositoryRoot, 'node_modules/.cache/precompiled', `${process.version}.json`);
/** The environments of a faster start, if precompile.mjs has run. They apply to the programs in apps/NAME/dist. */
export const PRECOMPILED: Readonly<Record<'server' | 'command', Environment>> = existsSync(precompiled)
  ? JSON.parse(readFileSync(precompiled, 'utf8'))
  : { server: {}, command: {} };

/** A test that chooses its launcher or Node gets the defaults of the launcher. */
function environmentOf(kind: 'server' | 'command', { launcher, env }: ServerOptions): Environment {
  const faster = launcher === undefined && env?.['ROBUSTMQ_NODE'] === undefined ? PRECOMPILED[kind] : {};
  return { PATH: process.env['PATH'] ?? '', HOME: process.env['HOME'] ?? '', ...faster };
}

export class ServerProcess {
  readonly #child: ChildProcess;
  readonly #lines: LogLine[] = [];
  readonly #waiting = new Set<(line: LogLine) => void>();
  readonly exited: Promise<{ readonly code: number | null; readonly signal: NodeJS.Signals | null }>;
  /** All of stderr, and any stdout that is not a log line. */
  text = '';

  constructor(options: ServerOptions = {}) {
    const app = options.app ?? 'robust-server';
    const launcher = options.launcher ?? join(repositoryRoot, 'apps', app, 'dist/bin', app);
    const anyPorts = app === 'meta-only' ? { 'grpc.bind': '127.0.0.1:0', 'http.bind': '127.0.0.1:0' } : ANY_PORTS;
    const several = app === 'meta-only' ? { set: {}, env: {} } : SEVERAL_PROCESSES;
    const settings = { 'log.format': 'json', ...anyPorts, ...several.set, ...options.set };
    const args = ['start', ...Object.entries(settings).flatMap(([key, value]) => ['--set', `${key}=${value}`])];
    if (options.dataPath !== undefined) args.push('--data-path', options.dataPath);
    // The default data directory is relative to the working directory, so concurrent servers must not share one.
    const cwd = options.cwd ?? mkdtempSync(join(tmpdir(), 'robustmq-cwd-'));
    args.push(...(options.args ?? []));
    this.#child = spawn(launcher, args, {
      stdio: ['ignore', 'pipe', 'pipe'],
      cwd,
      env: {
        ...environmentOf('server', options),
        ...several.env,
        ...secretFor('server', args, options),
        ...options.env,
      },
    });
    this.exited = once(this.#child, 'close').then(([code, signal]) => {
      if (cwd !== options.cwd) rmSync(cwd, { recursive: true, force: true });
      return { code, signal };
    });
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      if (stream) createInterface({ input: stream }).on('line', (line) => this.#read(line));
    }
  }

  get pid(): number {
    return this.#child.pid ?? -1;
  }

  get lines(): readonly LogLine[] {
    return this.#lines;
  }

  /** Resolves with the addresses when the server is ready. Rejects with its output if it exits first. */
  async ready(): Promise<ReadyAddresses> {
    const line = await this.waitFor((candidate) => candidate.msg === 'ready');
    return line as unknown as ReadyAddresses; // the fields of the ready line are this interface
  }

  /** Resolves with the first matching log line, past or future. */
  async waitFor(wanted: (line: LogLine) => boolean): Promise<LogLine> {
    const seen = this.#lines.find(wanted);
    if (seen) return seen;
    let stop = () => {};
    const found = new Promise<LogLine>((resolve) => {
      const look = (line: LogLine) => {
        if (wanted(line)) resolve(line);
      };
      this.#waiting.add(look);
      stop = () => this.#waiting.delete(look);
    });
    const ended = this.exited.then(({ code, signal }) => {
      throw new Error(`the server ended with ${signal ?? code} before it said so:\n${this.transcript()}`);
    });
    try {
      return await Promise.race([found, ended]);
    } finally {
      stop();
    }
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Sends the signal and waits for the process to exit. */
  async end(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    this.#child.kill(signal);
    const { code } = await this.exited;
    return code;
  }

  transcript(): string {
    return [this.text, ...this.#lines.map((line) => JSON.stringify(line))].join('\n');
  }

  #read(text: string): void {
    let line: LogLine;
    try {
      line = JSON.parse(text);
    } catch {
      this.text += `${text}\n`;
      return;
    }
    this.#lines.push(line);
    for (const look of this.#waiting) look(line);
  }
}

/** A port is never allocated twice, even while its server is down. */
const given = new Set<number>();
/** Each Jest worker has its own ports, because a port that is about to be bound still looks free to other workers. */
const WORKERS = 4;
const worker = Number(process.env['JEST_WORKER_ID'] ?? 1) % WORKERS;

/** Returns a currently free port below the ephemeral range, for servers that must restart at the same address. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = WORKERS * randomInt(2_500, 8_000) + worker;
    if (given.has(port)) continue;
    given.add(port); // before the first await
    const server = createServer();
    const isFree = await new Promise<boolean>((resolve) => {
      server.once('error', () => resolve(false)).listen(port, '127.0.0.1', () => resolve(true));
    });
    if (!isFree) continue;
    server.close();
    await once(server, 'close');
    return port;
  }
}

/** Runs a command of an app to completion, with `input` as its standard input. */
export async function runCommand(args: readonly string[], options: ServerOptions & { readonly input?: string } = {}) {
  const app = options.app ?? 'robust-server';
  const launcher = options.launcher ?? join(repositoryRoot, 'apps', app, 'dist/bin', app);
  const child = spawn(launcher, args, {
    stdio: ['pipe', 'pipe', 'pipe'],
    cwd: options.cwd ?? repositoryRoot,
    env: { ...environmentOf('command', options), ...secretFor('command', args, options), ...options.env },
  });
  child.stdin.on('error', () => {}); // it may exit without reading
  child.stdin.end(options.input ?? '');
  let stdout = '';
  let stderr = '';
  child.stdout.on('data', (chunk) => {
    stdout += chunk;
  });
  child.stderr.on('data', (chunk) => {
    stderr += chunk;
  });
  const [code] = await once(child, 'close');
  return { code: code as number | null, stdout, stderr }; // 'close' carries the exit code first
}
