// The stores of the journal benchmark: a plain file, the write-ahead log, and the journal with one or three replicas.

import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { startJournal } from '@robustmq/journal-engine';
import { listJournalNodes, RemoteShardStorage } from '@robustmq/journal-engine/client';
import { connectMeta } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock } from '@robustmq/stdx/clock';
import { nodeDisk, Wal } from '@robustmq/wal';
import { RECORD, type Store } from './append-loop.js';
import { LAUNCHER, setFlags } from './brokers.js';
import { CLUSTER_ACCESS, elapsedMs, freePort, launch, poll, stop } from './processes.js';

export interface ReplicatedStore extends Store {
  /** Kills a shard's writer and returns the time to the next acknowledged append. */
  failoverMs?(): Promise<number>;
}

/** Group commit: one write and one fdatasync for all pending appends. */
export async function openFile(directory: string): Promise<Store> {
  const file = await open(join(directory, 'file'), 'a');
  let pending: (() => void)[] = [];
  let isFlushing = false;
  const flush = async () => {
    isFlushing = true;
    while (pending.length > 0) {
      const group = pending;
      pending = [];
      await file.write(Buffer.concat(group.map(() => RECORD)));
      await file.datasync();
      for (const done of group) done();
    }
    isFlushing = false;
  };
  const append = (done: () => void) => {
    pending.push(done);
    if (!isFlushing) void flush();
  };
  return { append, close: () => file.close() };
}

export async function openWal(directory: string): Promise<Store> {
  const log = await Wal.open({ directory }, { disk: nodeDisk(), clock: systemClock }, () => {});
  const append = (done: () => void) => {
    log.append(1, [RECORD], (error) => {
      if (error) throw error;
      done();
    });
  };
  return { append, close: () => log.close() };
}

export async function openJournal(directory: string): Promise<Store> {
  const engine = await startJournal({ directory }, { disk: nodeDisk(), clock: systemClock, meta: createMemoryMeta() });
  const shard = await engine.storage.createShard('bench', { cleanup: 'keep' });
  return {
    append: (done) => void engine.storage.append(shard, [{ payload: RECORD }]).then(done),
    close: () => engine.close(),
  };
}

/** Starts three journal nodes. The appends go to the shards in rotation. */
export async function openReplicated(directory: string, shardCount: number): Promise<ReplicatedStore> {
  const endpoints: string[] = [];
  while (endpoints.length < 3) endpoints.push(`127.0.0.1:${await freePort()}`);
  const httpPorts = [await freePort(), await freePort(), await freePort()];
  const peers = endpoints.map((endpoint, i) => `meta.peers.${i + 1}=${endpoint}`);
  const nodes = endpoints.map((endpoint, i) => {
    const binds = [`grpc.bind=${endpoint}`, `http.bind=127.0.0.1:${httpPorts[i]}`];
    const flags = setFlags([`node_id=${i + 1}`, 'roles=meta,journal', ...binds, ...peers]);
    return launch([LAUNCHER, 'start', '--data-path', join(directory, String(i + 1)), ...flags]);
  });
  for (const port of httpPorts)
    await poll('a journal node', async () => (await fetch(`http://127.0.0.1:${port}/health/ready`)).ok, 50);
  const meta = connectMeta({ endpoints, ...CLUSTER_ACCESS });
  const findNodes = async () => endpoints.map((address, i) => ({ node: i + 1, address }));
  const storage = await RemoteShardStorage.open({ clusterName: 'robustmq', ...CLUSTER_ACCESS }, { meta, findNodes });
  const shards = await Promise.all(
    Array.from({ length: shardCount }, (_, n) => storage.createShard(`bench/${n}`, { cleanup: 'keep' })),
  );
  let appended = 0;
  const append = () => {
    const shard = shards[appended++ % shardCount] as (typeof shards)[number]; // the index is in range
    return storage.append(shard, [{ payload: RECORD }]);
  };
  const failoverMs = async () => {
    const writer = (await listJournalNodes(meta)).find((node) => node.shards > 0);
    if (writer === undefined) throw new Error('the shard has no writer');
    nodes[writer.node - 1]?.kill('SIGKILL');
    return await elapsedMs(() => poll('a new writer', () => append().then(() => true)));
  };
  const close = async () => {
    await storage.close();
    await meta.close();
    await Promise.all(nodes.map((node) => stop(node)));
  };
  return { append: (done) => void append().then(done), close, ...(shardCount === 1 && { failoverMs }) };
}
