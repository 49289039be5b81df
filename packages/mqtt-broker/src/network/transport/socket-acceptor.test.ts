import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { OpenSocketLimiter } from '../../limits/open-socket-limiter.js';
import { SocketAcceptor } from './socket-acceptor.js';
import { TrustedAddressSet } from './trusted-address-set.js';

it('keeps the client address of a socket when an older socket with the same port closes late', async () => {
  const behind = createServer();
  const clock = new ManualClock();
  const acceptor = new SocketAcceptor(behind, {
    sockets: new OpenSocketLimiter(2, () => {}),
    trusted: new TrustedAddressSet(['192.0.2.1']),
    certificates: 'ignored',
    allowHalfOpen: false,
    timeoutMs: 1000,
    clock,
    refusals: { log: () => {} },
  });
  const arrive = async (client: string): Promise<Socket> => {
    const socket = Object.assign(new PassThrough(), {
      remoteAddress: '192.0.2.1',
      remotePort: 5,
      setNoDelay: () => socket,
    });
    const passed = once(behind, 'connection');
    acceptor.server.emit('connection', socket);
    socket.write(`PROXY TCP4 ${client} 192.0.2.9 40000 1883\r\n`);
    return (await passed)[0];
  };
  const old = await arrive('203.0.113.1');
  const next = await arrive('203.0.113.2');
  old.destroy();
  await once(old, 'close');
  expect(acceptor.peerOf(next).address).toBe('203.0.113.2');
});

it('drops a socket that was reset before it had an address, if a PROXY header is expected', () => {
  const behind = createServer();
  const clock = new ManualClock();
  const acceptor = new SocketAcceptor(behind, {
    sockets: new OpenSocketLimiter(2, () => {}),
    trusted: new TrustedAddressSet(['192.0.2.1']),
    certificates: 'ignored',
    allowHalfOpen: false,
    timeoutMs: 1000,
    clock,
    refusals: { log: () => {} },
  } as const);
  const socket = Object.assign(new PassThrough(), { setNoDelay: () => socket, setKeepAlive: () => socket });
  acceptor.server.emit('connection', socket);
  expect(socket.destroyed).toBe(true);
});
