// No timer below MQTT ends a connection before its keep alive does.

import { once } from 'node:events';
import { Socket } from 'node:net';
import { afterEach, expect, it, jest } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import mqtt from 'mqtt';
import { createBroker } from '../src/index.js';
import { heldElsewhere } from '../src/testing/held-elsewhere.js';
import { TestBroker } from '../src/testing/index.js';
import { memoryLink } from '../src/testing/memory-transport.js';
import { TestClient } from '../src/testing/test-client.js';
import type { Liveness } from '../src/transport/transport.js';
import { newAuthority, toFiles } from './test-certificates.js';

const authority = await newAuthority('test authority');
const tls = { certificates: [await toFiles(await authority.issue({ commonName: 'server', hosts: ['localhost'] }))] };
const KINDS = ['tcp', 'tls', 'ws', 'wss'] as const;
const listenerOf = (kind: (typeof KINDS)[number]) => ({ kind, host: '127.0.0.1', port: 0, tls });

afterEach(() => {
  jest.restoreAllMocks();
});

it.each(KINDS)('TCP keepalive is on only for a client with keep alive 0: %s', async (kind) => {
  await using broker = await createBroker({ logger: {}, listeners: [listenerOf(kind)] });
  const setKeepAlive = jest.spyOn(Socket.prototype, 'setKeepAlive');
  const probes = () => setKeepAlive.mock.calls.filter(([isOn]) => isOn);
  for (const keepalive of [1200, 0]) {
    const client = await mqtt.connectAsync(broker.addresses[0]?.url ?? '', { keepalive, rejectUnauthorized: false });
    expect(probes()).toEqual(keepalive === 0 ? [[true, 3_600_000]] : []);
    await client.endAsync(true);
  }
});

it.each([
  [65_535, 0],
  [0, 32_767],
])('A listener process is told a keep alive of %d s and a probe after %d s', async (keepAlive, probeSeconds) => {
  await using broker = await TestBroker.start({ limits: { idleProbeSeconds: 32_767 } });
  const later = (deliver: () => void) => broker.clock.setImmediate(deliver);
  const link = memoryLink({ later });
  const told: Liveness[] = [];
  Object.assign(link.transport, { kind: 'ws', admitted: (liveness: Liveness) => told.push(liveness) });
  broker.broker.accept(heldElsewhere(link.transport, { later }));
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
  const message = expect.stringMatching(new RegExp(`${step}.*mqtt.limits.connect_timeout_ms`));
  expect(lines).toContainEqual([expect.objectContaining({ address: '127.0.0.1' }), message]);
});
