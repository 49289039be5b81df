import { EventEmitter } from 'node:events';
import { PassThrough } from 'node:stream';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import type { WebSocket } from 'ws';
import type { TransportReceiver } from './transport.js';
import { WebSocketTransport } from './websocket-transport.js';

/** Opens a transport whose frames the test emits. */
function openTransport({ mayBeProxied } = { mayBeProxied: true }) {
  const answers: string[] = [];
  const frames = { read: 0 };
  const clock = new ManualClock();
  const pings: number[] = [];
  const socket = Object.assign(new EventEmitter(), {
    bufferedAmount: 0,
    ping: () => pings.push(clock.now()),
    send: () => {},
    pong: (payload: Buffer) => answers.push(String(payload)),
  });
  const transport = new WebSocketTransport(socket as unknown as WebSocket, {
    kind: 'ws',
    peer: { address: '127.0.0.1', port: 1, scope: 'loopback' },
    mayBeProxied,
    stream: new PassThrough(),
    clock,
    unauthenticatedBytesMax: 1000,
    onTooLarge: () => {},
  });
  const receiver: TransportReceiver = {
    onBytes: () => {},
    onDrain: () => {},
    onEnd: () => {},
    onClose: () => {},
    onFrame: () => frames.read++,
  };
  transport.open(receiver);
  return { socket, answers, frames, transport, clock, pings };
}

it('A batch of pings gets one pong, for the last ping', async () => {
  const { socket, answers } = openTransport();
  for (let i = 0; i < 1000; i++) socket.emit('ping', Buffer.from(`ping ${i}`));
  await Promise.resolve();
  expect(answers).toEqual(['ping 999']);
  socket.emit('ping', Buffer.from('later'));
  await Promise.resolve();
  expect(answers).toEqual(['ping 999', 'later']);
});

it('Every frame counts, regardless of its content', () => {
  const { socket, frames } = openTransport();
  socket.emit('ping', Buffer.alloc(0));
  socket.emit('pong', Buffer.alloc(0));
  socket.emit('message', Buffer.alloc(0), true);
  expect(frames.read).toBe(3);
});

it('An idle client is pinged before a proxy closes its connection', async () => {
  const { socket, transport, clock, pings } = openTransport();
  await clock.advance(60_000);
  expect(pings).toEqual([]); // not accepted yet
  transport.admitted({ keepAliveSeconds: 1200, probeSeconds: 0 });
  await clock.advance(60_000);
  expect(pings).toEqual([85_000, 110_000]);
  transport.write(Buffer.alloc(1));
  await clock.advance(59_000);
  expect(pings.slice(2)).toEqual([160_000]); // 135,000 is soon after the message
  socket.bufferedAmount = 1;
  await clock.advance(60_000);
  expect(pings).toHaveLength(3); // the client does not read
  socket.emit('close', 1000);
  expect(clock.pendingTimers).toBe(0);
});

it.each([
  [600, 2],
  [1200, 0],
])('A direct client with a keep alive of %d s gets %d pings in a minute', (keepAliveSeconds, count) => {
  const { transport, clock, pings } = openTransport({ mayBeProxied: false });
  transport.admitted({ keepAliveSeconds, probeSeconds: 0 });
  clock.advance(60_000);
  expect(pings).toHaveLength(count);
});
