import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { Backlog, backlogKinds, NO_LIMITS } from '../limits/backlog.js';
import { FrameResendBuffer } from './frame-resend-buffer.js';

setFlagsFromString('--expose-gc');
const collect: () => void = runInNewContext('gc');

it('acknowledged frames are released while others are pending', async () => {
  const unconfirmed = new FrameResendBuffer(new Backlog(backlogKinds(new ManualClock()).brokers, NO_LIMITS));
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
