import { type ChildProcessByStdio, spawn, spawnSync } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { suspend } from '../../storage-adapter/test/servers.js';

/** Debian's Python, which can import Debian's packages. */
const PYTHON = '/usr/bin/python3';

export const hasKafkaMock = spawnSync(PYTHON, ['-c', 'import confluent_kafka'], { stdio: 'ignore' }).status === 0;

export interface ReadRecord {
  readonly partition: number;
  readonly key: string;
  /** One character per byte. */
  readonly value: string | null;
  readonly time: number;
  readonly headers: readonly (readonly [string, string])[];
}

/** A mock cluster of three brokers, in a child process. */
export class KafkaMock {
  readonly #process: ChildProcessByStdio<Writable, Readable, null>;
  readonly #lines: AsyncIterator<string>;

  constructor(program: string = fileURLToPath(new URL('kafka-server.py', import.meta.url))) {
    this.#process = spawn(PYTHON, [program], { stdio: ['pipe', 'pipe', 'ignore'] });
    this.#lines = createInterface({ input: this.#process.stdout })[Symbol.asyncIterator]();
  }

  /** Reads the broker addresses from the first output line. Must be called once, before any other method. */
  async addresses(): Promise<{ host: string; port: number }[]> {
    const servers = await this.#line();
    return servers.split(',').map((server) => {
      const [host = '', port] = server.split(':');
      return { host, port: Number(port) };
    });
  }

  /** Commands are explained in kafka-server.py. */
  async do(command: string): Promise<unknown> {
    this.#process.stdin.write(`${command}\n`);
    return JSON.parse(await this.#line());
  }

  async read(topic: string, count: number): Promise<readonly ReadRecord[]> {
    return (await this.do(`read ${topic} ${count}`)) as readonly ReadRecord[];
  }

  /** Suspends the cluster. Connections stay open, but get no response. */
  hang(): void {
    suspend(this.#process);
  }

  resume(): void {
    this.#process.kill('SIGCONT');
  }

  stop(): void {
    this.#process.kill('SIGKILL');
  }

  async #line(): Promise<string> {
    const { value, done } = await this.#lines.next();
    if (done === true) throw new Error('the mock of Kafka has ended');
    return value;
  }
}
