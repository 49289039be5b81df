import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it } from '@jest/globals';
import type { ClientTransport } from '@robustmq/mqtt-broker';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { Link } from './link.js';
import { MonitoredRoute } from './monitored-route.js';

/** A peer with a real port. `answer` decides the result of a dial, as a proxy before that port would. */
async function startPeer() {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { address, port } = server.address() as AddressInfo;
  const transport: ClientTransport = Object({ peer: { address, port } });
  const state: { answer: 'connects' | 'fails' | 'ended' } = { answer: 'connects' };
  const connect = async () => {
    if (state.answer === 'fails') throw Object.assign(new Error('no stream'), { code: 'UNAVAILABLE' });
    return state.answer === 'ended' ? 'refused' : transport;
  };
  const link = new Link({ kind: 'grpc', address: 'node2:1228', connect }, systemClock);
  const close = () => new Promise<void>((resolve) => server.close(() => resolve()));
  return { link, transport, state, close, [Symbol.asyncDispose]: close };
}

it('a peer has stopped if its node says so', async () => {
  await using peer = await startPeer();
  peer.state.answer = 'ended';
  expect(await peer.link.dial()).toBe('refused');
});

it('a peer has stopped if the port that was last connected is closed, and not while it is open', async () => {
  await using peer = await startPeer();
  expect(await peer.link.dial()).toBe(peer.transport);
  peer.state.answer = 'fails';
  await expect(peer.link.dial()).rejects.toMatchObject({ message: 'node2:1228 (no stream)', code: 'UNAVAILABLE' });
  await peer.close();
  expect(await peer.link.dial()).toBe('refused');
});

it('a closed port that was never connected proves nothing', async () => {
  await using peer = await startPeer();
  peer.state.answer = 'fails';
  await peer.close();
  await expect(peer.link.dial()).rejects.toThrow('no stream');
});

it('a monitored route is blocked while its link takes no new connection', async () => {
  const clock = new ManualClock();
  let isOpen = true;
  const dial = async () => (isOpen ? Object({ open() {}, destroy() {} }) : Promise.reject(new Error('timed out')));
  const deps = { node: 2, clock, log: nullLogger, isHeard: () => true, routes: new Set<never>() };
  const route = new MonitoredRoute({ kind: 'grpc', address: 'node2:1228', dial }, deps);
  for (isOpen of [true, false, true]) {
    await clock.advanceAndSettle(25_000);
    expect(route.status).toEqual({ kind: 'grpc', isBlocked: !isOpen });
  }
  route.close();
});
