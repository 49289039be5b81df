// A temporary CommonJS project inside a directory in which the libraries are installed.

import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { repositoryRoot } from './server-process.js';

const TOOLS = ['@fastify/websocket', '@jest/globals', '@types/node', 'fastify', 'mqtt', 'webpack'];
const COMPILERS = { current: 'node_modules/.bin/tsc', 'TypeScript 5': 'tools/api-docs/node_modules/.bin/tsc' };
/** Without this run's NODE_OPTIONS, which would change how Jest loads modules. */
const env = { PATH: process.env['PATH'] };

export class ScratchProject implements AsyncDisposable {
  readonly directory: string;
  readonly #running = new Map<ChildProcess, Promise<unknown>>();

  private constructor(directory: string) {
    this.directory = directory;
  }

  static async create(parent: string, files: Readonly<Record<string, string>>): Promise<ScratchProject> {
    const directory = await fs.mkdtemp(join(parent, 'scratch-'));
    for (const [name, text] of Object.entries({ 'package.json': '{}', ...files }))
      await fs.writeFile(join(directory, name), text);
    for (const name of TOOLS) {
      const link = join(directory, 'node_modules', name);
      await fs.mkdir(dirname(link), { recursive: true });
      await fs.symlink(join(repositoryRoot, 'tests/e2e/node_modules', name), link);
    }
    return new ScratchProject(directory);
  }

  /** Compiles the TypeScript files in strict mode, and returns the errors. */
  async compile(options: object, compiler: keyof typeof COMPILERS = 'current'): Promise<string> {
    const compilerOptions = { strict: true, skipLibCheck: true, target: 'es2022', types: ['node'], ...options };
    await fs.writeFile(join(this.directory, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
    return await promisify(execFile)(join(repositoryRoot, COMPILERS[compiler]), ['-p', this.directory]).then(
      ({ stdout }) => stdout,
      ({ stdout, message }) => stdout || message,
    );
  }

  /** Runs Node until it exits, and returns its output. */
  async run(...args: string[]): Promise<string> {
    return (await promisify(execFile)(process.execPath, args, { cwd: this.directory, env, timeout: 110_000 })).stdout;
  }

  /** Starts Node, and returns its first output. The process runs until reset(). */
  async start(...args: string[]): Promise<string> {
    const child = spawn(process.execPath, args, { cwd: this.directory, env, stdio: ['ignore', 'pipe', 'inherit'] });
    const closed = once(child, 'close');
    this.#running.set(child, closed);
    const [output] = await Promise.race([once(child.stdout, 'data'), closed]);
    if (!Buffer.isBuffer(output)) throw new Error(`node ${args.join(' ')} exited with ${output}`);
    return output.toString();
  }

  /** Kills the processes of start(), and deletes the directories that programs have created. */
  async reset(): Promise<void> {
    for (const child of this.#running.keys()) child.kill('SIGKILL');
    await Promise.all(this.#running.values());
    this.#running.clear();
    for (const entry of await fs.readdir(this.directory, { withFileTypes: true }))
      if (entry.isDirectory() && entry.name !== 'node_modules')
        await fs.rm(join(this.directory, entry.name), { recursive: true });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.reset();
    await fs.rm(this.directory, { recursive: true, force: true });
  }
}
