// The MQTT workloads, and the load generator (mqload.c) that runs them. RESULTS.md describes each workload.

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { CLIENT_CORE, compile, pinned } from './processes.js';
import type { BenchContext } from './section.js';

interface Workload {
  readonly flags: string;
  /** Connections or messages. A workload without a count runs for a fixed time. */
  readonly count?: number;
  /** Messages in an unmeasured run, during which V8 compiles the code. */
  readonly warmupCount?: number;
  readonly seconds?: number;
}

/** The counts stay below 65,535, which is the longest queue that FlashMQ allows. */
export const WORKLOADS = {
  storm: { flags: '--connect', count: 10_000 },
  single0: { flags: '--pubs 200 --subs 200 --qos 0 --e2e 1 --batch 1' },
  single1: { flags: '--pubs 200 --subs 200 --qos 1 --inflight 1 --e2e 1 --batch 1' },
  latency1: { flags: '--pubs 10 --subs 10 --qos 1 --rate 2000', seconds: 2 },
  pair0: { flags: '--pubs 10 --subs 10 --qos 0 --e2e 200' },
  pair1: { flags: '--pubs 10 --subs 10 --qos 1 --inflight 100 --e2e 200' },
  fanout0: { flags: '--topology fanout --pubs 1 --subs 200 --qos 0 --e2e 20' },
  fanin0: { flags: '--topology fanin --pubs 200 --subs 1 --qos 0 --e2e 50' },
  'durable-single': {
    flags: '--persistent --pubs 200 --inflight 1 --batch 1 --count',
    count: 30_000,
    warmupCount: 20_000,
  },
  'durable-online': {
    flags: '--persistent --online --pubs 200 --inflight 1 --batch 1 --count',
    count: 20_000,
    warmupCount: 10_000,
  },
  'durable-batch': { flags: '--persistent --pubs 10 --inflight 100 --count', count: 60_000, warmupCount: 30_000 },
  'durable-latency': { flags: '--persistent --pubs 1 --inflight 1 --batch 1 --count', count: 1500, warmupCount: 3000 },
} as const satisfies Record<string, Workload>;

export type WorkloadName = keyof typeof WORKLOADS;

/** The rows of the two durable workloads that `mqtt` and `cluster` both report. */
export const DURABLE_ROWS = {
  'durable-latency': { title: '`durable-latency` (one publisher), CPU µs' },
  'durable-latency rate': { title: '`durable-latency`, messages/s', better: 'higher' },
  'durable-latency ack': { title: '`durable-latency`, median µs to PUBACK' },
  'durable-single': { title: '`durable-single` (200 publishers), CPU µs' },
  'durable-single rate': { title: '`durable-single`, messages/s', better: 'higher' },
  'durable-single ack': { title: '`durable-single`, median µs to PUBACK' },
} as const;

export function recordDurable(
  record: (row: keyof typeof DURABLE_ROWS, value: number) => void,
  name: 'durable-latency' | 'durable-single',
  { cpuUs, perSecond, p50Us }: Measurement,
): void {
  record(name, cpuUs);
  record(`${name} rate`, perSecond);
  record(`${name} ack`, p50Us);
}

const WARMUP_SECONDS = { cold: 0.6, warm: 0.1 };
const MEASURED_SECONDS = 0.7;
const TIMEOUT_MS = 60_000;

export interface Target {
  readonly port: number;
  /** The port of the subscribers, if they connect to another node. */
  readonly subscriberPort?: number;
  readonly pids: readonly (number | undefined)[];
  /** A `warm` broker needs no warm-up, because it is native code or has run the workload. Default: `cold`. */
  readonly code?: 'cold' | 'warm';
  /** Limits the messages of a workload, for a broker that syncs each one separately. */
  readonly countMax?: number | undefined;
}

export interface Measurement {
  readonly perSecond: number;
  /** Time to delivery, or to the PUBACK in the durable workloads. */
  readonly p50Us: number;
  readonly p99Us: number;
  /** CPU time per message or CONNECT, in the order of `pids`. */
  readonly cpuUsByProcess: readonly number[];
  readonly cpuUs: number;
}

export class LoadGenerator {
  readonly #program: string;
  readonly #quick: boolean;

  /** Compiles the generator. */
  constructor({ scratch, quick }: BenchContext) {
    this.#program = compile('mqload', scratch);
    this.#quick = quick;
  }

  /** Runs a workload on topics of its own, so that it matches no session of another workload. */
  async measure(name: WorkloadName, target: Target): Promise<Measurement> {
    const { flags, count, warmupCount, seconds = MEASURED_SECONDS }: Workload = WORKLOADS[name];
    const run = (size: string | number) => this.run(`--prefix ${name} ${flags} ${size}`, target);
    if (this.#quick) return await run(count === undefined ? '--warmup 0.1 --duration 0.3' : count / 50);
    const { code = 'cold', countMax = Number.POSITIVE_INFINITY } = target;
    if (warmupCount !== undefined && code === 'cold') await run(warmupCount);
    return await run(count ? Math.min(count, countMax) : `--warmup ${WARMUP_SECONDS[code]} --duration ${seconds}`);
  }

  /** Runs the generator on the client core. Rejects if a message is missing or out of order. */
  async run(flags: string, { port, subscriberPort = port, pids }: Target, timeout = TIMEOUT_MS): Promise<Measurement> {
    const allFlags = `${flags} --port ${port} --sub-port ${subscriberPort} --pid ${pids.join(',')}`;
    const [program = '', ...args] = pinned(CLIENT_CORE, [this.#program, ...allFlags.split(' ')]);
    const { stdout } = await promisify(execFile)(program, args, { timeout }).catch((error) => {
      throw new Error(error.stderr || 'the load generator timed out or crashed');
    });
    const result: Omit<Measurement, 'cpuUs'> = JSON.parse(stdout);
    return { ...result, cpuUs: result.cpuUsByProcess.reduce((sum, us) => sum + us, 0) };
  }
}
