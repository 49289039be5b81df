import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { TakeoverQueue } from '../src/cluster/takeover-queue.js';
import { encodeRecord, JOURNAL_KEYS, type SegmentRecord } from '../src/model/meta-records.js';
import { noPeers, type ReplicaReply, type ReplicaRequest } from '../src/model/replica-transport.js';
import { JournalMetadataStore } from '../src/registry/journal-metadata-store.js';
import { NodeListCache } from '../src/registry/node-list-cache.js';
import { ReplicaClient } from '../src/replica/replica-client.js';

/** More than the limit of concurrent takeovers. */
const WAITING = 40;
const REPLICAS = [1, 2, 3].map((node) => ({ node, incarnation: 'a' }));

it('takes over available shards, however many others wait for their disks', async () => {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock }).connect();
  const registry = new JournalMetadataStore(meta, 1);
  const record = { config: { cleanup: 'keep' }, epoch: 1, logStart: 0, replication: 3 } as const;
  const first: SegmentRecord = { epoch: 1, state: 'open', base: 0, generation: 0, replicas: REPLICAS };
  const names = Array.from({ length: WAITING + 1 }, (_, at) => `s${at}`);
  let present: number | undefined; // the last one, whose disks are available
  for (const name of names)
    present = (await registry.createShard({ ...record, name, writer: { node: 2, token: 't' } }, first))?.record.uid;
  for (const { node, incarnation } of REPLICAS) {
    await meta.put(JOURNAL_KEYS.node(node), encodeRecord({ incarnation }));
    await meta.put(JOURNAL_KEYS.liveNode(node), encodeRecord({ incarnation, freeBytes: 1e12, leads: 0 }));
  }
  const directory = new NodeListCache(meta);
  await directory.load();
  const answer = async (request: ReplicaRequest): Promise<ReplicaReply> => {
    if (request.kind !== 'fence' || request.shardUid !== present) return { kind: 'unknown' };
    return { kind: 'vote', bytes: 0, endOffset: 0, digest: 0, committedBytes: 0, lastTimestampMs: 0 };
  };
  const server = { handle: (_to: unknown, request: ReplicaRequest) => answer(request), accept: () => noSink };
  const transport = { ...noPeers, call: (_to: unknown, request: ReplicaRequest) => answer(request) };
  const access = new ReplicaClient({ node: 1, clock, server, transport, timeoutMs: 100 });
  let attempts = 0;
  const takeOver = {
    clock,
    logger: nullLogger,
    registry,
    directory,
    access,
    retryMs: 100,
    ownDisk: () => REPLICAS[0],
    newToken: () => `${attempts++}`,
    isStopped: () => false,
  };
  const taken: string[] = [];
  const prng = createPrng('take-over queue');
  const queue = new TakeoverQueue({
    clock,
    logger: nullLogger,
    prng,
    takeOver,
    taken: async ({ registered }) => void taken.push(registered.record.name),
  });
  for (const name of names) queue.add(name);
  for (let waited = 0; waited < 100 && taken.length === 0; waited++) await clock.advanceAndSettle(100);
  expect(taken).toEqual([names.at(-1)]);
  expect(queue.size).toBe(WAITING);
  queue.stop();
});

const noSink = { receive: () => {}, ended: () => {} };
