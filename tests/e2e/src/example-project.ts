// Runs the folders of examples/ outside the repository, with an installed `robustmq` package and on free ports.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePort, repositoryRoot } from './server-process.js';

const EXAMPLES = join(repositoryRoot, 'examples');
const FIXED_PORT = /\b(300[0-3]|9092|18[89]3|1903|7[0-2]0\d)\b/g;

export class ExampleProject {
  readonly #directory: string;
  readonly #ports = new Map<string, string>();

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** Installs the archive as examples/README.md does. The examples are then copied below this project, to share it. */
  static async install(directory: string, archive: string): Promise<ExampleProject> {
    await cp(join(EXAMPLES, 'leader-election/package.json'), join(directory, 'package.json'));
    await promisify(execFile)('npm', ['install', '--offline', archive], {
      cwd: directory,
      env: environment(directory),
    });
    await symlink(join(repositoryRoot, 'tests/e2e/node_modules/fastify'), join(directory, 'node_modules/fastify'));
    return new ExampleProject(directory);
  }

  /** A project without the package, for an example that needs only the programs on its PATH. */
  static in(directory: string): ExampleProject {
    return new ExampleProject(directory);
  }

  /** Returns the free port that replaces a port of the examples. */
  async portFor(fixed: string): Promise<string> {
    const port = this.#ports.get(fixed) ?? String(await freePort());
    this.#ports.set(fixed, port);
    return port;
  }

  /** Copies an example, and runs `npm start` in it. */
  async start(name: string, settings: Readonly<Record<string, string>> = {}, from = EXAMPLES): Promise<RunningExample> {
    const folder = join(this.#directory, name);
    await mkdir(folder, { recursive: true });
    for (const file of await readdir(join(from, name), { withFileTypes: true })) {
      if (!file.isFile()) continue;
      const text = await readFile(join(from, name, file.name), 'utf8');
      for (const [fixed] of text.matchAll(FIXED_PORT)) await this.portFor(fixed);
      await writeFile(
        join(folder, file.name),
        text.replace(FIXED_PORT, (fixed) => this.#ports.get(fixed) ?? fixed),
      );
    }
    const readme = await readFile(join(folder, 'README.md'), 'utf8');
    return new RunningExample(folder, readme, { ...environment(this.#directory), ...settings });
  }
}

const environment = (home: string) => ({
  PATH: process.env['PATH'] ?? '',
  HOME: home,
  npm_config_update_notifier: 'false',
});

export class RunningExample implements AsyncDisposable {
  /** The README's sample output, or its commands with their output. */
  readonly documented: string;
  /** Resolves with the exit code when all processes have closed their output. */
  readonly ended: Promise<number | null>;
  readonly #child: ReturnType<typeof startNpm>;
  output = '';

  constructor(folder: string, readme: string, env: Readonly<Record<string, string>>, script = ['start']) {
    this.documented = /^```(?:text|console)\n([\s\S]*?)^```/m.exec(readme)?.[1] ?? '';
    this.#child = startNpm(folder, env, script);
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.output += text;
        this.#child.emit('output');
      });
    this.ended = once(this.#child, 'close').then(([code]) => code);
  }

  async prints(text: string): Promise<void> {
    const ended = this.ended.then(() => 'ended');
    while (!this.output.includes(text))
      if ((await Promise.race([once(this.#child, 'output'), ended])) === 'ended')
        throw new Error(`the example ended without printing "${text}":\n${this.output}`);
  }

  /** Runs the README's commands, and returns them with their actual output. */
  async transcript(): Promise<string> {
    let transcript = '';
    for (const [line, command] of this.documented.matchAll(/^\$ (.*)\n/gm))
      transcript +=
        line + (await promisify(execFile)('sh', ['-c', `exec ${command} 2>&1`], { timeout: 30_000 })).stdout;
    return transcript;
  }

  /** Sends SIGTERM to npm, which forwards it. */
  stop(): Promise<number | null> {
    this.#child.kill('SIGTERM');
    return this.ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }
}

const startNpm = (cwd: string, env: Readonly<Record<string, string>>, script: readonly string[]) =>
  spawn('npm', ['run', '--silent', ...script], { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] });
