// No transport-level timer closes a connection before its MQTT keep alive does.

import { once } from 'node:events';
import { type AddressInfo, Socket } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { afterEach, expect, it, jest } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { nullLogger } from '@robustmq/stdx/logger';
import mqtt from 'mqtt';
import { createBroker } from '../../src/index.js';
import { unsentBytesOf } from '../../src/network/transport/stream-transport.js';
import type { Liveness } from '../../src/network/transport/transport.js';
import { TestBroker } from '../../src/testing/index.js';
import { memoryLink } from '../../src/testing/memory-transport.js';
import { simulateListenerProcess } from '../../src/testing/simulated-listener-process.js';
import { TestClient } from '../../src/testing/test-client.js';
import { newAuthority, toFiles } from '../support/test-certificates.js';

const authority = await newAuthority('test authority');
const { cert, key } = await authority.issue({ commonName: 'server', hosts: ['localhost'] });
const certificate = { cert, key };
const tls = { certificates: [await toFiles(certificate)] };
const KINDS = ['tcp', 'tls', 'ws', 'wss'] as const;
const listenerOf = (kind: (typeof KINDS)[number]) => ({ kind, host: '127.0.0.1', port: 0, tls });

afterEach(() => {
  jest.restoreAllMocks();
});

it.each(KINDS)('TCP keepalive is on only for a client with keep alive 0: %s', async (kind) => {
  await using broker = await createBroker({ logger: {}, listeners: [listenerOf(kind)] });
  const setKeepAlive = jest.spyOn(Reflect.get(process, 'binding')('tcp_wrap').TCP.prototype, 'setKeepAlive');
  const probes = () => setKeepAlive.mock.calls.filter(([isOn]) => isOn).map(([, seconds]) => seconds);
  for (const keepalive of [1200, 0]) {
    const client = await mqtt.connectAsync(broker.addresses[0]?.url ?? '', { keepalive, rejectUnauthorized: false });
    expect(probes()).toEqual(keepalive === 0 ? [3600] : []);
    await client.endAsync(true);
  }
});

it.each([
  [65_535, 0],
  [0, 32_767],
])('A listener process is given a keep alive of %d s and a probe after %d s', async (keepAlive, probeSeconds) => {
  await using broker = await TestBroker.start({ limits: { idleProbeSeconds: 32_767 } });
  const later = (deliver: () => void) => broker.clock.setImmediate(deliver);
  const link = memoryLink({ later });
  const told: Liveness[] = [];
  Object.assign(link.transport, { kind: 'ws', admitted: (liveness: Liveness) => told.push(liveness) });
  broker.broker.accept(simulateListenerProcess(link.transport, { later }));
  await new TestClient(link, 5).connect({ keepAlive });
  expect(told).toEqual([{ keepAliveSeconds: keepAlive, probeSeconds }]);
});

it.each([
  ['tcp', '\x10', 'its CONNECT'],
  ['tls', '\x16', 'its TLS handshake'],
  ['ws', 'GET', 'its WebSocket request'],
  ['wss', '\x16', 'its TLS handshake'],
] as const)('The connect timeout is logged with address and setting: %s', async (kind, bytes, step) => {
  const lines: unknown[][] = [];
  const write = (...line: unknown[]) => void lines.push(line);
  const logger = { ...nullLogger, info: write, warn: write, child: () => logger };
  await using broker = await createBroker({ logger, listeners: [listenerOf(kind)], limits: { connectTimeoutMs: 50 } });
  const socket = new Socket().connect(broker.addresses[0]?.port ?? 0, '127.0.0.1').resume();
  socket.write(bytes);
  await once(socket, 'close');
  const message = expect.stringMatching(new RegExp(`${step}.*mqtt.limits.connect_timeout`));
  expect(lines).toContainEqual([expect.objectContaining({ address: '127.0.0.1' }), message]);
});

it('Progress within one large write is visible over TLS', async () => {
  const server = createServer(certificate).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const reader = connect({ host: '127.0.0.1', port, rejectUnauthorized: false });
  const [writer] = (await once(server, 'secureConnection')) as [TLSSocket];
  writer.write(Buffer.alloc(32 * MiB)); // more than the kernel accepts
  let bytesRead = 0;
  const unsent: number[] = [];
  for await (const chunk of reader) {
    if (bytesRead > MiB) unsent.push(unsentBytesOf(writer));
    bytesRead += chunk.length;
    if (bytesRead > 12 * MiB) break;
  }
  writer.destroy();
  server.close();
  expect(unsent.at(-1)).toBeLessThan(unsent[0] ?? 0);
});
