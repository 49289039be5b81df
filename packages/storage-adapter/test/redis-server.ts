import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { freePort, isInstalled, whenItListens } from './servers.js';

export const hasRedis = isInstalled('redis-server');

/** A private Redis server for a test, in its own directory. */
export class RedisServer implements AsyncDisposable {
  readonly url: string;
  readonly port: number;
  readonly #directory: string;
  readonly #settings: readonly string[];
  #process: ChildProcess | undefined;

  private constructor(parts: { port: number; directory: string; settings: readonly string[] }) {
    this.port = parts.port;
    this.#directory = parts.directory;
    this.#settings = parts.settings;
    this.url = `redis://127.0.0.1:${parts.port}`;
  }

  static async start(...settings: string[]): Promise<RedisServer> {
    const directory = await fs.mkdtemp(path.join(os.tmpdir(), 'redis-'));
    const server = new RedisServer({ port: await freePort(), directory, settings });
    await server.run();
    return server;
  }

  /** Starts a Sentinel with this configuration, which the Sentinel rewrites. */
  static async startSentinel(configuration: string): Promise<RedisServer> {
    const directory = await fs.mkdtemp(path.join(os.tmpdir(), 'sentinel-'));
    const file = path.join(directory, 'sentinel.conf');
    await fs.writeFile(file, `${configuration}\n`);
    const server = new RedisServer({ port: await freePort(), directory, settings: [file, '--sentinel'] });
    await server.run();
    return server;
  }

  /** Starts the process. After kill(), it reuses the existing files. */
  async run(): Promise<void> {
    const address = ['--bind', '127.0.0.1', '--port', String(this.port), '--dir', this.#directory, '--save', ''];
    this.#process = spawn('redis-server', [...this.#settings, ...address], { stdio: 'ignore' });
    await whenItListens(this.port, () => {
      const pong = execFileSync('redis-cli', ['-p', String(this.port), 'ping'], {
        stdio: ['ignore', 'pipe', 'ignore'],
      });
      return pong.toString().trim() === 'PONG';
    });
  }

  cli(...args: string[]): string {
    return execFileSync('redis-cli', ['-p', String(this.port), ...args])
      .toString()
      .trim();
  }

  /** Suspends or resumes the server. A suspended server accepts connections but does not respond. */
  pause(state: 'paused' | 'running'): void {
    this.#process?.kill(state === 'paused' ? 'SIGSTOP' : 'SIGCONT');
  }

  async kill(): Promise<void> {
    const process = this.#process;
    if (!process || process.exitCode !== null || process.signalCode !== null) return;
    const gone = new Promise((resolve) => process.once('exit', resolve));
    process.kill('SIGKILL');
    await gone;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async stop(): Promise<void> {
    await this.kill();
    await fs.rm(this.#directory, { recursive: true, force: true });
  }
}
