// Tests runMain in a child process, with real signals and a real exit.

import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { build } from 'esbuild';

const PROGRAM = `
import { systemClock } from '@robustmq/stdx/clock';
import { createLogger } from './logger.js';
import { runMain } from './run-main.js';
import { StartupShutdownSequence } from './startup-shutdown-sequence.js';

const wait = (ms) => new Promise((resolve) => systemClock.setTimer(ms, resolve));
const [mode] = process.argv.slice(2);
await runMain(async (context) => {
  if (mode === 'print') {
    for (let i = 0; i < 20_000; i++) process.stdout.write('line ' + i + ' of a list\\n');
    return;
  }
  const log = createLogger({ log: { level: 'info', format: 'json' } });
  const steps = new StartupShutdownSequence({ deadlineMs: 10_000, log, signal: context.stopSignal });
  context.adopt({ log, shutdownDeadlineMs: mode === 'hang' ? 700 : 30_000, activity: () => steps.activity });
  if (mode === 'fault') void Promise.reject(new RangeError('surprise'));
  await steps.step({ number: 1, name: 'something' }, {}, async () => {
    await wait(50);
    return { [Symbol.asyncDispose]: () => (mode === 'hang' ? new Promise(() => {}) : wait(5)) };
  });
  log.info('up');
  if (mode === 'once') return;
  await context.shutdownRequested();
  if (mode === 'late fault') {
    for (const line of ['first', 'second', 'third']) log.info(line);
    void Promise.reject(new RangeError('late'));
  }
  await steps[Symbol.asyncDispose]();
}, { program: 'test-program' });
`;

let directory: string;
let bundle: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-run-main-'));
  bundle = join(directory, 'program.mjs');
  const banner = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);";
  await build({
    stdin: { contents: PROGRAM, loader: 'ts', resolveDir: join(import.meta.dirname, '../src') },
    outfile: bundle,
    bundle: true,
    platform: 'node',
    format: 'esm',
    conditions: ['@robustmq/source'],
    mainFields: ['module', 'main'],
    banner: { js: banner },
  });
});
afterAll(() => rm(directory, { recursive: true }));

class Program {
  readonly #child: ChildProcessByStdio<null, Readable, Readable>;
  readonly #exit: Promise<number | null>;
  out = '';
  err = '';

  constructor(mode: string) {
    this.#child = spawn(process.execPath, [bundle, mode], { stdio: ['ignore', 'pipe', 'pipe'] });
    this.#exit = once(this.#child, 'close').then(([code]) => code);
    this.#child.stdout.on('data', (chunk) => {
      this.out += chunk;
    });
    this.#child.stderr.on('data', (chunk) => {
      this.err += chunk;
    });
  }

  async says(text: string): Promise<void> {
    while (!this.out.includes(text)) await once(this.#child.stdout, 'data');
  }

  /** Closes the output, as if the log reader had exited. */
  closeOutput(): void {
    this.#child.stdout.destroy();
  }

  kill(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  exited(): Promise<number | null> {
    return this.#exit;
  }
}

describe('a process under runMain', () => {
  it('stays alive for unreferenced timers, then exits with 0', async () => {
    const program = new Program('once');
    expect(await program.exited()).toBe(0);
    expect(program.out).toContain('"msg":"up"');
    expect(program.err).toBe('');
  });

  it('exits after all its output has been read', async () => {
    const program = new Program('print');
    expect(await program.exited()).toBe(0);
    expect(program.out.split('\n')).toHaveLength(20_001);
    expect(program.out).toMatch(/line 19999 of a list\n$/);
  });

  it('exits normally if its reader closes early', async () => {
    const program = new Program('print');
    await program.says('line 0');
    program.closeOutput();
    expect(await program.exited()).toBe(0);
    expect(program.err).toBe('');
  });

  it('shuts down gracefully on SIGTERM and flushes the log', async () => {
    const program = new Program('serve');
    await program.says('"msg":"up"');
    program.kill('SIGTERM');
    expect(await program.exited()).toBe(0);
    expect(program.out).toContain('closed something');
    expect(program.err).toBe('');
  });

  it('exits at the deadline if closing hangs', async () => {
    const program = new Program('hang');
    await program.says('"msg":"up"');
    program.kill('SIGINT');
    expect(await program.exited()).toBe(1);
    expect(program.err).toBe(
      'test-program: shutdown did not finish within 700 ms (still closing something): exiting. The next startup will recover; raise shutdown.deadline if more time is needed\n',
    );
  });

  it('exits immediately with 70 on an unhandled rejection', async () => {
    const program = new Program('fault');
    expect(await program.exited()).toBe(70);
    expect(program.err).toContain('test-program: exiting after an unhandled error: surprise');
    expect(program.out).not.toContain('"msg":"up"');
  });

  it('exits on a fatal error even if its output is not read', async () => {
    const program = new Program('late fault');
    await program.says('"msg":"up"');
    program.closeOutput();
    program.kill('SIGTERM');
    expect(await program.exited()).toBe(70);
  });

  it('survives the exit of its log reader', async () => {
    const program = new Program('serve');
    await program.says('"msg":"up"');
    program.closeOutput();
    program.kill('SIGTERM');
    expect(await program.exited()).toBe(0);
  });
});
