// The direct transport and its fallback must behave alike. CI runs this file on every supported version of Node.

import { randomBytes } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, describe, expect, it } from '@jest/globals';
import { OpenSocketLimiter } from '../../limits/open-socket-limiter.js';
import { acceptDirectly } from './libuv-tcp-transport.js';
import { listeningSocketOf } from './listening-socket.js';
import { peerOfSocket } from './socket-acceptor.js';
import { StreamTransport } from './stream-transport.js';
import { boundPort } from './tcp-listener.js';
import type { ClientTransport } from './transport.js';

const cleanups: (() => unknown)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

async function listen(path: 'direct' | 'stream', socketsMax = 10) {
  const accepted = new EventEmitter();
  const accept = (transport: ClientTransport) => accepted.emit('transport', transport);
  const server = createServer((socket) => accept(new StreamTransport(socket, 'tcp', peerOfSocket(socket))));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(() => server.close());
  const sockets = new OpenSocketLimiter(socketsMax, () => {});
  expect(acceptDirectly(server, { sockets, accept, isProxy: () => path === 'stream' })).toBe(true);
  const dial = () => {
    const client = connect({ port: boundPort(server, 0), host: '127.0.0.1', allowHalfOpen: true, noDelay: true });
    cleanups.push(() => client.destroy());
    return client.on('error', () => {});
  };
  const open = async () => {
    const client = dial();
    const [[transport]] = await Promise.all([once(accepted, 'transport'), once(client, 'connect')]);
    expect(transport instanceof StreamTransport).toBe(path === 'stream');
    return { client, ...observe(transport) };
  };
  return { server, dial, open };
}

function observe(transport: ClientTransport) {
  const [events, chunks, log] = [new EventEmitter(), [] as Buffer[], [] as string[]];
  const report = (event: string, cause?: string) => {
    log.push(event);
    events.emit(event, cause);
  };
  transport.open({
    onBytes: (chunk) => events.emit('bytes', chunks.push(chunk)),
    onDrain: () => report('drain'),
    onEnd: () => report('end'),
    onClose: (cause) => report('close', cause),
  });
  cleanups.push(() => transport.destroy());
  return { transport, events, log, received: () => Buffer.concat(chunks) };
}

async function readToEnd(client: Socket): Promise<Buffer> {
  const chunks: Buffer[] = [];
  await once(
    client.on('data', (chunk: Buffer) => chunks.push(chunk)),
    'end',
  );
  return Buffer.concat(chunks);
}

/** Writes more than the kernel accepts, so that the transport has to queue the rest. */
function overfill(transport: ClientTransport): Buffer {
  const written: Buffer[] = [];
  const next = (bytes: number) => written[written.push(randomBytes(bytes)) - 1] as Buffer;
  while (transport.pendingBytes === 0) transport.write(next(100_003));
  transport.write(next(7));
  transport.writeAll([next(300_000), next(1)]);
  return Buffer.concat(written);
}

