import { type ChildProcess, spawn } from 'node:child_process';
import os from 'node:os';
import type { PostgresServer } from './postgres-server.js';
import { freePort, isInstalled, whenItListens } from './servers.js';

export const hasPgBouncer = isInstalled('pgbouncer');

/** PgBouncer with its defaults, and one server connection that all clients share. */
export class PgBouncer implements AsyncDisposable {
  readonly url: string;
  readonly #process: ChildProcess;

  private constructor(url: string, process: ChildProcess) {
    this.url = url;
    this.#process = process;
  }

  static async start(server: PostgresServer, mode: 'session' | 'transaction'): Promise<PgBouncer> {
    const port = await freePort();
    const connections = mode === 'session' ? 20 : 1;
    const config = await server.keep(
      `pgbouncer-${port}.ini`,
      `[databases]
postgres = host=127.0.0.1 port=${server.port} user=postgres
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = any
pool_mode = ${mode}
default_pool_size = ${connections}
`,
    );
    const asPostgres = os.userInfo().uid === 0 ? ['-u', 'postgres'] : []; // it refuses to run as root
    const process = spawn('pgbouncer', ['-q', ...asPostgres, config], { stdio: 'ignore' });
    const url = `postgres://postgres@127.0.0.1:${port}/postgres`;
    await whenItListens(port, async () => (await server.ask('SELECT 1', url)).length === 1);
    return new PgBouncer(url, process);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const gone = new Promise((resolve) => this.#process.once('exit', resolve));
    this.#process.kill('SIGKILL');
    await gone;
  }
}
