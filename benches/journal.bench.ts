// Compares durable appends to the journal with a plain file, Redis Streams and NATS JetStream.

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { runAppends } from './append-loop.js';
import { openFile, openJournal, openReplicated, openWal, type ReplicatedStore } from './journal-stores.js';
import { findNats, findPeer } from './peers.js';
import { Samples } from './samples.js';
import { attempt, type BenchContext, interleave, type Report } from './section.js';
import { nats, openStream, redis } from './stream-servers.js';

const IN_FLIGHT = 1024;
/** For a store that syncs each record separately. */
const UNBATCHED_APPENDS_MAX = 5000;
const ATTEMPT_TIMEOUT_MS = 60_000;

const ROWS = {
  rate: { title: 'Appends/s, 1,024 in flight' },
  latency: { title: 'Median ms, one in flight' },
  failover: { title: 'Writer failover after `kill -9`, ms' },
};

type Contender = readonly [name: string, open: (directory: string) => Promise<ReplicatedStore>, appendsMax?: number];

export async function run({ quick, rounds, scratch }: BenchContext): Promise<Report> {
  const contenders: Contender[] = [
    ['Plain file with `fdatasync`', openFile],
    ['Write-ahead log', openWal],
    ['Journal, in process', openJournal],
    ['Journal, three replicas, one shard', (directory) => openReplicated(directory, 1)],
    ['Journal, three replicas, nine shards', (directory) => openReplicated(directory, 9)],
  ];
  for (const { name, program } of findPeer('Redis'))
    contenders.push([`${name}, \`appendfsync always\``, (directory) => openStream(program, redis, directory)]);
  for (const peer of findNats()) {
    const open = (directory: string) => openStream(peer.program, nats(peer), directory);
    contenders.push(peer.sync === 'always' ? [peer.name, open, UNBATCHED_APPENDS_MAX] : [peer.name, open]);
  }
  const [batched, single] = quick ? [2000, 20] : [80_000, 400];
  const samples = new Samples(ROWS, rounds);
  for (const [[name, open, appendsMax = batched], round] of interleave(contenders, rounds)) {
    const count = Math.min(batched, appendsMax);
    const measure = async () => {
      const record = samples.recorder(name, round);
      const directory = mkdtempSync(join(scratch, 'store-'));
      const store = await open(directory);
      await runAppends(store.append, count, IN_FLIGHT); // warm-up
      record('rate', (await runAppends(store.append, count, IN_FLIGHT)).perSecond);
      record('latency', (await runAppends(store.append, single, 1)).medianMs);
      if (store.failoverMs) record('failover', await store.failoverMs());
      await store.close();
      rmSync(directory, { recursive: true, force: true });
    };
    await attempt(name, measure, ATTEMPT_TIMEOUT_MS);
  }
  return { markdown: samples.byContender('Store') };
}
