import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it } from '@jest/globals';
import { AddressCache } from './address-cache.js';
import { ManualClock } from './clock.js';
import { dialPeer } from './dial-peer.js';

async function listen() {
  const server = createServer((socket) => socket.on('error', () => {}).resume());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { server, port: (server.address() as AddressInfo).port, [Symbol.dispose]: () => void server.close() };
}

it('a slow lookup does not count toward the timeout', async () => {
  using peer = await listen();
  const clock = new ManualClock();
  const addresses = new AddressCache(
    () => new Promise((resolve) => clock.setTimer(3000, () => resolve([{ address: '127.0.0.1', family: 4 }]))),
    clock,
  );
  const dialing = dialPeer({ host: 'peer.test', port: peer.port, timeoutMs: 2000 }, clock, addresses);
  await clock.advance(3000);
  const socket = await dialing;
  expect(socket.remotePort).toBe(peer.port);
  socket.destroy();
});

it('the timeout includes the TLS handshake', async () => {
  using peer = await listen();
  const clock = new ManualClock();
  const dialing = dialPeer({ host: '127.0.0.1', port: peer.port, timeoutMs: 2000, tls: {} }, clock);
  const failed = expect(dialing).rejects.toMatchObject({ code: 'ETIMEDOUT' });
  await once(peer.server, 'connection');
  await clock.advance(2000);
  await failed;
});
