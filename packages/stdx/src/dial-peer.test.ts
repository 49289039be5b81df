import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { createServer as createTlsServer, TLSSocket } from 'node:tls';
import { expect, it, jest } from '@jest/globals';
import { AddressCache } from './address-cache.js';
import { ManualClock } from './clock.js';
import { deriveCertificates } from './derived-certificates.js';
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

it("turns off Nagle's algorithm with TLS, where Node 20 ignores the option", async () => {
  const pem = await deriveCertificates('cluster', ['a secret']);
  const server = createTlsServer(pem, (socket) => socket.on('error', () => {}).resume());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  using setNoDelay = jest.spyOn(TLSSocket.prototype, 'setNoDelay');
  const { port } = server.address() as AddressInfo;
  const tls = { ...pem, checkServerIdentity: () => undefined };
  const socket = await dialPeer({ host: '127.0.0.1', port, timeoutMs: 2000, tls }, new ManualClock());
  socket.destroy();
  server.close();
  expect(setNoDelay.mock.calls[setNoDelay.mock.contexts.indexOf(socket)]).toEqual([true]);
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
