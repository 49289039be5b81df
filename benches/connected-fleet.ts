// A fleet of connected devices and its servers. The clients are in connected-fleet-clients.mjs.

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { poll, stop } from './processes.js';
import type { Samples } from './samples.js';

export const ROWS = {
  seconds: { title: 'Seconds' },
  main: { title: 'CPU seconds of the main process' },
  listeners: { title: 'CPU seconds of the listener processes' },
  wait: { title: 'Longest wait of a connected client, s' },
  memory: { title: 'Peak resident memory of all processes, MiB' },
};
/** Within a limit of 20,000 open files. */
const DEVICES_PER_PROGRAM = 17_000;
export const STEP_MS_MAX = 300_000;
const SAMPLE_MS = 250;
const TICKS_PER_SECOND = 100;
const PAGES_PER_MIB = 256;

type Patience = 'patient' | 'impatient';
type Total = 'ready' | 'refused' | 'failed' | 'commands' | 'sessionsLost';

interface Server {
  readonly process: ChildProcess;
}

interface Deployment {
  readonly servers: readonly Server[];
  /** A device picks one for each attempt. The observers begin with the last. */
  readonly ports: readonly number[];
  /** The file of the servers' certificate. Undefined for plain TCP. */
  readonly certificate?: string;
}

export const until = (what: string, isDone: () => Promise<boolean>) => poll(what, isDone, SAMPLE_MS, STEP_MS_MAX);

export class Fleet implements AsyncDisposable {
  readonly #deployment: Deployment;
  readonly devices: number;
  readonly #samples: Samples<keyof typeof ROWS>;
  readonly #observers: ChildProcess;
  readonly #programs: ChildProcess[] = [];
  readonly #usage: Usage;

  constructor(deployment: Deployment, devices: number, samples: Samples<keyof typeof ROWS>) {
    this.#deployment = deployment;
    this.devices = devices;
    this.#samples = samples;
    this.#observers = this.#fork('observers');
    this.#usage = new Usage(deployment.servers);
  }

  #fork(...args: readonly (string | number)[]): ChildProcess {
    const { ports, certificate = '' } = this.#deployment;
    return fork('benches/connected-fleet-clients.mjs', [ports, certificate, ...args].map(String));
  }

  async connect(patience: Patience): Promise<void> {
    await until('the observers', () => this.observe('isReady'));
    const each = Math.ceil(this.devices / Math.ceil(this.devices / DEVICES_PER_PROGRAM));
    await this.step(`All connect for the first time, ${patience}`, () => {
      for (let first = 0; first < this.devices; first += each)
        this.#programs.push(this.#fork(patience, first / each, first, Math.min(each, this.devices - first)));
      return this.untilReturned();
    });
  }

  /** While the server `stops`, no client is connected, so none waits. */
  async step(name: string, action: () => Promise<unknown>, server: 'runs' | 'stops' = 'runs'): Promise<void> {
    this.#usage.take();
    await this.observe('takeWaitMs');
    const startMs = performance.now();
    await action();
    const { main, listeners, peakMib } = this.#usage.take();
    const record = this.#samples.recorder(name, 0);
    record('seconds', (performance.now() - startMs) / 1000);
    record('main', main);
    if (listeners > 0) record('listeners', listeners);
    if (server === 'runs') record('wait', (await this.observe<number>('takeWaitMs')) / 1000);
    record('memory', peakMib);
  }

  observe<Answer>(question: string, argument?: unknown): Promise<Answer> {
    return ask(this.#observers, question, argument);
  }

  async total(name: Total): Promise<number> {
    const all = await Promise.all(this.#programs.map((program) => ask<Record<Total, number>>(program, 'totals')));
    return all.reduce((sum, totals) => sum + totals[name], 0);
  }

  async command(): Promise<void> {
    await this.observe('command');
    await until('the command', async () => (await this.total('commands')) === this.devices);
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    for (const program of this.#programs) program.kill(signal);
  }

  async untilReturned(): Promise<void> {
    await until('a disconnect', async () => (await this.total('ready')) < this.devices);
    await this.untilConnected();
  }

  async untilConnected(): Promise<void> {
    await until('all devices', async () => (await this.total('ready')) === this.devices && this.observe('isReady'));
  }

  async checkDelivery(): Promise<void> {
    const acknowledged = (await Promise.all(this.#programs.map((one) => ask<string[]>(one, 'acknowledged')))).flat();
    await until('the state of every device', async () => (await this.observe('offline')) === 0);
    await until('every acknowledged message', async () => (await this.observe('missing', acknowledged)) === 0);
    if ((await this.total('sessionsLost')) > 0) throw new Error('sessions were lost');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#usage.close();
    await Promise.all([this.#observers, ...this.#programs].map((program) => stop(program)));
  }
}

async function ask<Answer>(program: ChildProcess, question: string, argument?: unknown): Promise<Answer> {
  program.send({ question, argument });
  return (await once(program, 'message'))[0];
}

/** Returns the main process, and then its listener processes. */
export function processesOf({ process: { pid = 0 } }: Server): number[] {
  const children = readProc(`${pid}/task/${pid}/children`)?.split(' ').filter(Boolean).map(Number);
  return children === undefined ? [] : [pid, ...children];
}

function readProc(path: string): string | undefined {
  try {
    return readFileSync(`/proc/${path}`, 'utf8');
  } catch {
    return undefined; // the process has exited
  }
}

/** Samples the CPU time and memory of the servers' processes, so that those that exit still count. */
class Usage {
  readonly #servers: readonly Server[];
  readonly #timer = setInterval(() => this.#sample(), SAMPLE_MS);
  readonly #cpuSeconds = new Map<number, number>();
  #used = { main: 0, listeners: 0, peakMib: 0 };

  constructor(servers: readonly Server[]) {
    this.#servers = servers;
  }

  /** Returns the usage since the last call. */
  take(): { readonly main: number; readonly listeners: number; readonly peakMib: number } {
    this.#sample();
    const used = this.#used;
    this.#used = { main: 0, listeners: 0, peakMib: 0 };
    return used;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #sample(): void {
    let pages = 0;
    for (const [i, pid] of this.#servers.flatMap((server) => [...processesOf(server).entries()])) {
      const fields = readProc(`${pid}/stat`)?.split(') ')[1]?.split(' ');
      if (fields === undefined) continue;
      const seconds = (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND; // utime and stime, see proc(5)
      this.#used[i === 0 ? 'main' : 'listeners'] += seconds - (this.#cpuSeconds.get(pid) ?? 0);
      this.#cpuSeconds.set(pid, seconds);
      pages += Number(fields[21]);
    }
    this.#used.peakMib = Math.max(this.#used.peakMib, pages / PAGES_PER_MIB);
  }
}
