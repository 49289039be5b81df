// Runs a real etcd (Debian's etcd-server) for tests, on loopback ports and with a temporary data directory.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '@robustmq/stdx/clock';
import { connectEtcd } from '../client/connect-etcd.js';
import { MetaError } from '../errors.js';

/** The startup timeout, generous enough for a busy machine. */
const START_MS_MAX = 30_000;

/**
 * Returns whether etcd is installed, and prints a notice if not. Use it as `(etcdInstalled('…') ? describe :
 * describe.skip)(…)`.
 */
export function etcdInstalled(what: string): boolean {
  const installed = spawnSync('etcd', ['--version'], { stdio: 'ignore' }).error === undefined;
  if (!installed) process.stderr.write(`skipped: ${what}: etcd is not installed (apt-get install etcd-server)\n`);
  return installed;
}

export class EtcdServer {
  readonly address: string;
  readonly #directory: string;
  readonly #flags: readonly string[];
  #process: ChildProcess | undefined;
  /** Kills etcd however the test process exits. */
  readonly #onExit = () => this.#process?.kill('SIGKILL');

  private constructor(parts: {
    readonly address: string;
    readonly directory: string;
    readonly flags: readonly string[];
  }) {
    this.address = parts.address;
    this.#directory = parts.directory;
    this.#flags = parts.flags;
    process.once('exit', this.#onExit);
  }

  /**
   * Resolves when etcd responds. With https, resolves when it has generated its certificate (`--auto-tls`); see
   * `ownCertificate`.
   */
  static async start(flags: readonly string[] = [], scheme: 'http' | 'https' = 'http'): Promise<EtcdServer> {
    const directory = await mkdtemp(join(tmpdir(), 'etcd-'));
    const address = `127.0.0.1:${await freePort()}`;
    const client = `${scheme}://${address}`;
    const peer = `http://127.0.0.1:${await freePort()}`;
    const tls = scheme === 'https' ? ['--auto-tls'] : [];
    const own = {
      name: 'test',
      'data-dir': join(directory, 'data'),
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': `test=${peer}`,
      // Well below the defaults, so that the election is fast and leases can be short.
      'heartbeat-interval': '20',
      'election-timeout': '200',
    };
    const server = new EtcdServer({
      address,
      directory,
      flags: [...Object.entries(own).map(([name, value]) => `--${name}=${value}`), ...tls, ...flags],
    });
    server.spawn();
    if (scheme === 'http') await server.answers();
    else await server.ownCertificate();
    return server;
  }

  /** Restarts etcd with its existing data after kill(). */
  spawn(): void {
    this.#process = spawn('etcd', this.#flags, { stdio: 'ignore' });
  }

  /** Deletes the data after kill(), which rolls etcd back like a restore. */
  async wipe(): Promise<void> {
    await rm(join(this.#directory, 'data'), { recursive: true });
  }

  async answers(): Promise<void> {
    const client = connectEtcd({ endpoints: [this.address], requestTimeoutMs: START_MS_MAX });
    try {
      await client.get('is anybody there');
    } catch (error) {
      // An authentication error also proves that etcd is up.
      if (!(error instanceof MetaError) || error.code !== 'UNAUTHENTICATED') throw error;
    } finally {
      await client.close();
    }
  }

  /** Resolves with the certificate, in PEM, of an etcd with `--auto-tls`. */
  async ownCertificate(): Promise<Buffer> {
    const fixtures = join(this.#directory, 'data/fixtures/client');
    for (;;) {
      const made = await readFile(join(fixtures, 'cert.pem')).catch(() => Buffer.alloc(0));
      if (made.length > 0 && this.#process?.exitCode === null) return made;
      if (this.#process?.exitCode !== null)
        throw new MetaError('FAILED', 'etcd exited before it generated its certificate.');
      await new Promise((resolve) => systemClock.setImmediate(() => resolve(undefined)));
    }
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#process?.kill(signal);
  }

  async kill(): Promise<void> {
    const child = this.#process;
    this.#process = undefined;
    if (!child || child.exitCode !== null || child.signalCode !== null) return;
    const gone = once(child, 'exit');
    child.kill('SIGKILL');
    await gone;
  }

  async close(): Promise<void> {
    process.off('exit', this.#onExit);
    await this.kill();
    await rm(this.#directory, { recursive: true, force: true });
  }
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  server.close();
  await once(server, 'close');
  return typeof address === 'object' && address ? address.port : 0;
}
