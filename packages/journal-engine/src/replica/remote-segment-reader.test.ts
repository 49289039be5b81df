import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { pause } from '@robustmq/stdx/pause';
import type { StorageError } from '@robustmq/storage-adapter';
import { writeBatchHeader } from '../batch/batch-format.js';
import { JournalError } from '../model/errors.js';
import { noPeers, type ReplicaTransport } from '../model/replica-transport.js';
import { JournalMetadataStore } from '../registry/journal-metadata-store.js';
import { Segment } from '../segment/segment.js';
import { RemoteSegmentReader } from './remote-segment-reader.js';
import { ReplicaClient } from './replica-client.js';

const MiB = 2 ** 20;
/** The transfer time of the record. */
const LINK_MS = 10_000;
const noSink = { receive: () => {}, ended: () => {} };

/** A segment on these nodes. Node 4 responds after `linkMs`, and the others never respond. */
function segmentOn(nodes: readonly number[], linkMs: number) {
  const clock = new ManualClock();
  const batch = Buffer.alloc(64 + 4); // an opening without producers
  const place = { baseOffset: 0, position: 0, timestampMs: 0, recordCount: 0, offsetSpan: 0 };
  writeBatchHeader(batch, { ...place, shardUid: 7, epoch: 1, generation: 0, kind: 'opening', hasProducer: false });
  const asked: number[] = [];
  const transport: ReplicaTransport = {
    ...noPeers,
    call: async ({ node }, _request, { timeoutMs }) => {
      asked.push(node);
      const answers = node === 4 && linkMs <= timeoutMs;
      await pause(clock, answers ? linkMs : timeoutMs);
      if (answers) return { kind: 'batches', batches: batch, position: 0, bytes: 32 * MiB };
      throw new JournalError('UNAVAILABLE', 'no answer in time');
    },
  };
  const server = { handle: () => Promise.reject(new Error('not here')), accept: () => noSink };
  const access = new ReplicaClient({ node: 1, clock, server, transport, timeoutMs: 3_000 });
  const registry = new JournalMetadataStore(createMemoryMeta({ clock }).connect(), 1);
  const replicas = nodes.map((node) => ({ node, incarnation: 'a' }));
  const record = { epoch: 1, state: 'closed', base: 0, end: 1, bytes: 32 * MiB, generation: 0, replicas } as const;
  const segment = Segment.closed(7, record);
  segment.noteHolders(replicas);
  const remote = new RemoteSegmentReader(access, registry, clock);
  /** Returns the result of a read and its duration. */
  const read = async () => {
    let outcome: unknown;
    const beganMs = clock.now();
    const reading = remote.read(segment, { offset: 0 }, 1).catch((error: StorageError) => error.code);
    void reading.then((batches) => {
      outcome = batches;
    });
    await until(() => outcome !== undefined, { step: () => clock.advanceAndSettle(100) });
    return { outcome, ms: clock.now() - beganMs };
  };
  return { batch, asked, read };
}

it('allows a large record the time that a slow network needs', async () => {
  const { batch, read } = segmentOn([4], LINK_MS);
  expect((await read()).outcome).toEqual([batch]);
});

it('soon tries another replica if one is unresponsive, and prefers it the next time', async () => {
  const { batch, asked, read } = segmentOn([2, 3, 4], 10);
  const first = await read();
  expect(first.outcome).toEqual([batch]);
  expect(first.ms).toBeLessThan(1_000);
  expect(asked.splice(0)).toEqual([2, 3, 4]);
  expect((await read()).outcome).toEqual([batch]);
  expect(asked).toEqual([4]);
});

it('waits only one timeout for a large record, however many replicas are unresponsive', async () => {
  const slow = await segmentOn([2, 3, 4], LINK_MS).read();
  expect(slow.outcome).not.toBe('UNAVAILABLE');
  expect(slow.ms).toBeLessThan(20_000);
  const none = await segmentOn([2, 3], LINK_MS).read();
  expect(none.outcome).toBe('UNAVAILABLE');
  expect(none.ms).toBeLessThan(30_000);
});
