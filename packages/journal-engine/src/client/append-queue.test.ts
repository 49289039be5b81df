import { expect, it } from '@jest/globals';
import { Backoff } from '@robustmq/stdx/backoff';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { type AppendOptions, parseShardId, StorageError } from '@robustmq/storage-adapter';
import type { AppendConnection } from './append-connection.js';
import { AppendQueue } from './append-queue.js';
import type { ShardAppendBatch } from './shard-append-batch.js';

/** A connection that records appends, and responds when the test tells it to. */
class HeldConnection {
  readonly isUp = true;
  readonly isClosed = false;
  readonly sent: ShardAppendBatch[] = [];

  send(_lane: AppendQueue, group: ShardAppendBatch): void {
    this.sent.push(group);
  }

  want(): void {}

  withdraw(): void {}
}

function queueOf(
  connection: HeldConnection,
  shard = 'shard',
): { readonly queue: AppendQueue; readonly clock: ManualClock } {
  const clock = new ManualClock();
  const queue = new AppendQueue(parseShardId(shard), {
    clock,
    backoff: new Backoff({ firstMs: 20, longestMs: 250 }, createPrng('queue')),
    producerId: 'client',
    findWriter: async () => connection as unknown as AppendConnection, // the queue uses nothing else
    forgetWriter: () => {},
    onEnd: () => {},
    onSettled: () => {},
  });
  return { queue, clock };
}

const record = { payload: Buffer.from('a') };
const turn = () => new Promise((resolve) => setImmediate(resolve));

it('appends that arrive while a group awaits a retry get their own sequences', async () => {
  const connection = new HeldConnection();
  const { queue, clock } = queueOf(connection);
  const appended = [queue.append([record], {}, 13)];
  queue.pump();
  await turn();
  queue.lost(new StorageError('UNAVAILABLE', 'the connection broke before anything was written'));
  appended.push(queue.append([record, record], {}, 26));
  await clock.advance(250);
  await turn();
  const [, first] = connection.sent;
  queue.settled(first as ShardAppendBatch, first?.attempt ?? 0, { kind: 'done', firstOffset: 0 });
  const [, , second] = connection.sent;
  queue.settled(second as ShardAppendBatch, second?.attempt ?? 0, { kind: 'done', firstOffset: 1 });
  expect(connection.sent.map(({ producer, recordCount }) => [producer?.sequence, recordCount])).toEqual([
    [0, 1],
    [0, 1],
    [1, 2],
  ]);
  expect(await Promise.all(appended)).toEqual([
    { firstOffset: 0, lastOffset: 0 },
    { firstOffset: 1, lastOffset: 2 },
  ]);
});

it('appends queued after a rejected group are rejected too, and the next append starts over', async () => {
  const connection = new HeldConnection();
  const { queue } = queueOf(connection);
  const codes: string[] = [];
  const append = () => queue.append([record], {}, 13).catch(({ code }: StorageError) => codes.push(code));
  void append();
  queue.pump();
  await turn();
  void append();
  queue.pump();
  const [first] = connection.sent;
  queue.settled(first as ShardAppendBatch, 1, {
    kind: 'refused',
    error: new StorageError('DISK_FULL', 'a test said so'),
  });
  await turn();
  expect(codes).toEqual(['DISK_FULL', 'DISK_FULL']);
  void append();
  queue.pump();
  expect(connection.sent.map(({ producer }) => [producer?.epoch, producer?.sequence])).toEqual([
    [0, 0],
    [1, 0],
  ]);
});

it('appends queued after an append with its own producer do not fail with it', async () => {
  const connection = new HeldConnection();
  const { queue, clock } = queueOf(connection);
  const codes: string[] = [];
  const append = (options: AppendOptions) =>
    queue.append([record], options, 13).catch(({ code }: StorageError) => codes.push(code));
  void append({ producer: { id: 'own', epoch: 0, sequence: 0 } });
  queue.pump();
  await turn();
  await clock.advance(900);
  void append({});
  await clock.advance(100);
  queue.expire(1_000);
  await turn();
  expect(codes).toHaveLength(1);
  expect(connection.sent.map(({ isGathered }) => isGathered)).toEqual([false, true]);
});

it('appends of different producers, such as wills, are in flight together while the writer is ready', async () => {
  const connection = new HeldConnection();
  const { queue, clock } = queueOf(connection);
  const append = (id: string, sequence = 0) =>
    void queue.append([record], { producer: { id, epoch: 0, sequence } }, 13);
  for (let will = 0; will < 100; will++) append(`will/${will}`);
  for (const sequence of [0, 1]) append('same', sequence);
  queue.pump();
  await turn();
  expect(connection.sent).toHaveLength(1);
  queue.settled(connection.sent[0] as ShardAppendBatch, 1, { kind: 'done', firstOffset: 0 });
  expect(connection.sent.splice(0).map(({ producer }) => producer?.id)).toEqual([
    ...Array.from({ length: 100 }, (_, will) => `will/${will}`),
    'same',
  ]);
  queue.lost(new StorageError('NOT_LEADER', 'the shard has moved'));
  await clock.advance(250);
  await turn();
  expect(connection.sent.map(({ producer }) => producer?.id)).toEqual(['will/1']);
});

it.each([
  ['shard', [1, 1, 1, 1, 1]],
  ['shards/1-of-2', [1, 1, 3]],
])('sends small appends to %s in groups of %j records', async (shard, expected) => {
  const connection = new HeldConnection();
  const { queue } = queueOf(connection, shard);
  const append = (bytes: number) => {
    void queue.append([record], {}, bytes);
    queue.pump();
  };
  append(13);
  await turn();
  queue.settled(connection.sent[0] as ShardAppendBatch, 1, { kind: 'done', firstOffset: 0 });
  for (const bytes of [13, 13, 13, 100_000]) append(bytes);
  expect(connection.sent.map(({ recordCount }) => recordCount)).toEqual(expected);
});

it.each([
  ['written', 'unknown'],
  ['unsent', 'later'],
] as const)('a refused retry of an append that was %s has next: %s', async (fate, next) => {
  const connection = new HeldConnection();
  const { queue, clock } = queueOf(connection);
  const appended = queue.append([record], {}, 13);
  queue.pump();
  await turn();
  const group = connection.sent[0] as ShardAppendBatch;
  group.isWritten = fate === 'written';
  queue.lost(new StorageError('UNAVAILABLE', 'the connection broke'));
  await clock.advanceAndSettle(250);
  queue.settled(group, group.attempt, { kind: 'refused', error: new StorageError('OVERLOADED', 'busy') });
  await expect(appended).rejects.toMatchObject({ code: 'OVERLOADED', next });
});
