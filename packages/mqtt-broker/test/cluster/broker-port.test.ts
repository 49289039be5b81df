import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, it } from '@jest/globals';
import { BrokerPort } from '../../src/internal.js';
import { newAuthority } from '../support/test-certificates.js';

const authority = await newAuthority('test authority');
const { cert, key } = await authority.issue({ commonName: 'broker', hosts: ['localhost'] });
const tls = { cert: Buffer.from(cert), key: Buffer.from(key), ca: Buffer.from(authority.cert) };

it.each([
  ['plain text', undefined],
  ['TLS', tls],
])('a peer that never closes its connection does not block shutdown: %s', async (_, credentials) => {
  const port = await BrokerPort.open({ host: '127.0.0.1', port: 0, tls: credentials });
  port.onTransport((transport) => {
    transport.open({ onBytes: () => {}, onDrain: () => {}, onEnd: () => {}, onClose: () => {} });
    transport.end();
  });
  const silent = connect({ host: '127.0.0.1', port: port.port, allowHalfOpen: true });
  silent.on('error', () => {}); // it is reset
  await once(silent, 'connect');
  await port[Symbol.asyncDispose]();
  silent.destroy();
  const address = `127.0.0.1:${port.port}`;
  await expect(port.dial(address, '127.0.0.1')).resolves.toBe('refused');
  await expect(port.dial(address)).rejects.toThrow('ECONNREFUSED'); // a firewall may refuse instead
});
