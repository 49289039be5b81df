// The message workloads. DETAILS.md describes them.

export interface Workload {
  /** The flags of mqload.c. */
  readonly flags: string;
  /** The load after which V8 has compiled the code of one process. */
  readonly warmupSeconds: number;
  /** A multiple of six, so that each of three nodes gets both orders equally often. */
  readonly windows: number;
}

const brief = (flags: string): Workload => ({ flags, warmupSeconds: 1.5, windows: 12 });

export const WORKLOADS = {
  'durable-single': { flags: '--persistent --pubs 200 --inflight 1 --batch 1', warmupSeconds: 6, windows: 24 },
  'durable-latency': { flags: '--persistent --pubs 1 --inflight 1 --batch 1', warmupSeconds: 3, windows: 24 },
  'durable-online': brief('--persistent --online --pubs 200 --inflight 1 --batch 1'),
  'durable-batch': brief('--persistent --pubs 10 --inflight 100'),
  single1: { ...brief('--pubs 200 --subs 200 --qos 1 --inflight 1 --e2e 1 --batch 1'), warmupSeconds: 3 },
  latency1: brief('--pubs 10 --subs 10 --qos 1 --rate 2000'),
  pair0: brief('--pubs 10 --subs 10 --qos 0 --e2e 200'),
  pair1: brief('--pubs 10 --subs 10 --qos 1 --inflight 100 --e2e 200'),
  fanout0: brief('--topology fanout --pubs 1 --subs 200 --qos 0 --e2e 20'),
} as const satisfies Record<string, Workload>;

export type WorkloadName = keyof typeof WORKLOADS;

export const MANY_PUBLISHER_ROWS = {
  'durable-single rate': { title: '200 publishers, messages/s', better: 'higher' },
  'durable-single cpu': { title: '200 publishers, CPU µs' },
} as const;

export const DURABLE_ROWS = {
  ...MANY_PUBLISHER_ROWS,
  'durable-latency rate': { title: 'One publisher, messages/s', better: 'higher' },
  'durable-latency cpu': { title: 'One publisher, CPU µs' },
} as const;
