// The manual, and somebody who types what it says.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Block {
  readonly page: string;
  /** As it stands behind the fence: `sh`, `toml`. */
  readonly language: string;
  readonly text: string;
}

/** All pages that people are sent to, by their paths in `root`. */
export function pagesIn(root: string): string[] {
  const docs = readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' });
  return ['README.md', 'CONTRIBUTING.md', ...docs.filter((path) => path.endsWith('.md')).map((path) => `docs/${path}`)];
}

/** The code of a page, without the indentation of a list. */
export function blocksIn(root: string, page: string): Block[] {
  const text = readFileSync(join(root, page), 'utf8');
  return [...text.matchAll(/^( *)```(\w*)\n([\s\S]*?)^ *```$/gm)].map(([, indent = '', language = '', code = '']) => ({
    page,
    language,
    text: code.replace(new RegExp(`^${indent}`, 'gm'), ''),
  }));
}

/** The commands of a page, each as it is typed at one time: a line with its continuation lines, or a loop. */
export function commandsIn(root: string, page: string): string[] {
  const blocks = blocksIn(root, page).filter(({ language }) => language === 'sh');
  return blocks.flatMap(({ text }) => (text.startsWith('for ') ? [text.trim()] : text.trim().split(/(?<!\\)\n/)));
}

/** A command that was typed. */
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

  /** Resolves once it has printed that; rejects when it ends before. */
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

  /** Ends it with everything that it started in the background. */
  async end(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const { pid } = this.#child;
    if (pid === undefined) return; // it never started, and pid 0 would signal the test's own process group
    try {
      process.kill(-pid, signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error; // of a system call
    }
    await this.ended;
  }
}

export interface ReaderOptions {
  /** Where the manual and the programs are: an unpacked archive. */
  readonly root: string;
  /** Where the reader works. */
  readonly directory: string;
  readonly env: Readonly<Record<string, string>>;
}

/** Types commands of the manual, letter for letter but for the names that stand for something of the reader's own. */
export class Reader {
  readonly typed = new Set<string>();
  readonly #options: ReaderOptions;

  constructor(options: ReaderOptions) {
    this.#options = options;
  }

  /**
   * The command of the page that begins so. `own` says what stands in the place of its names; `input` is typed
   * afterwards.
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

  /** A command that is not in the manual. */
  run(line: string, input = ''): Typed {
    const { directory, env } = this.#options;
    const child = spawn('sh', ['-c', line], { cwd: directory, detached: true, env, stdio: ['pipe', 'pipe', 'pipe'] });
    child.stdin.on('error', () => {}); // it may end without reading
    child.stdin.end(input);
    return new Typed(child);
  }

  /** Types a command and waits for its end, which must be a good one. Returns what the command printed. */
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