(process.platform === 'linux' ? describe : describe.skip).each(['direct', 'stream'] as const)('%s', (path) => {
  it('reports the address of the peer', async () => {
    const { client, transport } = await (await listen(path)).open();
    expect(transport.peer).toEqual({ address: '127.0.0.1', port: client.localPort, scope: 'loopback' });
  });

  it('starts the keepalive timer of the kernel when asked to probe', async () => {
    const { client, transport } = await (await listen(path)).open();
    const hex = (port = 0) => `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`;
    const timer = new RegExp(`${hex(client.remotePort)} ${hex(client.localPort)} 01 \\S+ 02:(\\w+)`);
    const secondsLeft = () => Number.parseInt(timer.exec(readFileSync('/proc/net/tcp', 'utf8'))?.[1] ?? '0', 16) / 100;
    transport.admitted?.({ keepAliveSeconds: 60, probeSeconds: 0 });
    expect(secondsLeft()).toBe(0);
    transport.admitted?.({ keepAliveSeconds: 0, probeSeconds: 3600 });
    expect(secondsLeft()).toBeCloseTo(3600, -2);
  });

  it('never overwrites the bytes of one client with those of another', async () => {
    const { open } = await listen(path);
    const all = [await open(), await open()].map((one) => ({ ...one, bytes: randomBytes(300_000) }));
    for (const { client, bytes } of all) client.end(bytes);
    await Promise.all(all.map(({ events }) => once(events, 'end')));
    for (const { received, bytes } of all) expect(received().equals(bytes)).toBe(true);
  });

  it('completes partial writes in order, and reports the drain', async () => {
    const { client, transport, events } = await (await listen(path)).open();
    const written = overfill(transport);
    expect(transport.pendingBytes).toBeGreaterThan(300_008);
    expect(transport.unsentBytes).toBeGreaterThan(300_008);
    const read = readToEnd(client);
    await once(events, 'drain');
    expect([transport.pendingBytes, transport.unsentBytes]).toEqual([0, 0]);
    transport.end();
    expect((await read).equals(written)).toBe(true);
  });

  it.each(['end', 'leave'] as const)('%s() sends what is pending first', async (method) => {
    const { client, transport, events } = await (await listen(path)).open();
    const written = overfill(transport);
    transport[method]?.();
    expect((await readToEnd(client)).equals(written)).toBe(true);
    client.end();
    await once(events, 'close');
  });

  it('closes with the cause, and without a drain, when a pending write fails', async () => {
    const { client, transport, events, log } = await (await listen(path)).open();
    overfill(transport);
    client.resetAndDestroy();
    expect(await once(events, 'close')).toEqual([expect.stringMatching(/^(read|write) (ECONNRESET|EPIPE)$/)]);
    transport.write(Buffer.from('too late'));
    expect(log.filter((event) => event !== 'end')).toEqual(['close']);
  });

  it('delivers nothing while paused, and everything in order after resume()', async () => {
    const { open } = await listen(path);
    const [{ client, transport, events, received, log }, other] = [await open(), await open()];
    const bytes = randomBytes(1_000_000);
    transport.pause();
    client.end(bytes);
    for (let iteration = 0; iteration < 3; iteration++) {
      other.client.write('.');
      await once(other.events, 'bytes');
    }
    transport.resume();
    expect([received().length, log]).toEqual([0, []]);
    await once(events, 'end');
    expect(received().equals(bytes)).toBe(true);
  });

  it('notices the end of the input while paused, and can still respond', async () => {
    const { client, transport, events } = await (await listen(path)).open();
    transport.pause();
    client.end();
    await once(events, 'end');
    transport.write(Buffer.from('response'));
    transport.end();
    const [response] = await Promise.all([readToEnd(client), once(events, 'close')]);
    expect(String(response)).toBe('response');
  });

  it('delivers what was read while paused before it reports the close', async () => {
    const { open } = await listen(path);
    const [{ client, transport, events, received }, other] = [await open(), await open()];
    transport.pause();
    client.write('DISCONNECT');
    for (let iteration = 0; iteration < 3; iteration++) {
      other.client.write('.');
      await once(other.events, 'bytes');
    }
    transport.destroy();
    await once(events, 'close');
    expect(String(received())).toBe('DISCONNECT');
  });

  it('keeps the server from closing until the connection has closed', async () => {
    const { server, open } = await listen(path);
    const { transport } = await open();
    server.close();
    expect(await new Promise((resolve) => server.getConnections((_, count) => resolve(count)))).toBe(1);
    transport.destroy();
    await once(server, 'close');
  });
});

(process.platform === 'linux' ? it : it.skip)('closes connections beyond the limit until one has closed', async () => {
  const { dial, open } = await listen('direct', 1);
  const first = await open();
  expect(await readToEnd(dial())).toHaveLength(0);
  first.transport.destroy();
  await once(first.events, 'close');
  expect((await open()).log).toEqual([]);
});

(process.platform === 'linux' ? it : it.skip)(
  'a paused listening socket leaves connections to the kernel',
  async () => {
    const { server, open } = await listen('direct');
    const connections = () => new Promise((resolve) => server.getConnections((_, count) => resolve(count)));
    const listening = listeningSocketOf(server, { isPortShared: true });
    listening?.setBacklog(8);
    listening?.pause();
    const opened = open();
    for (let turn = 0; turn < 4; turn++) await nextTurn();
    expect(await connections()).toBe(0);
    listening?.resume();
    await opened;
    expect(await connections()).toBe(1);
  },
);

it('Deno uses the fallback', async () => {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  Reflect.set(process.versions, 'deno', '2.8.0');
  cleanups.push(
    () => server.close(),
    () => Reflect.deleteProperty(process.versions, 'deno'),
  );
  const sockets = new OpenSocketLimiter(1, () => {});
  expect(acceptDirectly(server, { sockets, accept: () => {}, isProxy: () => false })).toBe(false);
});
