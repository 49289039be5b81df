// Runs the storage contract against three journals that replicate over real sockets.

import path from 'node:path';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock } from '@robustmq/stdx/clock';
import type { ShardStorage } from '@robustmq/storage-adapter';
import { describeShardStorage } from '@robustmq/storage-adapter/suite';
import { nodeDisk } from '@robustmq/wal';
import { startJournal } from '../src/start-journal.js';
import { GrpcReplicaTransport } from '../src/transport/grpc-replica-transport.js';
import { REPLICA_SERVICE } from '../src/transport/grpc-service-definitions.js';
import { CLUSTER, JournalServer, newServer, remoteOf } from './rpc-server.js';
import { SharedNodes } from './shared-nodes.js';

// Hundreds of syncs on three disks are slow on a busy machine.

const NODES = [1, 2, 3] as const;
/** Timeouts in milliseconds that allow for the largest record. */
const PATIENCE = { appendTimeoutMs: 60_000, requestTimeoutMs: 60_000, attemptTimeoutMs: 30_000 };

/** The metadata outlives the journals, so there is one instance per directory. */
const metas = new Map<string, MemoryMeta>();
const nodes = new SharedNodes();

async function startNode(
  directory: string,
  node: number,
  { meta, servers }: { meta: MemoryMeta; servers: Map<number, JournalServer> },
) {
  const transport = new GrpcReplicaTransport(
    { clusterName: CLUSTER, nodeId: node },
    { clock: systemClock, addressOf: async (peer) => servers.get(peer)?.node.address },
  );
  const server = newServer();
  server.addService(REPLICA_SERVICE, transport.service);
  const options = {
    directory: path.join(directory, `node-${node}`),
    nodeId: node,
    replicationFactor: NODES.length,
    segmentBytes: 4096,
    indexIntervalBytes: 64,
    offsetCommitIntervalMs: 0,
    retentionIntervalMs: 100,
    segmentAgeMs: 500,
    flushIntervalMs: 200,
    compactSegmentBytes: 1024,
    compactSegmentAgeMs: 500,
  };
  const journal = await startJournal(options, {
    disk: nodeDisk(),
    clock: systemClock,
    meta: meta.connect(),
    transport,
  });
  const { storage, claims } = journal;
  servers.set(node, await JournalServer.start(storage, { clock: systemClock, node, server, claims }));
  return async () => {
    await journal.close();
    await transport.close();
  };
}

async function startNodes(directory: string, meta: MemoryMeta) {
  const servers = new Map<number, JournalServer>();
  const closes = await Promise.all(NODES.map((node) => startNode(directory, node, { meta, servers })));
  return {
    find: () => [...servers.values()].map(({ node }) => node),
    close: async () => {
      await Promise.all(closes.map((close) => close()));
      for (const server of servers.values()) server.close();
    },
  };
}

async function open(directory: string): Promise<ShardStorage> {
  const meta = metas.get(directory) ?? createMemoryMeta({ clock: systemClock });
  metas.set(directory, meta);
  return await nodes.use(
    directory,
    () => startNodes(directory, meta),
    (find) => remoteOf(find, { clock: systemClock, meta, options: PATIENCE }),
  );
}

describeShardStorage('three replicated journals', {
  persistent: true,
  unsupportedCapabilities: [],
  openers: 'many',
  raceRounds: 50,
  open,
});
