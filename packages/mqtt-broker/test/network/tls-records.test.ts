// A small device must hold a whole TLS record in its buffer, so these tests read the record headers on the wire.

import { once } from 'node:events';
import { connect as connectTcp, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { expect, it } from '@jest/globals';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import { until } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { MqttClient } from 'mqtt';
import { createWebSocketStream, WebSocket } from 'ws';
import { createBroker } from '../../src/index.js';
import { newAuthority, toFiles } from '../support/test-certificates.js';

const HEADER_BYTES = 5;
/** 1 KiB, and the nonce and tag of AES-GCM. */
const ENCRYPTED_BYTES_MAX = 1024 + 8 + 16;

const authority = await newAuthority('test authority');
const { ca, ...pair } = await toFiles({
  ...(await authority.issue({ commonName: 'broker', hosts: ['localhost'] })),
  ca: authority.cert,
});

const start = (kind: 'tls' | 'wss') =>
  createBroker({
    logger: nullLogger,
    listeners: [{ kind, port: 0, tls: { certificates: [pair], ca, clientCertificate: 'optional' } }],
  });

/** Connects with TLS, and collects the length of each record that arrives. */
function observe(port: number | undefined, options: ConnectionOptions) {
  const lengths: number[] = [];
  const tcp = connectTcp(port ?? 0, '127.0.0.1');
  const wire = new Duplex({ read: () => {}, write: (chunk, _, done) => void tcp.write(chunk, done) });
  let rest = Buffer.alloc(0);
  tcp.on('data', (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= HEADER_BYTES && rest.length >= HEADER_BYTES + rest.readUInt16BE(3)) {
      lengths.push(rest.readUInt16BE(3));
      rest = rest.subarray(HEADER_BYTES + rest.readUInt16BE(3));
    }
    wire.push(chunk);
  });
  const socket = connectTls({ socket: wire, servername: 'localhost', ca: authority.cert, ...options });
  return { socket, lengths, [Symbol.dispose]: () => void tcp.destroy() };
}

const overWebSocket = (socket: Socket) =>
  createWebSocketStream(new WebSocket('wss://localhost/mqtt', 'mqtt', { createConnection: () => socket }));

it.each([
  ['tls', 'TLSv1.2'],
  ['tls', 'TLSv1.3'],
  ['wss', 'TLSv1.2'],
  ['wss', 'TLSv1.3'],
] as const)('small and large messages arrive in records of at most 1 KiB: %s, %s', async (kind, maxVersion) => {
  await using broker = await start(kind);
  const sent = Array.from({ length: 31 }, (_, n) => labelledPayload(`setting ${n}`, n < 30 ? 100 : 40_000));
  for (const [n, payload] of sent.entries())
    await broker.publish({ topicName: `settings/${n}`, payload, qos: 1, retain: true });
  using device = observe(broker.addresses[0]?.port, { maxVersion });
  const client = new MqttClient(() => (kind === 'tls' ? device.socket : overWebSocket(device.socket)), {
    reconnectPeriod: 0,
  });
  await new Promise((resolve) => client.once('connect', resolve));
  device.lengths.length = 0; // the handshake
  const received: string[] = [];
  client.on('message', (_, payload) => received.push(String(payload))).subscribe('settings/#');
  await until(() => received.length === sent.length);
  client.end(true);
  expect(received.sort()).toEqual(sent.sort());
  expect(Math.max(...device.lengths)).toBeLessThanOrEqual(ENCRYPTED_BYTES_MAX);
});

it.each(['tls', 'wss'] as const)('a session ticket of TLS 1.3 is not split between records: %s', async (kind) => {
  await using broker = await start(kind);
  const hosts = Array.from({ length: 50 }, (_, n) => `sensor-${n}.example.net`);
  const identity = await authority.issue({ commonName: 'device', hosts }); // a ticket contains the certificate
  using device = observe(broker.addresses[0]?.port, identity);
  await once(device.socket, 'session');
  const ticketBytes = device.socket.getTLSTicket()?.length ?? 0;
  expect(ticketBytes).toBeGreaterThan(ENCRYPTED_BYTES_MAX);
  expect(Math.max(...device.lengths)).toBeGreaterThan(ticketBytes);
});
