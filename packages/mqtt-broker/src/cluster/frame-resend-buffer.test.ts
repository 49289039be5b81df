import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { backpressureKinds } from '../limits/backpressure-gate.js';
import { FrameResendBuffer } from './frame-resend-buffer.js';
import { PeerBackpressure } from './peer-backpressure.js';

setFlagsFromString('--expose-gc');
const collect: () => void = runInNewContext('gc');

it('acknowledged frames are released while others are pending', async () => {
  const clock = new ManualClock();
  const unconfirmed = new FrameResendBuffer(clock, new PeerBackpressure(backpressureKinds(clock).brokers, 100_000));
  const frames = Array.from({ length: 4 }, (_, n) => {
    const frame = Buffer.alloc(10_000, n);
    unconfirmed.add(frame, 'always', undefined);
    return new WeakRef(frame);
  });
  unconfirmed.confirm(3);
  await new Promise((resolve) => setImmediate(resolve)); // a WeakRef pins its target for one iteration
  collect();
  expect(frames.map((frame) => frame.deref()?.length)).toEqual([undefined, undefined, undefined, 10_000]);
  expect([...unconfirmed.values()].map(([first]) => first)).toEqual([3]);
});
