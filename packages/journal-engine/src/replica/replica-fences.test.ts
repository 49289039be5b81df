import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { Wal } from '@robustmq/wal';
import { SimDisk } from '@robustmq/wal/testing';
import { writeBatchHeader } from '../batch/batch-format.js';
import { DiskState } from '../model/disk-state.js';
import type { PushReply } from '../model/replica-transport.js';
import { ReplicaStore } from './replica-store.js';

/** A header and the producer count. */
const BATCH_BYTES = 64 + 4;
const KEY = { shardUid: 7, epoch: 3 };
const FENCE = { ...KEY, writerEpoch: 4, baseOffset: 0 };
const fenced = { kind: 'refused', reason: 'fenced' };

async function openStore(): Promise<ReplicaStore> {
  const disk = new SimDisk(createPrng('replica fences'));
  const wal = await Wal.open({ directory: '/wal', name: 'journal' }, { disk, clock: new ManualClock() }, () => {});
  const state = new DiskState('/data', nullLogger);
  const options = { indexIntervalBytes: 1024, producersMax: 10, replicaBytesMax: 1024 };
  return new ReplicaStore(options, { wal, state, logger: nullLogger, isClusterFull: () => false, stored: () => {} });
}

function pushTo(store: ReplicaStore, position = 0): Promise<PushReply> {
  const batch = Buffer.alloc(BATCH_BYTES);
  const place = { baseOffset: 0, position, timestampMs: 0, recordCount: 0, offsetSpan: 0 };
  writeBatchHeader(batch, { ...place, ...KEY, generation: 0, kind: 'opening', hasProducer: false });
  const frame = { ...KEY, writerEpoch: KEY.epoch, committedBytes: 0, batches: [batch] };
  return new Promise((resolve) => store.append(frame, resolve));
}

it('rejects a deposed writer whose segment it never had', async () => {
  const store = await openStore();
  expect(await store.fence(FENCE)).toMatchObject({ kind: 'vote', bytes: 0 });
  expect(await pushTo(store)).toMatchObject(fenced);
});

it('rejects a deposed writer while the fence is being written', async () => {
  const store = await openStore();
  await pushTo(store);
  const vote = store.fence(FENCE);
  expect(await pushTo(store, BATCH_BYTES)).toMatchObject(fenced);
  expect(await vote).toMatchObject({ kind: 'vote', bytes: BATCH_BYTES });
});

it('rejects appends to a damaged replica', async () => {
  const store = await openStore();
  await pushTo(store);
  store.find(KEY)?.segment.markCorrupt(0, 1);
  expect(await pushTo(store, BATCH_BYTES)).toMatchObject({ kind: 'refused', reason: 'unknown' });
});

it('rejects appends to a closed replica', async () => {
  const store = await openStore();
  await pushTo(store);
  store.close(7, { epoch: 3, state: 'closed', base: 0, end: 0, bytes: BATCH_BYTES, generation: 0, replicas: [] });
  expect(await pushTo(store, BATCH_BYTES)).toMatchObject(fenced);
});
