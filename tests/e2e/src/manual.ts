// Extracts the commands of the manual, and runs them as a reader would.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Block {
  readonly page: string;
  /** The language tag of the code fence: `sh`, `toml`. */
  readonly language: string;
  readonly text: string;
}

/** Returns the paths of all user-facing pages, relative to `root`. */
export function pagesIn(root: string): string[] {
  const docs = readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' });
  return ['README.md', 'CONTRIBUTING.md', ...docs.filter((path) => path.endsWith('.md')).map((path) => `docs/${path}`)];
}

/** Returns the code blocks of a page, without list indentation. */
export function blocksIn(root: string, page: string): Block[] {
  const text = readFileSync(join(root, page), 'utf8');
  return [...text.matchAll(/^( *)```(\w*)\n([\s\S]*?)^ *```$/gm)].map(([, indent = '', language = '', code = '']) => ({
    page,
    language,
    text: code.replace(new RegExp(`^${indent}`, 'gm'), ''),
  }));
}

/** Returns the commands of a page. A command is a line with its continuation lines, or a loop. */
export function commandsIn(root: string, page: string): string[] {
  const blocks = blocksIn(root, page).filter(({ language }) => language === 'sh');
  return blocks.flatMap(({ text }) => (text.startsWith('for ') ? [text.trim()] : text.trim().split(/(?<!\\)\n/)));
}

/** A started command. */
export class Typed {
  readonly #child: ChildProcess;
  readonly #looks = new Set<() => void>();
  readonly ended: Promise<{ readonly code: number | null }>;
  output = '';

  constructor(child: ChildProcess) {
    this.#child = child;
    this.ended = once(child, 'close').then(([code]) => ({ code }));
    for (const stream of [child.stdout, child.stderr])
      stream?.setEncoding('utf8').on('data', (text: string) => {
        this.output += text;
        for (const look of this.#looks) look();
      });
  }

  /** Resolves when the output matches. Rejects if the command exits first. */
  async until(pattern: RegExp): Promise<void> {
    const printed = new Promise<void>((resolve) => {
      const look = () => {
        if (pattern.test(this.output)) resolve();
      };
      this.#looks.add(look);
      look();
    });
    const ended = this.ended.then(({ code }) => {
      if (!pattern.test(this.output))
        throw new Error(`it ended with ${code} and never said ${pattern}:\n${this.output}`);
    });
    await Promise.race([printed, ended]);
  }

  /** Stops the command and its background processes. */
  async end(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const { pid } = this.#child;
    if (pid === undefined) return; // it never started, and pid 0 would signal the test's own process group
    try {
      process.kill(-pid, signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error; // a system call error
    }
    await this.ended;
  }
}

export interface ReaderOptions {
  /** The unpacked archive that contains the manual and the programs. */
  readonly root: string;
  /** The working directory. */
  readonly directory: string;
  readonly env: Readonly<Record<string, string>>;
}

/** Runs commands of the manual verbatim, except for placeholders. */
export class Reader {
  readonly typed = new Set<string>();
  readonly #options: ReaderOptions;

  constructor(options: ReaderOptions) {
    this.#options = options;
  }

  /**
   * Starts the command of the page with this prefix. `own` replaces its placeholders, and `input` is its standard
   * input.
   */
  begin(page: string, beginning: string, { own = {}, input = '' }: Own = {}): Typed {
    const commands = commandsIn(this.#options.root, page);
    const command = commands.find((line) => line === beginning) ?? commands.find((line) => line.startsWith(beginning));
    if (command === undefined) throw new Error(`${page} has no command that begins with ${beginning}`);
    this.typed.add(`${page}: ${command}`);
    return this.run(
      Object.entries(own).reduce((text, [name, mine]) => text.replaceAll(name, mine), command),
      input,
    );
  }

  /** Starts a command that is not in the manual. */
  run(line: string, input = ''): Typed {
    const { directory, env } = this.#options;
    const child = spawn('sh', ['-c', line], { cwd: directory, detached: true, env, stdio: ['pipe', 'pipe', 'pipe'] });
    child.stdin.on('error', () => {}); // it may exit without reading
    child.stdin.end(input);
    return new Typed(child);
  }

  /** Runs a command, which must succeed, and returns its output. */
  async type(page: string, beginning: string, own?: Own): Promise<string> {
    const typed = this.begin(page, beginning, own);
    const { code } = await typed.ended;
    if (code !== 0) throw new Error(`${beginning} … ended with ${code}:\n${typed.output}`);
    return typed.output;
  }
}

interface Own {
  readonly own?: Readonly<Record<string, string>>;
  readonly input?: string;
}
