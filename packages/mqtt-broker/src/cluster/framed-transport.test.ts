import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import type { TransportReceiver } from '../network/transport/transport.js';
import { FramedTransport } from './framed-transport.js';

it('counts the bytes of an incomplete transport message once', () => {
  const receivers: TransportReceiver[] = [];
  const transport = Object({ open: (receiver: TransportReceiver) => receivers.push(receiver) });
  const frames = new FramedTransport(transport, new ManualClock(), { onFrame() {}, onClose() {} });
  receivers[0]?.onGathering?.(2);
  expect(frames.bytesRead).toBe(2);
  receivers[0]?.onBytes(Buffer.alloc(3));
  expect(frames.bytesRead).toBe(3);
});
