// Runs the programs in clients/. Each ends when its stdin closes.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { cleanups } from '@robustmq/e2e/clients';
import { directoryOf, JVM_FLAGS, type Language } from './install.js';

export class Program {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #lines: AsyncIterableIterator<string>;
  readonly #exited: Promise<number | null>;
  #stderr = '';

  constructor(language: Language, command: string, args: readonly string[]) {
    this.#child = spawn(command, args, { cwd: directoryOf(language) });
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
    this.#exited = new Promise((resolve) => this.#child.on('close', resolve));
    this.#child.stdin.on('error', () => {}); // reading reports the exit
    this.#child.stderr.on('data', (chunk) => {
      this.#stderr += chunk;
    });
    cleanups.push(() => this.kill());
  }

  writeLine(line: string): void {
    this.#child.stdin.write(`${line}\n`);
  }

  async readLine(): Promise<string> {
    const { done, value } = await this.#lines.next();
    if (done) throw await this.#failure();
    return value;
  }

  /** Resolves with the remaining lines once the program has succeeded. */
  async output(): Promise<string[]> {
    const lines = [];
    for await (const line of this.#lines) lines.push(line);
    if ((await this.#exited) !== 0) throw await this.#failure(lines);
    return lines;
  }

  stop(): Promise<string[]> {
    this.#child.stdin.end();
    return this.output();
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  async #failure(lines: readonly string[] = []): Promise<Error> {
    const code = await this.#exited;
    return new Error([`${this.#child.spawnargs.join(' ')} exited with ${code}`, this.#stderr, ...lines].join('\n'));
  }
}

export const java = (...args: string[]): Program =>
  new Program('java', 'java', [
    ...JVM_FLAGS,
    '-Dorg.slf4j.simpleLogger.defaultLogLevel=error',
    '-cp',
    '.:lib/*',
    ...args,
  ]);
