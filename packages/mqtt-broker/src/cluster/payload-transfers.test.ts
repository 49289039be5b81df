import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { backpressureKinds } from '../limits/backpressure-gate.js';
import { BrokerFrameReader, encodeFrame, FRAME_BYTES_MAX, FrameType } from './inter-broker-wire-format.js';
import { ArrivingPayloads, PayloadTransfers } from './payload-transfers.js';
import { PeerBackpressure } from './peer-backpressure.js';

const MIB = 1024 * 1024;

function start() {
  const clock = new ManualClock();
  const sent: Buffer[] = [];
  const backpressure = new PeerBackpressure(backpressureKinds(clock).brokers, 16 * MIB);
  const payloads = new PayloadTransfers(clock, backpressure, (frame) => sent.push(frame));
  const arriving = new ArrivingPayloads();
  const reader = new BrokerFrameReader();
  reader.bytesMax = FRAME_BYTES_MAX;
  const types: number[] = [];
  const came: string[] = [];
  /** Delivers all sent frames to the peer, and its responses back. */
  const arrive = () => {
    for (let bytes = sent.shift(); bytes !== undefined; bytes = sent.shift())
      for (const frame of reader.read(bytes)) {
        types.push(frame.type);
        if (frame.type === FrameType.unused) arriving.forget(frame);
        else if (frame.type === FrameType.behind) came.push(textOf(arriving.complete(frame).content));
        else {
          arriving.add(frame);
          payloads.onTaken();
        }
      }
  };
  return { clock, backpressure, payloads, sent, arrive, types, came };
}

const textOf = (content: Buffer) => `${content.subarray(0, 5)} and ${content.length - 4} bytes`;
const frameOf = (payload: Buffer) => encodeFrame(FrameType.stored, Buffer.from('head'), payload);

it('A small payload is not blocked by a large one, and each frame gets its own payload', async () => {
  const { payloads, sent, arrive, came } = start();
  const [large, small] = [Buffer.alloc(9 * MIB, 'l'), Buffer.alloc(2 * MIB, 's')];
  const there: string[] = [];
  const all = [large, small].map((payload) => payloads.send(payload)?.there.then(() => there.push(textOf(payload))));
  expect(payloads.withoutPayload(frameOf(small))).toBeUndefined();
  arrive();
  await Promise.all(all);
  expect(there).toEqual([textOf(small), textOf(large)]);
  for (const payload of [large, small]) sent.push(payloads.withoutPayload(frameOf(payload)) ?? Buffer.alloc(0));
  expect(sent.map(({ length }) => length)).toEqual([14, 14]);
  arrive();
  expect(came).toEqual(['headl and 9437184 bytes', 'heads and 2097152 bytes']);
  expect(payloads.withoutPayload(frameOf(small))).toBeUndefined(); // already consumed
});

it('A received payload waits for its message as long as its publisher waits for a slower broker', async () => {
  const [fast, slow] = [start(), start()];
  const payload = Buffer.alloc(3 * MIB);
  const all = [fast, slow].map(({ payloads }) => payloads.send(payload)?.there);
  fast.arrive();
  await all[0];
  for (const { clock } of [fast, slow]) clock.advance(20_000);
  await all[1];
  for (const { clock } of [fast, slow]) clock.advance(9_000); // time to store the message
  for (const { payloads } of [fast, slow]) expect(payloads.withoutPayload(frameOf(payload))?.length).toBe(14);
});

it('A publisher waits twenty seconds for a slow network, and a payload thirty for its message', async () => {
  const { clock, payloads, sent, arrive, types } = start();
  const payload = Buffer.alloc(3 * MIB);
  const there = payloads.send(payload)?.there;
  expect(sent.length).toBe(8);
  clock.advance(20_000);
  await there;
  expect(sent.length).toBe(24);
  clock.advance(30_000);
  arrive();
  expect(types.slice(-2)).toEqual([FrameType.piece, FrameType.unused]);
  expect(payloads.withoutPayload(frameOf(payload))).toBeUndefined();
  expect(clock.pendingTimers).toBe(0);
});

it('A publisher does not wait for an unresponsive broker, or for payloads beyond the capacity', async () => {
  const { clock, payloads } = start();
  const payload = Buffer.alloc(200 * MIB);
  const there = payloads.send(payload)?.there;
  expect(payloads.send(payload)).toBeUndefined();
  payloads.abandon();
  await there;
  expect(clock.pendingTimers).toBe(0);
  const again = payloads.send(payload)?.there;
  payloads.abandon();
  await again;
});

it('A frame whose payload has not arrived is rejected', () => {
  const frame = { type: FrameType.behind, content: Buffer.from([0, 0, 0, 1, FrameType.stored]) };
  expect(() => new ArrivingPayloads().complete(frame)).toThrow(expect.objectContaining({ code: 'PROTOCOL_ERROR' }));
});

it('Only one payload at a time is sent beyond the window of a slow network', () => {
  const { clock, payloads, sent } = start();
  for (let n = 0; n < 3; n++) payloads.send(Buffer.alloc(3 * MIB));
  clock.advance(20_000);
  expect(sent.length).toBe(24);
});

it('A payload is kept while its message is being stored', () => {
  const { clock, backpressure, payloads, arrive } = start();
  const payload = Buffer.alloc(3 * MIB);
  payloads.send(payload);
  arrive();
  backpressure.reserve(payload.length);
  clock.advance(100_000);
  expect(payloads.withoutPayload(frameOf(payload))?.length).toBe(14);
});
