// Journal nodes that replicate over real sockets, each with a directory on the real disk.

import fs from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock } from '@robustmq/stdx/clock';
import { until as pollUntil } from '@robustmq/stdx/internal/waits';
import { type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import { nodeDisk } from '@robustmq/wal';
import type { JournalNode } from '../src/client/index.js';
import { decodeSegment, type SegmentRecord } from '../src/model/meta-records.js';
import type { JournalOptions } from '../src/model/options.js';
import { segmentFileName } from '../src/segment/segment.js';
import { type RunningJournal, startJournal } from '../src/start-journal.js';
import { GrpcReplicaTransport } from '../src/transport/grpc-replica-transport.js';
import { REPLICA_SERVICE } from '../src/transport/grpc-service-definitions.js';
import { CLUSTER, JournalServer, newServer } from './rpc-server.js';

interface RealNode {
  readonly journal: RunningJournal;
  readonly close: () => Promise<void>;
  /** Closes its connection to the metadata. */
  readonly loseMeta: () => Promise<void>;
}

export interface SegmentCopy {
  readonly node: number;
  readonly record: SegmentRecord;
  readonly path: string;
}

export class RealNodes {
  readonly meta = createMemoryMeta({ clock: systemClock });
  readonly #options: Partial<JournalOptions>;
  readonly #directory: string;
  readonly #servers = new Map<number, JournalServer>();
  readonly #nodes = new Map<number, RealNode>();
  /** The node that responded last is tried first. */
  #asked = 0;

  private constructor(directory: string, options: Partial<JournalOptions>) {
    this.#directory = directory;
    this.#options = options;
  }

  static async start(nodes: readonly number[], options: Partial<JournalOptions>): Promise<RealNodes> {
    const cluster = new RealNodes(await fs.mkdtemp(path.join(os.tmpdir(), 'journal-nodes-')), options);
    await Promise.all(nodes.map((node) => cluster.start(node)));
    return cluster;
  }

  get journals(): readonly RunningJournal[] {
    return [...this.#nodes.values()].map(({ journal }) => journal);
  }

  /** The gRPC addresses for clients. */
  get addresses(): readonly JournalNode[] {
    return [...this.#servers.values()].map(({ node }) => node);
  }

  /** The node must be running. */
  journalOf(node: number): RunningJournal {
    return (this.#nodes.get(node) as RealNode).journal; // see above
  }

  directoryOf(node: number): string {
    return path.join(this.#directory, `${node}`);
  }

  async start(node: number): Promise<RunningJournal> {
    const transport = new GrpcReplicaTransport(
      { clusterName: CLUSTER, nodeId: node },
      { clock: systemClock, addressOf: async (peer) => this.#servers.get(peer)?.node.address },
    );
    const server = newServer();
    server.addService(REPLICA_SERVICE, transport.service);
    const options = { directory: this.directoryOf(node), nodeId: node, replicationFactor: 3, ...this.#options };
    const meta = this.meta.connect();
    const deps = { disk: nodeDisk(), clock: systemClock, meta, transport };
    const journal = await startJournal(options, deps);
    const onShardReleased = journal.onShardReleased.bind(journal);
    const served = await JournalServer.start(journal.storage, { clock: systemClock, node, server, onShardReleased });
    this.#servers.set(node, served);
    const close = async () => {
      await journal.close();
      await transport.close();
      served.close();
      this.#servers.delete(node);
      this.#nodes.delete(node);
    };
    this.#nodes.set(node, { journal, close, loseMeta: () => meta.close() });
    return journal;
  }

  async stop(node: number): Promise<void> {
    await this.#nodes.get(node)?.close();
  }

  /** Stops the node without notifying its peers, so that its lease expires. */
  async crash(node: number): Promise<void> {
    await this.#nodes.get(node)?.loseMeta();
    await this.stop(node);
  }

  /** Removes the node and its disk. After a restart it has an empty disk. */
  async wipe(node: number): Promise<void> {
    await this.stop(node);
    await fs.rm(this.directoryOf(node), { recursive: true, force: true });
  }

  /** Calls the writer of the shard, and retries while the writer changes. Throws any other error. */
  async ask<T>(shard: ShardId, act: (storage: ShardStorage) => Promise<T>): Promise<T> {
    for (; ; this.#asked++) {
      const { storage } = this.journals[this.#asked % this.journals.length] as RunningJournal; // one is up
      try {
        await storage.describeShard(shard); // only the writer accepts it
        return await act(storage);
      } catch (error) {
        if (!isMoving(error)) throw error;
      }
      await pause();
    }
  }

  /** Returns all replicas of closed segments that the metadata lists. */
  async copies(): Promise<SegmentCopy[]> {
    const { kvs } = await this.meta.range({ prefix: 'journal/segments/' });
    return kvs.flatMap(({ key, value }) => {
      const record = decodeSegment(key, value);
      const file = segmentFileName({ shardUid: Number(key.split('/')[2]), ...record });
      const copies = record.state === 'closed' ? record.replicas : [];
      return copies.map(({ node }) => ({ node, record, path: path.join(this.directoryOf(node), 'segments', file) }));
    });
  }

  async close(): Promise<void> {
    await Promise.all([...this.#nodes.values()].map(({ close }) => close()));
    await fs.rm(this.#directory, { recursive: true, force: true });
  }
}

/** Returns whether the error means that the writer is changing. */
function isMoving(error: unknown): boolean {
  if (!(error instanceof StorageError)) return false;
  return error.code === 'NOT_LEADER' || error.code === 'UNKNOWN_OUTCOME' || error.message.includes('taken');
}

/** Only the test timeout limits the wait. */
export function until(holds: () => Promise<boolean>): Promise<void> {
  return pollUntil(holds, { intervalMs: 50, timeoutMs: 90_000 });
}

function pause(): Promise<void> {
  return new Promise((resolve) => {
    systemClock.setTimer(50, resolve);
  });
}
