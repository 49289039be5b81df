import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { parseShardId, StorageError } from '@robustmq/storage-adapter';
import type { AppendConnection, ConnectedQueue } from './append-connection.js';
import { AppendQueueManager } from './append-queue-manager.js';
import type { ShardAppendBatch } from './shard-append-batch.js';

it('reports within seconds which shard is stalled and why, and when it recovers', async () => {
  const clock = new ManualClock();
  const said: string[] = [];
  const say = (...given: unknown[]) => void said.push(String(given.at(-1)));
  const queues = new AppendQueueManager(
    { appendTimeoutMs: 300_000, pendingBytesMax: 1e6 },
    {
      clock,
      prng: createPrng('queues'),
      logger: { ...nullLogger, warn: say, info: say },
      findWriter: async () => {
        throw new StorageError('UNAVAILABLE', 'journal node 3 is not registered');
      },
      forgetWriter: () => {},
      hasMoved: async () => false,
      onEnd: () => {},
    },
  );
  const refused = queues.append(parseShardId('a'), [{ payload: Buffer.from('x') }], {}).catch(({ code }) => code);
  await new Promise((resolve) => setImmediate(resolve)); // appends are sent at the end of the event-loop iteration
  for (let second = 0; second < 2; second++) await clock.advance(1_000);
  expect(queues.stallReason).toBeUndefined();
  for (let second = 0; second < 3; second++) await clock.advance(1_000);
  expect(queues.stallReason).toMatch(/shard a has been stalled for 5 s: journal node 3 is not registered/);
  expect(said).toEqual([expect.stringMatching(/^appends are stalled: shard a/)]);
  for (let minute = 0; minute < 5; minute++) await clock.advance(60_000);
  expect(await refused).toBe('UNAVAILABLE');
  expect(queues.stallReason).toBeUndefined();
  expect(said.at(-1)).toBe('appends are no longer stalled');
});

it('abandons an unreachable node as soon as the shard has another writer', async () => {
  const clock = new ManualClock();
  const taken = (queue: ConnectedQueue, group: ShardAppendBatch) =>
    queue.settled(group, group.attempt, { kind: 'done', firstOffset: 7 });
  const nodes = [
    { node: 1, isUp: false, want: () => {}, withdraw: () => {} }, // the connection attempt gets no response
    { node: 2, isUp: true, send: taken },
  ] as unknown as readonly AppendConnection[];
  let writer = 1;
  const queues = new AppendQueueManager(
    { appendTimeoutMs: 300_000, pendingBytesMax: 1e6 },
    {
      clock,
      prng: createPrng('queues'),
      logger: nullLogger,
      findWriter: async () => nodes[writer - 1] as AppendConnection,
      forgetWriter: () => {},
      hasMoved: async (_, from) => from !== writer,
      onEnd: () => {},
    },
  );
  const appended = queues.append(parseShardId('a'), [{ payload: Buffer.from('x') }], {});
  const pass = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      clock.advance(1_000);
      for (let turn = 0; turn < 5; turn++) await new Promise(setImmediate);
    }
  };
  await pass(2);
  writer = 2;
  await pass(2);
  expect(await Promise.race([appended, 'waits'])).toEqual({ firstOffset: 7, lastOffset: 7 });
});

it('an append that makes progress is neither stalled nor timed out, until the progress stops', async () => {
  const clock = new ManualClock();
  let sender: ConnectedQueue | undefined;
  const send = (queue: ConnectedQueue) => {
    sender = queue;
  };
  const queues = new AppendQueueManager(
    { appendTimeoutMs: 10_000, pendingBytesMax: 1e6 },
    {
      clock,
      prng: createPrng('queues'),
      logger: nullLogger,
      findWriter: async () => ({ node: 1, isUp: true, send, withdraw: () => {} }) as unknown as AppendConnection,
      forgetWriter: () => {},
      hasMoved: async () => false,
      onEnd: () => {},
    },
  );
  const refused = queues.append(parseShardId('a'), [{ payload: Buffer.from('x') }], {}).catch(({ code }) => code);
  for (let second = 0; second < 30; second++) {
    await clock.advanceAndSettle(1_000);
    sender?.progressed();
  }
  expect([queues.stallReason, queues.pendingBytes > 0]).toEqual([undefined, true]);
  await clock.advanceAndSettle(3_000);
  expect(queues.stallReason).toMatch(/stalled for 3 s/);
  await clock.advanceAndSettle(8_000);
  expect(await refused).toBe('UNAVAILABLE');
});

it('expires the appends of a shard on request, but only once it is stalled', async () => {
  const clock = new ManualClock();
  const unreachable = { node: 1, isUp: false, want: () => {}, withdraw: () => {} } as unknown as AppendConnection;
  const queues = new AppendQueueManager(
    { appendTimeoutMs: 300_000, pendingBytesMax: 1e6 },
    {
      clock,
      prng: createPrng('queues'),
      logger: nullLogger,
      findWriter: async () => unreachable,
      forgetWriter: () => {},
      hasMoved: async () => false,
      onEnd: () => {},
    },
  );
  const shard = parseShardId('a');
  const append = (id: string) =>
    queues.append(shard, [{ payload: Buffer.from(id) }], { producer: { id, epoch: 0, sequence: 0 } }).catch(String);
  const first = append('first');
  await clock.advanceAndSettle(2_000);
  queues.expireIfStalled(shard);
  expect(queues.pendingBytes).toBeGreaterThan(0);
  await clock.advanceAndSettle(1_000);
  const newest = append('newest');
  queues.expireIfStalled(shard);
  const timedOut = expect.stringContaining('an append to shard a timed out after 3000 ms');
  expect([await first, await newest, queues.pendingBytes]).toEqual([timedOut, timedOut, 0]);
});
