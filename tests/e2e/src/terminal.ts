// Runs a program on a pseudo-terminal, using `script` from util-linux.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { repositoryRoot } from './server-process.js';

export class Terminal {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #closed: Promise<number | null>;
  #shown = '';

  /** `command` is a shell command. */
  constructor(command: string, { columns = 100, cwd = repositoryRoot } = {}) {
    const typed = `stty cols ${columns} rows 40; exec ${command}`;
    this.#child = spawn('script', ['--quiet', '--return', '--flush', '--command', typed, '/dev/null'], {
      cwd,
      env: { PATH: process.env['PATH'] ?? '', HOME: process.env['HOME'] ?? '', TERM: 'xterm', NO_COLOR: '1' },
    });
    this.#closed = once(this.#child, 'close').then(([code]) => code);
    this.#child.stdin.on('error', () => {}); // it may exit without reading
    this.#child.stdout.on('data', (chunk) => {
      this.#shown += chunk;
    });
  }

  /** The output lines, without trailing whitespace. */
  get lines(): string[] {
    return this.#shown.split(/\r?\n/).map((line) => line.trimEnd());
  }

  /** Resolves when the text is shown. Rejects with the output if the program exits first. */
  async shows(text: string): Promise<void> {
    const ended = this.#closed.then((code) => `ended with ${code}`);
    while (!this.#shown.includes(text)) {
      const next = await Promise.race([once(this.#child.stdout, 'data'), ended]);
      if (typeof next === 'string' && !this.#shown.includes(text)) throw new Error(`${next}, and shows ${this.#shown}`);
    }
  }

  /** `\r` is the Enter key, `\x03` Ctrl-C. */
  type(keys: string): void {
    this.#child.stdin.write(keys);
  }

  /** Resolves with the exit code of the program. */
  ended(): Promise<number | null> {
    return this.#closed;
  }
}
