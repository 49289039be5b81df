import { PassThrough } from 'node:stream';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { handshakeTimeoutMs, SLOW_HANDSHAKES_MAX, SlowHandshakes } from './slow-handshakes.js';

it('gives a handshake a minute, unless the connect timeout was lowered or is longer', () => {
  expect([2000, 10_000, 90_000].map(handshakeTimeoutMs)).toEqual([2000, 60_000, 90_000]);
});

it('closes the oldest slow handshake beyond the limit, and no completed one', async () => {
  const clock = new ManualClock();
  const handshakes = new SlowHandshakes({ clock, timeoutMs: 10_000, onRefused: () => {} });
  const sockets = Array.from({ length: SLOW_HANDSHAKES_MAX + 2 }, () => new PassThrough());
  for (const socket of sockets) handshakes.onStarted(socket);
  handshakes.onFinished(sockets[0] as PassThrough);
  await clock.advance(10_000);
  expect(sockets.flatMap(({ destroyed }, i) => (destroyed ? i : []))).toEqual([1]);
});
