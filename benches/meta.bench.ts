// Compares the metadata service with etcd. Both have three members and are driven by the same client.
//
// With `writeRetries: 'when-safe'` the client makes one unary gRPC call per request. By default it sends its requests
// over one stream, which only our service supports.

import { resolve } from 'node:path';
import { connectMeta, type MetaClient } from '@robustmq/meta-raft/client';
import { MetaCluster, type MetaProgram } from './meta-clusters.js';
import { findPeer } from './peers.js';
import { elapsedMs, poll } from './processes.js';
import { concurrently } from './raw-clients.js';
import { OURS, Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { median } from './statistics.js';

const VALUE = Buffer.alloc(256, 'x');
const CLIENTS = 64;
const KEYS_PER_TRANSACTION = 100;

const ROWS = {
  unaryPuts: { title: 'Puts/s, unary calls', better: 'higher' },
  unaryReads: { title: 'Linearizable reads/s, unary calls', better: 'higher' },
  unaryLatency: { title: 'Median put of a single client, unary calls, ms' },
  streamPuts: { title: 'Puts/s, one stream', better: 'higher' },
  streamReads: { title: 'Linearizable reads/s, one stream', better: 'higher' },
  streamLatency: { title: 'Median put of a single client, one stream, ms' },
  failover: { title: 'Leader failover after `kill -9`, ms' },
  restart: { title: 'Restart of a follower with 100,000 keys, ms' },
} as const;

type Recorder = (row: keyof typeof ROWS, value: number) => void;

export async function run({ quick, rounds }: BenchContext): Promise<Report> {
  const samples = new Samples(ROWS, rounds);
  const clusters = new Set<MetaCluster>();
  const programs: (readonly [string, MetaProgram])[] = [
    [OURS, { launcher: resolve('apps/meta-only/dist/bin/meta-only') }],
    ...findPeer('etcd').map(({ name, program }) => [name, { etcd: program }] as const),
  ];
  for (const [name, program] of programs)
    await attempt(`${name}, startup`, async () => clusters.add(await MetaCluster.start(name, program)));
  const phase = async (
    name: string,
    count: number,
    work: (cluster: MetaCluster, record: Recorder) => Promise<void>,
  ) => {
    for (const [cluster, round] of interleave([...clusters], count)) {
      if (!clusters.has(cluster)) continue;
      const measure = () => work(cluster, samples.recorder(cluster.name, round)).then(() => true);
      if (!(await attempt(`${cluster.name}, ${name}`, measure))) clusters.delete(cluster);
    }
  };
  const spanMs = quick ? 100 : 800;
  await phase('warm-up', 1, (cluster) => measureRequests(cluster, 2 * spanMs, () => {}));
  await phase('requests', rounds, (cluster, record) => measureRequests(cluster, spanMs, record));
  await phase('failover', rounds, async (cluster, record) => record('failover', await failoverMs(cluster)));
  await phase('loading keys', 1, (cluster) => loadKeys(cluster, quick ? 1000 : 100_000));
  await phase('restart', rounds, async (cluster, record) => {
    const follower = ((await cluster.leader()) + 1) % 3;
    await cluster.kill(follower);
    record('restart', await elapsedMs(() => cluster.restart(follower)));
  });
  return { markdown: samples.byRow() };
}

async function withClient<T>(
  cluster: MetaCluster,
  options: Omit<Parameters<typeof connectMeta>[0], 'endpoints'>,
  work: (client: MetaClient) => Promise<T>,
): Promise<T> {
  const client = connectMeta({ endpoints: await cluster.endpoints(), secret: cluster.secret, ...options });
  try {
    return await work(client);
  } finally {
    await client.close();
  }
}

async function measureRequests(cluster: MetaCluster, spanMs: number, record: Recorder): Promise<void> {
  for (const mode of cluster.name === OURS ? (['unary', 'stream'] as const) : (['unary'] as const))
    await withClient(cluster, mode === 'unary' ? { writeRetries: 'when-safe' } : {}, async (client) => {
      const put = (i: number) => client.put(`bench/${i % 1000}`, VALUE);
      const get = (i: number) => client.get(`bench/${i % 1000}`);
      await get(0); // opens the connection
      record(`${mode}Puts`, (await closedLoop(put, CLIENTS, spanMs)).perSecond);
      record(`${mode}Reads`, (await closedLoop(get, CLIENTS, spanMs)).perSecond);
      record(`${mode}Latency`, (await closedLoop(put, 1, spanMs / 3)).medianMs);
    });
}

async function closedLoop(request: (index: number) => Promise<unknown>, clients: number, spanMs: number) {
  const latenciesMs: number[] = [];
  const startedAt = performance.now();
  let next = 0;
  await concurrently(clients, clients, async () => {
    while (performance.now() - startedAt < spanMs) latenciesMs.push(await elapsedMs(() => request(next++)));
  });
  return { perSecond: (next / (performance.now() - startedAt)) * 1000, medianMs: median(latenciesMs) };
}

/** Returns the time from killing the leader to the next acknowledged put. */
function failoverMs(cluster: MetaCluster): Promise<number> {
  return withClient(
    cluster,
    { writeRetries: 'when-safe', requestTimeoutMs: 1000, attemptTimeoutMs: 500 },
    async (client) => {
      const put = () => client.put('failover', VALUE).then(() => true);
      await poll('a put', put);
      const leader = await cluster.leader();
      const durationMs = await elapsedMs(() => Promise.all([cluster.kill(leader), poll('a new leader', put)]));
      await cluster.restart(leader);
      return durationMs;
    },
  );
}

function loadKeys(cluster: MetaCluster, count: number): Promise<void> {
  return withClient(cluster, { requestTimeoutMs: 60_000 }, (client) =>
    concurrently(count / KEYS_PER_TRANSACTION, 4, (batch) => {
      const put = (_: unknown, i: number) => ({ put: { key: `many/${batch}/${i}`, value: VALUE } });
      return client.transact({ when: [], then: Array.from({ length: KEYS_PER_TRANSACTION }, put) });
    }),
  );
}
