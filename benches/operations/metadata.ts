// Measures the CPU time of a metadata write on a single member, beside etcd.

import { connectMeta, type MetaClient } from '@robustmq/meta-raft/client';
import { LAUNCHER } from '../brokers.js';
import { MetaCluster, type MetaProgram } from '../meta-clusters.js';
import { findPeer } from '../peers.js';
import { cpuMicroseconds } from '../processes.js';
import { concurrently } from '../raw-clients.js';
import { EARLIER, OURS, Samples } from '../samples.js';
import { attempt, type BenchContext, inRoundOrder, type Report } from '../section.js';

const VALUE = Buffer.alloc(256, 'x');
const CLIENTS = 64;
const KEYS_PER_TRANSACTION = 100;
const PUTS = 4000;
/** A small state is copied at each compaction of the Raft log, so its measurement must include one. */
const SMALL_STATE_PUTS = 10_000;
const WATCHES_AT_ONCE = 500;
const LONE_PUTS = 200;
const ROUND_TIMEOUT_MS = 600_000;

const ROWS = {
  small: { title: 'Metadata put, 2,000 keys, unary calls, CPU µs' },
  large: { title: 'Metadata put, 100,000 keys, unary calls, CPU µs' },
  stream: { title: 'Metadata put, 100,000 keys, default client, CPU µs' },
  lone: { title: 'Metadata put, 100,000 keys, one unary call at a time, CPU µs' },
  fewWatches: { title: 'Metadata put beside 1,000 watches, unary calls, CPU µs' },
  manyWatches: { title: 'Metadata put beside 10,000 watches, unary calls, CPU µs' },
  loneWatches: { title: 'Metadata put beside 10,000 watches, one unary call at a time, CPU µs' },
} as const;

interface Server {
  readonly cluster: MetaCluster;
  /** Makes one gRPC call per request, as etcd's clients do. */
  readonly unary: MetaClient;
  /** Sends its requests over one stream, if the server supports that. */
  readonly stream: MetaClient;
}

export async function run({ quick, rounds, earlier }: BenchContext): Promise<Report> {
  const samples = new Samples(ROWS, rounds);
  const programs: (readonly [string, MetaProgram])[] = [
    [OURS, { launcher: LAUNCHER }],
    ...(earlier ? [[EARLIER, { launcher: earlier }] as const] : []),
    ...findPeer('etcd').map(({ name, program }) => [name, { etcd: program }] as const),
  ];
  const scaled = (count: number) => (quick ? Math.ceil(count / 100) : count);

  const measureRound = async (servers: readonly Server[], round: number) => {
    const measure = async (row: keyof typeof ROWS, client: 'unary' | 'stream', concurrency: number, puts = PUTS) => {
      const count = scaled(puts);
      for (const server of servers) {
        const us = await cpuMicroseconds(server.cluster.processes, () => put(server[client], count, concurrency));
        samples.recorder(server.cluster.name, round)(row, us / count);
      }
    };
    for (const { unary } of servers) await put(unary, scaled(PUTS), CLIENTS); // warm-up
    await measure('small', 'unary', CLIENTS, SMALL_STATE_PUTS);
    for (const { stream } of servers) await putKeys(stream, scaled(100_000), (i) => `many/${i}`);
    await measure('large', 'unary', CLIENTS);
    for (const { stream } of servers) await put(stream, scaled(PUTS), CLIENTS); // warm-up
    await measure('stream', 'stream', CLIENTS);
    await measure('lone', 'unary', 1, LONE_PUTS);
    for (const { stream } of servers) await openWatches(stream, 'few', scaled(1000));
    await measure('fewWatches', 'unary', CLIENTS);
    for (const { stream } of servers) await openWatches(stream, 'more', scaled(9000));
    await measure('manyWatches', 'unary', CLIENTS);
    await measure('loneWatches', 'unary', 1, LONE_PUTS);
  };

  for (let round = 0; round < rounds; round++)
    await attempt(
      'metadata',
      async () => {
        const servers = await Promise.all(inRoundOrder(programs, round).map(([name, program]) => start(name, program)));
        try {
          await measureRound(servers, round);
        } finally {
          for (const { cluster, unary, stream } of servers)
            await Promise.all([unary.close(), stream.close(), cluster.kill(0)]);
        }
      },
      ROUND_TIMEOUT_MS,
    );
  return { markdown: `### Metadata writes\n\n${samples.byRow()}`, comparison: samples.comparison() };
}

async function start(name: string, program: MetaProgram): Promise<Server> {
  const cluster = await MetaCluster.start(name, program, 1);
  const options = { endpoints: await cluster.endpoints(), secret: cluster.secret, requestTimeoutMs: 60_000 };
  return { cluster, unary: connectMeta({ ...options, writeRetries: 'when-safe' }), stream: connectMeta(options) };
}

const put = (client: MetaClient, count: number, concurrency: number): Promise<void> =>
  concurrently(count, concurrency, (i) => client.put(`key/${i % 2000}`, VALUE));

function putKeys(client: MetaClient, count: number, keyOf: (index: number) => string): Promise<void> {
  return concurrently(Math.ceil(count / KEYS_PER_TRANSACTION), 4, (batch) => {
    const one = (_: unknown, i: number) => ({ put: { key: keyOf(batch * KEYS_PER_TRANSACTION + i), value: VALUE } });
    return client.transact({ when: [], then: Array.from({ length: KEYS_PER_TRANSACTION }, one) });
  });
}

/** Watches one prefix each. Resolves when every watch has reported a change, which shows that it is open. */
async function openWatches(client: MetaClient, group: string, count: number): Promise<void> {
  for (let opened = 0; opened < count; opened += WATCHES_AT_ONCE) {
    const length = Math.min(WATCHES_AT_ONCE, count - opened);
    const prefixOf = (i: number) => `${group}/${opened + i}/`;
    const { revision } = await client.put(group, VALUE);
    await putKeys(client, length, (i) => `${prefixOf(i)}key`);
    const watch = (i: number) => client.watch({ prefix: prefixOf(i) }, { fromRevision: revision + 1 });
    await concurrently(length, CLIENTS, (i) => watch(i)[Symbol.asyncIterator]().next());
  }
}
