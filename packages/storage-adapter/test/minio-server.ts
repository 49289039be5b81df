import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { freePort, isInstalled, skipAloud, suspend, whenItListens } from './servers.js';

/** Returns whether MinIO is installed. If not, prints why the tests are skipped. */
export function findMinio(tests: string): boolean {
  const isThere = isInstalled('minio');
  if (!isThere) skipAloud(tests, 'MinIO is not installed (micromamba create -n minio -c conda-forge minio-server)');
  return isThere;
}

const USUAL_SECRET = 'usual-secret';

/** A private object store for a test, in a temporary directory. */
export class MinioServer {
  readonly credentials = { accessKeyId: 'test-key', secretAccessKey: USUAL_SECRET };
  readonly endpoint: string;
  readonly #port: number;
  readonly #directory: string;
  #process: ChildProcess | undefined;

  private constructor(port: number, directory: string) {
    this.endpoint = `http://127.0.0.1:${port}`;
    this.#port = port;
    this.#directory = directory;
  }

  /** Resolves when the server responds and has the bucket. */
  static async start(bucket: string): Promise<MinioServer> {
    const server = new MinioServer(await freePort(), await fs.mkdtemp(path.join(os.tmpdir(), 'minio-')));
    try {
      await server.#run(USUAL_SECRET);
      const { endpoint, credentials } = server;
      const client = new S3Client({ endpoint, credentials, region: 'us-east-1', forcePathStyle: true });
      await client.send(new CreateBucketCommand({ Bucket: bucket }));
      client.destroy();
      return server;
    } catch (error) {
      await server.stop();
      throw error;
    }
  }

  /** Suspends or resumes the server. */
  pause(state: 'paused' | 'running'): void {
    if (state === 'running') this.#process?.kill('SIGCONT');
    else if (this.#process) suspend(this.#process);
  }

  /** Restarts the server with the same objects, and with either another secret or the one in `credentials`. */
  async takeSecret(which: 'another' | 'usual'): Promise<void> {
    await this.#end();
    await this.#run(which === 'usual' ? USUAL_SECRET : 'another-secret');
  }

  async stop(): Promise<void> {
    await this.#end();
    await fs.rm(this.#directory, { recursive: true, force: true });
  }

  async #run(secret: string): Promise<void> {
    const env = {
      HOME: this.#directory,
      MINIO_ROOT_USER: this.credentials.accessKeyId,
      MINIO_ROOT_PASSWORD: secret,
      MINIO_BROWSER: 'off',
      MINIO_UPDATE: 'off', // otherwise it checks online for updates
    };
    const args = ['server', '--quiet', '--address', `127.0.0.1:${this.#port}`, path.join(this.#directory, 'objects')];
    const running = spawn('minio', args, { stdio: 'ignore', env: { PATH: process.env['PATH'], ...env } });
    this.#process = running;
    await whenItListens(this.#port, async () => {
      if (hasEnded(running)) return true;
      return (await fetch(`${this.endpoint}/minio/health/ready`, { signal: AbortSignal.timeout(2_000) })).ok;
    });
    if (hasEnded(running)) throw new Error(`minio ended with ${running.exitCode ?? running.signalCode}`);
  }

  async #end(): Promise<void> {
    const running = this.#process;
    if (running === undefined || hasEnded(running)) return;
    const gone = once(running, 'exit');
    running.kill('SIGKILL');
    await gone;
  }
}

const hasEnded = ({ exitCode, signalCode }: ChildProcess) => exitCode !== null || signalCode !== null;
