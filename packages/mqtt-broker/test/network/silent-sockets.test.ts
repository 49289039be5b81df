// Open sockets that send no MQTT. Each costs a file descriptor, which the journal also needs.

import { connect, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { waitAtMost } from '@robustmq/stdx/pause';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import type { CreateBrokerOptions } from '../../src/composition-root/create-broker-options.js';
import { createRunningBroker } from '../../src/create-broker.js';
import { newAuthority, toFiles } from '../support/test-certificates.js';

const authority = await newAuthority('test authority');
const files = await toFiles(await authority.issue({ commonName: 'server', hosts: ['localhost'] }));
const tls = { certificates: [files] };
const loopback = { host: '127.0.0.1', port: 0 } as const;

const open = (options: CreateBrokerOptions) =>
  createRunningBroker({
    logger: {},
    storage: new MemoryShardStorage({ clock: systemClock }),
    meta: createMemoryMeta(),
    ...options,
  });

const sockets: Socket[] = [];
afterEach(() => {
  for (const socket of sockets.splice(0)) socket.destroy();
});

/** Sends `bytes`, and keeps its half open whatever the broker does. */
const dial = (port: number, bytes = ''): Promise<Socket> =>
  new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port, allowHalfOpen: true }, () => resolve(socket));
    sockets.push(socket.on('error', () => {}).resume());
    if (bytes !== '') socket.write(bytes);
  });

/** Resolves with the milliseconds until the broker destroyed the socket, after which writes fail. */
async function gone(socket: Socket): Promise<number> {
  const startMs = performance.now();
  const closed = new Promise((resolve) => socket.on('close', resolve));
  const prodding = setInterval(() => socket.write('x'), 20);
  await closed;
  clearInterval(prodding);
  return performance.now() - startMs;
}

const request = (path: string) =>
  `GET ${path} HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n`;

describe('Sockets that send no MQTT', () => {
  it.each(['tcp', 'tls', 'ws', 'wss'] as const)('are closed when their clients close: %s', async (kind) => {
    const listener = kind === 'tcp' || kind === 'ws' ? { kind, ...loopback } : { kind, ...loopback, tls };
    await using broker = await open({ listeners: [listener], limits: { connectTimeoutMs: 3_600_000 } });
    const socket = await dial(broker.addresses[0]?.port ?? 0);
    const closed = new Promise((resolve) => socket.on('close', resolve));
    socket.end();
    await closed;
  });

  // [attack 55]
  it('share one limit across listeners; an excess socket is closed immediately, counted and logged', async () => {
    const lines: object[] = [];
    const silent = () => {};
    const warn = (fields: object) => lines.push(fields);
    const logger = { trace: silent, debug: silent, info: silent, warn, error: silent, child: () => logger };
    await using broker = await open({
      logger: logger as never, // only the Logger methods that are called
      limits: { connectionsMax: 1 },
      listeners: [
        { kind: 'tls', ...loopback, tls },
        { kind: 'ws', ...loopback },
        { kind: 'wss', ...loopback, tls },
        { kind: 'tcp', ...loopback, proxyProtocol: ['127.0.0.1'] },
        { kind: 'tcp', ...loopback },
      ],
    });
    const ports = broker.addresses.map(({ port }) => port);
    const silentOnes = await Promise.all(Array.from({ length: 66 }, (_, index) => dial(ports[index % 4] ?? 0)));
    await Promise.race(silentOnes.map((socket) => new Promise((resolve) => socket.on('end', resolve))));
    expect(silentOnes.filter(({ readableEnded }) => readableEnded)).toHaveLength(1);
    for (const port of ports) await gone(await dial(port));
    expect(broker.limits.countOf('connections')).toBe(1 + ports.length);
    expect(lines).toEqual([expect.objectContaining({ limit: 'connections', address: '127.0.0.1', times: 1 })]);

    silentOnes.find(({ readableEnded }) => !readableEnded)?.destroy();
    // A new socket is refused until the broker has seen the other one close.
    await until(() => broker.connectionCount > 0, { step: () => dial(ports.at(-1) ?? 0) });
  });

  // [attack 29]
  it.each([
    ['tls', ''],
    ['ws', ''],
    ['ws', 'GET /mqtt HTTP/1.1\r\nHost: '],
    ['wss', ''],
  ] as const)('are closed after the connect timeout on %s, having sent %j', async (kind, bytes) => {
    await using broker = await open({ listeners: [{ kind, ...loopback, tls }], limits: { connectTimeoutMs: 200 } });
    const socket = await dial(broker.addresses[0]?.port ?? 0, bytes);
    await until(() => socket.readableEnded, { intervalMs: 20 }); // Node's own timeouts are 60 s and 120 s
  });

  it('do not block shutdown', async () => {
    const limits = { connectTimeoutMs: 600_000 };
    const broker = await open({ listeners: [{ kind: 'tls', ...loopback, tls }], limits });
    await dial(broker.addresses[0]?.port ?? 0);
    expect(await waitAtMost(systemClock, 30_000, broker.close())).toBe('done');
  });

  it('are closed when their request is rejected, even if the client keeps its side open', async () => {
    await using broker = await open({ listeners: [{ kind: 'ws', ...loopback }] });
    const socket = await dial(broker.addresses[0]?.port ?? 0, request('/other'));
    const [answer] = await new Promise<string>((resolve) => socket.on('data', (data) => resolve(String(data)))).then(
      (text) => text.split('\r\n'),
    );
    expect(answer).toBe('HTTP/1.1 404 Not Found');
    await gone(socket);
  });
});
