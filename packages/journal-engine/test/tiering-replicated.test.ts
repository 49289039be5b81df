// Tests tiering with three replicas: one node uploads, all remove their files, and another writer reads the objects.

import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { nodeDisk } from '@robustmq/wal';
import { startJournal } from '../src/start-journal.js';
import { MemoryObjectStore } from '../src/testing/memory-object-store.js';
import { GrpcReplicaTransport } from '../src/transport/grpc-replica-transport.js';
import { REPLICA_SERVICE } from '../src/transport/grpc-service-definitions.js';
import { until } from './real-nodes.js';
import { CLUSTER, JournalServer, newServer } from './rpc-server.js';
import { readAll, texts } from './simulated-journal.js';

it('removes the replicas on all nodes, and another writer continues from the object store', async () => {
  const directory = await fs.mkdtemp(path.join(os.tmpdir(), 'tiering-replicated-'));
  const meta = createMemoryMeta({ clock: systemClock });
  const objects = new MemoryObjectStore(createPrng('replicated'));
  const servers = new Map<number, JournalServer>();
  const start = async (node: number) => {
    const transport = new GrpcReplicaTransport(
      { clusterName: CLUSTER, nodeId: node },
      { clock: systemClock, addressOf: async (peer) => servers.get(peer)?.node.address },
    );
    const server = newServer();
    server.addService(REPLICA_SERVICE, transport.service);
    const options = {
      directory: path.join(directory, `${node}`),
      nodeId: node,
      replicationFactor: 3,
      segmentBytes: 4096,
      tailCacheBytes: 0,
      flushBytes: 1,
      auditIntervalMs: 200,
      livenessMs: 1_000,
      tierAfterMs: 0,
      tierKeepLocalBytes: 0,
      tierKeepShardBytes: 0,
      isTierExclusive: true,
      tierPartBytes: 1_500,
      tierCacheBytes: 0,
    };
    const deps = { disk: nodeDisk(), clock: systemClock, meta: meta.connect(), transport };
    const journal = await startJournal(options, { ...deps, objects: objects.connect(systemClock) });
    const served = await JournalServer.start(journal.storage, { clock: systemClock, node, server });
    servers.set(node, served);
    return {
      journal,
      close: async () => {
        await journal.close();
        await transport.close();
        served.close();
        servers.delete(node);
      },
    };
  };
  const logFiles = async (node: number) =>
    (await fs.readdir(path.join(directory, `${node}`, 'segments'))).filter((name) => name.endsWith('.log')).length;
  const nodes = await Promise.all([1, 2, 3].map(start));
  const [first, second, third] = nodes as [(typeof nodes)[0], (typeof nodes)[0], (typeof nodes)[0]]; // three
  const shard = await first.journal.storage.createShard('s', { cleanup: 'keep' });
  const expected: string[] = [];
  for (let i = 0; i < 120; i++) {
    const { firstOffset } = await first.journal.storage.append(shard, texts(`${i}-${'x'.repeat(300)}`));
    expected.push(`${firstOffset}:${i}-${'x'.repeat(300)}`);
  }
  await first.journal.checkpoint();
  await first.journal.runMaintenance();
  expect(objects.keys.filter((key) => key.endsWith('/index')).length).toBeGreaterThan(3);
  await until(async () => (await Promise.all([1, 2, 3].map(logFiles))).every((count) => count <= 3));
  expect(await readAll(first.journal, shard)).toEqual(expected);

  await first.close();
  const writer = await whoWrites();
  expect(await readAll(writer, shard)).toEqual(expected);
  await writer.storage.append(shard, texts('more'));
  await second.close();
  await third.close();
  await fs.rm(directory, { recursive: true, force: true });

  async function whoWrites() {
    for (;;) {
      for (const { journal } of [second, third]) {
        const answer = await journal.storage.describeShard(shard).catch(() => undefined);
        if (answer) return journal;
      }
      await pause();
    }
  }
});

function pause(): Promise<void> {
  return new Promise((resolve) => {
    systemClock.setTimer(50, resolve);
  });
}
