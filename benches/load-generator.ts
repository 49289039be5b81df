// Runs the load generator, mqload.c, on the client core.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { CLIENT_CORE, compile, pinned } from './processes.js';
import type { BenchContext } from './section.js';
import { median, sum } from './statistics.js';

const TIMEOUT_MS = 60_000;

export interface Target {
  readonly port: number;
  /** The port of the subscribers, if they connect to another node. */
  readonly subscriberPort?: number;
  readonly pids: readonly (number | undefined)[];
}

/** A line of the generator's output. Its CPU times are totals. */
export interface Window {
  readonly operations: number;
  readonly seconds: number;
  readonly p50Us: number;
  readonly cpuUsByProcess: readonly number[];
}

export interface Measurement {
  readonly perSecond: number;
  /** Time to delivery, or to the PUBACK in the durable workloads: the median of the windows' medians. */
  readonly p50Us: number;
  /** CPU time per message or CONNECT, in the order of `pids`. */
  readonly cpuUsByProcess: readonly number[];
  readonly cpuUs: number;
}

/** The connected clients of a workload, which publish only during a window. */
export interface Clients {
  /** Rejects if a message is missing or out of order. */
  publish(seconds: number): Promise<Window>;
  /** Receives the queued messages and disconnects. Rejects if one is missing or out of order. */
  drain(): Promise<void>;
  kill(): void;
}

export class LoadGenerator {
  readonly #program: string;

  /** Compiles the generator. */
  constructor({ scratch }: BenchContext) {
    this.#program = compile('mqload', scratch);
  }

  /** Runs `--connect` or `--fill`. */
  async run(flags: string, target: Target, timeout = TIMEOUT_MS): Promise<Measurement> {
    const [program = '', ...args] = this.#command(flags, target);
    const { stdout } = await promisify(execFile)(program, args, { timeout }).catch((error) => {
      throw failure(error.stderr);
    });
    return summarize([JSON.parse(stdout)]);
  }

  connect(flags: string, target: Target): Clients {
    const [program = '', ...args] = this.#command(flags, target);
    const child = spawn(program, args);
    const [exit, stderr] = [once(child, 'exit'), text(child.stderr)];
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    child.stdin.on('error', () => {}); // the end of the output reports a generator that has exited
    return {
      async publish(seconds) {
        child.stdin.write(`${seconds}\n`);
        const line = await lines.next();
        if (line.done) throw failure(await stderr);
        return JSON.parse(line.value);
      },
      async drain() {
        child.stdin.end();
        if ((await exit)[0] !== 0) throw failure(await stderr);
      },
      kill: () => void child.kill('SIGKILL'),
    };
  }

  #command(flags: string, { port, subscriberPort = port, pids }: Target): readonly string[] {
    const allFlags = `${flags} --port ${port} --sub-port ${subscriberPort} --pid ${pids.join(',')}`;
    return pinned(CLIENT_CORE, [this.#program, ...allFlags.split(' ')]);
  }
}

const failure = (stderr: string): Error => new Error(stderr || 'the load generator timed out or crashed');

/** Divides totals, so that work which falls into few windows, such as garbage collection, counts in full. */
export function summarize(windows: readonly Window[]): Measurement {
  const operations = sum(windows.map((window) => window.operations));
  const cpuUsByProcess = (windows[0]?.cpuUsByProcess ?? []).map(
    (_, i) => sum(windows.map((window) => window.cpuUsByProcess[i] ?? Number.NaN)) / operations,
  );
  return {
    perSecond: operations / sum(windows.map(({ seconds }) => seconds)),
    p50Us: median(windows.map(({ p50Us }) => p50Us)),
    cpuUsByProcess,
    cpuUs: sum(cpuUsByProcess),
  };
}
