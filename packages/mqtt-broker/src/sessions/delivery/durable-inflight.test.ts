import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { ConnectionWriteBuffer } from '../../network/buffers/connection-write-buffer.js';
import { FlushScheduler } from '../../network/buffers/flush-scheduler.js';
import { encodePublishFrame } from '../../protocol/publish-frame.js';
import { DurableInflight } from './durable-inflight.js';
import type { Inflight } from './inflight.js';

const unused = () => {};
const deps = { inflightMax: 16, logStep: unused, onPacketIdStored: unused, onReleased: unused };

it.each([
  ['completed', [], false],
  ['still in flight', [{ packetId: 1, at: { shard: 0, offset: 5 }, stage: 'sent' }], true],
] as const)(
  'Delivered messages below a committed cursor are forgotten, depending on the preceding message, which is %s',
  (_, deliveries, isRemembered) => {
    const done = [6, 10].map((offset) => ({ shard: 0, offset }));
    const inflight = new DurableInflight(deps, { deliveries, done, nextPacketId: 1 });
    inflight.committed([10]); // a crash may lose the entry that completed the first one, but not the cursor
    expect(done.map((at) => inflight.isKnown(at))).toEqual([isRemembered, true]);
  },
);

it('a large payload does not retain its page while it waits for the session log or is resent', () => {
  const payload = Buffer.alloc(65_536).subarray(0, 5000);
  const frameOf = () => encodePublishFrame({ topicName: 't', payload }, { version: 5, qos: 2, retain: false });
  const unsent = frameOf();
  const inflight = new DurableInflight(deps, { deliveries: [], done: [], nextPacketId: 1 });
  // a partial stub
  const entry = { packetId: 1, qos: 2, kind: 'subscription', at: { shard: 0, offset: 0 }, stage: 'unsent' } as Inflight;
  inflight.add(entry);
  inflight.enqueue(entry, unsent, { publisherId: 'p', topicName: 't' });
  const written: Buffer[] = [];
  const transport = { pendingBytes: 0, writeAll: (chunks: Buffer[]) => written.push(...chunks.slice(1)) };
  // a partial stub
  const writeBuffer = new ConnectionWriteBuffer(
    transport as never,
    { flushScheduler: new FlushScheduler(new ManualClock()) } as never,
  );
  writeBuffer.resendFrame(frameOf(), 1);
  writeBuffer.flush();
  expect([unsent.payload, ...written].map((bytes) => bytes?.buffer.byteLength)).toEqual([5000, 5000]);
});
