// A whole server in this process, with its own file, and the commands that an operator runs on it.

import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { type ConnectFields, memoryLink, TestClient } from '@robustmq/mqtt-broker/testing';
import { createLogger, loadConfig, type RunContext, RuntimeError, readEnvironment } from '@robustmq/node-runtime';
import { printToml } from '@robustmq/node-runtime/internal';
import { type Node, runNode, runningBroker } from '@robustmq/roles';
import { assert } from '@robustmq/stdx/assert';
import { nullLogger } from '@robustmq/stdx/logger';
import { onAbort } from '@robustmq/stdx/on-abort';
import { serve } from '../../../apps/robust-server/src/serve.js';
import { type RunOptions, runCommand } from './command-runner.js';

/** Values by dotted key, or the text of a file. */
export type File = Readonly<Record<string, unknown>> | string;

const textOf = (file: File): string =>
  typeof file === 'string'
    ? file
    : Object.entries(file)
        .map(([key, value]) => `${key} = ${printToml(value)}\n`)
        .join('');

const SET = [
  ...['grpc', 'http', 'mqtt.listeners.tcp', 'mqtt.cluster'].map((table) => `${table}.bind=127.0.0.1:0`),
  'mqtt.listeners.ws.bind=off',
];

export class ConfiguredServer implements AsyncDisposable {
  readonly directory = mkdtempSync(join(tmpdir(), 'robustmq-configured-'));
  readonly warnings: string[] = [];
  readonly #file = join(this.directory, 'node.toml');
  readonly #dataPath = join(this.directory, 'data');
  readonly #set: readonly string[];
  #node: Node | undefined;
  #stop = async (): Promise<unknown> => undefined;
  #onWarning = (_line: string): void => {};

  constructor(flags: readonly string[] = []) {
    this.#set = [...SET, ...flags];
  }

  /** `flags` are further settings, as for `--set`. */
  static async start(own: File = {}, flags?: readonly string[]): Promise<ConfiguredServer> {
    const server = new ConfiguredServer(flags);
    server.write(own);
    await server.restart();
    return server;
  }

  /** Returns a server that has not started yet. */
  static async restoredFrom(backups: string): Promise<ConfiguredServer> {
    const server = new ConfiguredServer();
    server.write({});
    const { outcome, text } = await server.run(`restore --from ${backups}`);
    assert(outcome === 0, text);
    return server;
  }

  get node(): Node {
    assert(this.#node !== undefined, 'the server has started');
    return this.#node;
  }

  write(own: File): void {
    writeFileSync(this.#file, textOf(own));
  }

  /** Resolves when it serves clients. With `hasFile: false`, it starts without `--config`. */
  async restart({ hasFile = true } = {}): Promise<void> {
    await this.#stop();
    const stop = new AbortController();
    const environment = readEnvironment({});
    const context: Required<RunContext> = {
      environment,
      stopSignal: stop.signal,
      shutdownRequested: () => new Promise((resolve) => onAbort(stop.signal, () => resolve(stop.signal.reason))),
      fail: (error) => stop.abort({ kind: 'failure', error }),
      onHangUp: () => {},
      adopt: () => {},
    };
    const load = () =>
      loadConfig({ file: hasFile ? this.#file : undefined, dataPath: this.#dataPath, set: this.#set, environment });
    const loaded = load();
    await new Promise<void>((resolve, reject) => {
      const warn = (...line: unknown[]) => {
        this.warnings.push(String(line.at(-1)));
        this.#onWarning(String(line.at(-1)));
      };
      const info = (...line: unknown[]) => void (line.at(-1) === 'ready' && resolve());
      const base = createLogger({ log: { ...loaded.config.log, format: 'json' } });
      const log: typeof base = {
        ...base,
        ...nullLogger,
        info,
        warn,
        error: warn,
        setLevel: () => {},
        child: () => log,
      };
      const serveNode = (node: Node) => {
        this.#node = Object.assign(node, { isEmbedded: false }); // it is embedded only for its logger
        return serve(node);
      };
      const app = { name: 'robust-server', version: '1.2.3', serve: serveNode };
      const embedded = { log, forceClose: new AbortController().signal };
      const ended = runNode({ app, context, loaded, load, embedded }).catch(reject);
      this.#stop = () => {
        stop.abort({ kind: 'signal', signal: 'SIGTERM' });
        return ended;
      };
    });
  }

  warns(pattern: RegExp): Promise<void> {
    return new Promise((resolve) => {
      this.#onWarning = (line) => void (pattern.test(line) && resolve());
    });
  }

  /** `outcome` is the exit code, or the code of the error. */
  async run(
    line: string | readonly string[],
    options?: RunOptions,
  ): Promise<{ outcome: number | string; text: string }> {
    const flags = [
      '--config',
      this.#file,
      '--data-path',
      this.#dataPath,
      ...this.#set.flatMap((one) => ['--set', one]),
    ];
    try {
      const { exitCode, lines, remarks } = await runCommand(
        [...(typeof line === 'string' ? line.split(' ') : line), ...flags],
        options,
      );
      return { outcome: exitCode, text: [...lines, ...remarks].join('\n') };
    } catch (error) {
      if (!(error instanceof RuntimeError)) throw error;
      return { outcome: error.code, text: error.message };
    }
  }

  apply(file: File, flags = '--yes', options?: RunOptions): ReturnType<ConfiguredServer['run']> {
    writeFileSync(join(this.directory, 'cluster.toml'), textOf(file));
    return this.run(`config apply ${join(this.directory, 'cluster.toml')} ${flags}`.trim(), options);
  }

  open(): TestClient {
    const link = memoryLink({ later: queueMicrotask, peer: { address: '127.0.0.1', port: 1, scope: 'loopback' } });
    runningBroker(this.node)?.accept(link.transport);
    return new TestClient(link, 5);
  }

  /** Returns the filters that the client may subscribe to. */
  async readable(filters: readonly string[], login: ConnectFields = {}): Promise<string[]> {
    const client = this.open();
    if ((await client.connect({ clientId: 'reader', ...login })).reasonCode !== 0) return [];
    const { reasonCodes } = await client.subscribe(filters);
    client.disconnect();
    await client.closed;
    return filters.filter((_, index) => reasonCodes[index] === 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stop();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** A key for tokens, and an HTTP service that denies whatever mentions `payroll`. */
export async function startServices() {
  const directory = mkdtempSync(join(tmpdir(), 'robustmq-services-'));
  const [key, keyFile, passwordFile] = ['k'.repeat(32), join(directory, 'jwt.key'), join(directory, 'passwords')];
  writeFileSync(keyFile, key);
  writeFileSync(passwordFile, '');
  const http = createServer(async (request, response) => {
    response
      .writeHead((await readText(request).catch(() => '')).includes('payroll') ? 403 : 200)
      .end('{"result":"allow"}');
  });
  await once(http.listen(0, '127.0.0.1'), 'listening');
  return {
    address: `127.0.0.1:${(http.address() as AddressInfo).port}`,
    passwordFile,
    jwt: { 'mqtt.auth.jwt.key_file': keyFile, 'mqtt.auth.jwt.algorithms': ['HS256'] },
    login(sub: string, claims: object): ConnectFields {
      const parts = [{ alg: 'HS256' }, { sub, exp: 2 ** 32, ...claims }];
      const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
      return { username: sub, password: `${signed}.${createHmac('sha256', key).update(signed).digest('base64url')}` };
    },
    close(): void {
      http.close().closeAllConnections();
      rmSync(directory, { recursive: true });
    },
  };
}

export type Services = Awaited<ReturnType<typeof startServices>>;
