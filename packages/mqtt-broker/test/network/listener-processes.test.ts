// Both ends of a listener process, run in this process, with real sockets.

import { EventEmitter, once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { CREDITS_MAX, GRANT_CREDITS } from '../../src/limits/login-pacer.js';
import { OpenSocketLimiter } from '../../src/limits/open-socket-limiter.js';
import { ALIVE_EVERY_MS, FRAMES_VERSION } from '../../src/network/processes/control-messages.js';
import { IpcChannel } from '../../src/network/processes/ipc-channel.js';
import { FrameKind } from '../../src/network/processes/ipc-frames.js';
import { ListenerProcess } from '../../src/network/processes/listener-process.js';
import { ListenerProcesses } from '../../src/network/processes/listener-processes.js';
import { ProcessHandle } from '../../src/network/processes/process-handle.js';
import { ABANDONED_MAX, SHARED_GRACE_MS } from '../../src/network/transport/accept-throttle.js';
import { type ListenerOptions, resolveListener } from '../../src/network/transport/listener-options.js';
import type { ClientTransport } from '../../src/network/transport/transport.js';
import { duplexPair } from '../support/duplex-pair.js';
import { toFiles } from '../support/test-certificates.js';
import { authority, certificate, list } from '../support/test-hierarchy.js';

class ImmediateClock extends ManualClock {
  override setImmediate(fire: () => void): void {
    setImmediate(fire);
  }
}

/** Starts a server with one listener process, which listens on a port. */
async function listening(options: ListenerOptions = { kind: 'tcp', port: 0 }) {
  const clock = new ImmediateClock({ wallTimeMs: Date.now() });
  const events = new EventEmitter();
  const grants: (() => void)[] = [];
  let kill = () => {};
  const start = () => {
    const [stream, server] = duplexPair();
    new ListenerProcess({ server, clock, cpuSeconds: () => 0 });
    kill = () => void server.destroy();
    return { stream, pid: 1, ended: once(server, 'close').then(() => 'killed'), kill };
  };
  const logger = { ...nullLogger, info: () => void events.emit('replaced') };
  const processes = new ListenerProcesses({ count: 1, socketsMax: 99, here: 'serves only', start, clock, logger });
  const listener = await processes.open(resolveListener(options, 'listener'), {
    clock,
    logger,
    connectTimeoutMs: 60_000,
    packetBytes: { afterConnect: 100, beforeConnect: 100 },
    sockets: new OpenSocketLimiter(99, () => {}),
    requestCredits: (grant) => void grants.push(grant),
    onThrottle: (event) => void events.emit('throttle', event),
    refusals: { log: () => {} },
    limitReporter: { report: () => {} },
    accept: (transport) => void events.emit('accepted', transport),
  });
  const client = async () => {
    const socket = connect(listener.port, '127.0.0.1').on('error', () => {});
    const closed = new Promise((resolve) => socket.once('close', resolve));
    const [[transport]] = await Promise.all([once(events, 'accepted'), once(socket, 'connect')]);
    const heard: string[] = [];
    const accepted: ClientTransport = transport;
    accepted.open({
      onBytes: (bytes) => void heard.push(`${bytes}`),
      onDrain: () => {},
      onEnd: () => {},
      onClose: (why) => void heard.push(why),
    });
    return { socket, closed, transport: accepted, heard };
  };
  return {
    clock,
    events,
    listener,
    processes,
    client,
    grants,
    kill: () => kill(),
    [Symbol.asyncDispose]: () => processes.close(),
  };
}

// Listener processes share their port, which only Linux supports.
(process.platform === 'linux' ? describe : describe.skip)('A listener process', () => {
  it('reports its throttling, which ends with its exit', async () => {
    await using server = await listening();
    for (let i = 0; i < CREDITS_MAX; i++) await server.client();
    const began = once(server.events, 'throttle');
    const giveUp = () => once(connect(server.listener.port, '127.0.0.1').end('gone'), 'close');
    await Promise.all(Array.from({ length: ABANDONED_MAX }, giveUp));
    for (let passedMs = 0; passedMs < SHARED_GRACE_MS; passedMs += ALIVE_EVERY_MS) {
      server.clock.advance(ALIVE_EVERY_MS);
      await giveUp();
    }
    expect(await began).toEqual(['began']);
    const ended = once(server.events, 'throttle');
    server.kill();
    expect(await ended).toEqual(['ended']);
  });

  it('delivers to each client what the server wrote for it in one iteration', async () => {
    await using server = await listening();
    const clients = [await server.client(), await server.client()];
    for (const [at, { transport }] of clients.entries()) transport.write(Buffer.from(`for ${at}`));
    const received = await Promise.all(clients.map(({ socket }) => once(socket, 'data')));
    expect(received.map(String)).toEqual(['for 0', 'for 1']);
  });

  it('tells the server of no further client until it grants credits', async () => {
    await using server = await listening();
    for (let i = 0; i < CREDITS_MAX; i++) await server.client();
    const socket = connect(server.listener.port, '127.0.0.1').on('error', () => {});
    await new Promise((resolve) => socket.write('x', resolve));
    for (let turn = 0; turn < 10; turn++) await nextTurn();
    expect([server.processes.stats[0]?.clients, server.grants.length]).toEqual([
      CREDITS_MAX,
      CREDITS_MAX / GRANT_CREDITS,
    ]);
    server.grants.shift()?.();
    await once(server.events, 'accepted');
  });

  it('confirms that it has relayed what a client has sent, so that a keep alive cannot run out on the way', async () => {
    await using server = await listening();
    const { socket, transport, heard } = await server.client();
    socket.write('ping');
    await new Promise<void>((resolve) => transport.onceRead?.(resolve));
    expect(heard).toEqual(['ping']);
  });

  it('leaves it to the main process to report TLS files that fail to load', async () => {
    const { pskFile } = await toFiles({ pskFile: 'pump:00' });
    await using server = await listening({ kind: 'tls', port: 0, tls: { certificates: [], pskFile } });
    await writeFile(pskFile, 'pump');
    await server.listener.renew?.();
    expect(server.listener.files?.failure).toContain(`${pskFile}:1`);
  });

  it('is not killed while it sends heartbeats', async () => {
    await using server = await listening();
    for (let reports = 0; reports < 20; reports++) {
      server.clock.advance(ALIVE_EVERY_MS);
      await nextTurn();
    }
    expect(server.processes.stats).toMatchObject([{ restarts: 0, lastEnd: undefined }]);
  });

  it('that exits closes its connections at both ends, and its replacement accepts clients', async () => {
    await using server = await listening();
    const { closed, heard } = await server.client();
    server.kill();
    await closed;
    expect(heard).toEqual([expect.stringContaining('listener process of this connection has exited')]);
    const replaced = once(server.events, 'replaced');
    server.clock.advance(ALIVE_EVERY_MS);
    await replaced;
    await server.client();
    expect(server.processes.stats).toMatchObject([{ restarts: 1, clients: 1 }]);
  });
});

it('A listener process of another version is killed', async () => {
  const [stream, server] = duplexPair();
  const ended = once(server, 'close').then(() => 'killed');
  const start = () => ({ stream, pid: 1, ended, kill: () => void server.destroy() });
  const running = new ProcessHandle({ start, clock: new ManualClock(), reports: nullLogger, socketsMax: 1 });
  const receiver = { onBytes: () => {}, onBody: () => {}, onValue: () => {} };
  const link = new IpcChannel(server, { later: queueMicrotask, onClose: () => {}, receiver });
  link.sendBody(FrameKind.control, 0, JSON.stringify({ what: 'alive', cpuSeconds: 0, frames: FRAMES_VERSION + 1 }));
  expect(await running.ended).toContain('restart the server');
});

it('The server reports a lockout that a listener process sees', async () => {
  const root = await authority('root', { signsLists: false });
  const { pem, key } = await certificate('device', { by: root });
  const { ca, crl, ...pair } = await toFiles({ cert: pem, key, ca: root.pem, crl: (await list(root)).pem });
  const tls = { certificates: [pair], ca, crl, clientCertificate: 'required' } as const;
  await using rig = await listening({ kind: 'tls', port: 0, tls });
  const { port, files } = rig.listener;
  expect(files?.problem).toBeUndefined();
  connectTls({ host: '127.0.0.1', port, cert: pem, key, rejectUnauthorized: false })
    .on('error', () => {})
    .resume();
  await until(() => files?.problem !== undefined);
  expect(files?.problem).toMatch('cRLSign');
});
