// A listener whose broker has no capacity for further logins, with real sockets.

import { EventEmitter, once } from 'node:events';
import { connect } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { CREDITS_MAX, GRANT_CREDITS, LoginAllowance } from '../../src/limits/login-pacer.js';
import { OpenSocketLimiter } from '../../src/limits/open-socket-limiter.js';
import { RECOVERY_MS, SHARED_GRACE_MS } from '../../src/network/transport/accept-throttle.js';
import { resolveListener } from '../../src/network/transport/listener-options.js';
import { openListener } from '../../src/network/transport/open-listener.js';

const PROXY = 'PROXY TCP4 203.0.113.1 192.0.2.9 40000 1883\r\n';
const connectOf = (name: string) => `\x10\x01${name}`;
const PUBLISH = '\x30\x01x';
const itOnLinux = process.platform === 'linux' ? it : it.skip;

async function overloaded(
  options: { kind: 'tcp' | 'ws'; proxyProtocol?: readonly string[] },
  { reusePort = false } = {},
) {
  const clock = new ManualClock();
  const grants: (() => void)[] = [];
  const allowance = new LoginAllowance((grant) => grants.push(grant));
  for (let i = 0; i < CREDITS_MAX; i++) allowance.take();
  const sockets = new OpenSocketLimiter(100, () => {});
  const events = new EventEmitter();
  const received: string[] = [];
  const refusals: string[] = [];
  const throttling: string[] = [];
  const listener = await openListener(resolveListener({ host: '127.0.0.1', port: 0, ...options }, 'listener'), {
    clock,
    logger: nullLogger,
    connectTimeoutMs: 10_000,
    packetBytes: { afterConnect: 100, beforeConnect: 100 },
    sockets,
    allowance,
    reusePort,
    onThrottle: (event) => throttling.push(event),
    refusals: { log: (_, why) => void refusals.push(String(why)) },
    limitReporter: { report: () => {} },
    accept: (transport) =>
      transport.open({
        onBytes: (bytes) => void events.emit(`received ${received.push(String(bytes))}`),
        onDrain: () => {},
        onEnd: () => transport.destroy(),
        onClose: () => {},
      }),
  });
  return {
    clock,
    sockets,
    refusals,
    throttling,
    listener,
    grant: () => grants.shift()?.(),
    received: (count: number) => once(events, `received ${count}`).then(() => received),
    /** Resolves when the listener has read the bytes. */
    async arrive(bytes: string) {
      const socket = connect(listener.port, '127.0.0.1').on('error', () => {});
      const closed = new Promise((resolve) => socket.once('close', resolve));
      await new Promise((resolve) => socket.write((options.proxyProtocol ? PROXY : '') + bytes, resolve));
      for (let turn = 0; turn < 4; turn++) await nextTurn();
      return Object.assign(socket.resume(), { whenClosed: closed });
    },
    [Symbol.asyncDispose]: async () => {
      sockets.close();
      await listener.close();
    },
  };
}

describe.each([
  ['plain TCP', { kind: 'tcp' }],
  ['TCP behind a proxy', { kind: 'tcp', proxyProtocol: ['127.0.0.1'] }],
] as const)('Under overload, %s', (_, options) => {
  it('serves recent clients in order, then the others newest first, and none that gave up', async () => {
    await using server = await overloaded(options);
    for (const name of 'ab') await server.arrive(connectOf(name));
    server.clock.advance(1000);
    await server.arrive('');
    await server.arrive(connectOf('c'));
    await (await server.arrive(`${connectOf('x')}\xe0\x00`)).end().whenClosed;
    await server.arrive(connectOf('d'));
    expect(server.sockets.size).toBe(5);
    const received = server.received(4);
    server.grant();
    expect(await received).toEqual([...'cdba'].map(connectOf));
  });

  itOnLinux('pauses a shared port while a socket waits, once clients keep giving up', async () => {
    await using server = await overloaded(options, { reusePort: true });
    await (await server.arrive(connectOf('x'))).end().whenClosed;
    server.clock.advance(SHARED_GRACE_MS);
    const impatient = await server.arrive(connectOf('x'));
    server.clock.advance(1000);
    await impatient.end().whenClosed;
    await server.arrive('');
    for (const name of 'abc') await server.arrive(connectOf(name));
    expect(server.sockets.size).toBe(2); // the idle one and the first
    const received = server.received(3);
    server.grant();
    expect(await received).toEqual([...'abc'].map(connectOf));
  });

  itOnLinux.each([true, false])('throttles again later, and pauses only a shared port (%s)', async (reusePort) => {
    await using server = await overloaded(options, { reusePort });
    await (await server.arrive(connectOf('x'))).end().whenClosed;
    server.clock.advance(SHARED_GRACE_MS);
    for (let overload = 0; overload < 2; overload++) {
      server.clock.advance(RECOVERY_MS); // ends the first throttling
      const impatient = await server.arrive(connectOf('x'));
      server.clock.advance(1000);
      await impatient.end().whenClosed;
    }
    for (const name of 'abc') await server.arrive(connectOf(name));
    expect(server.sockets.size).toBe(reusePort ? 1 : 3);
    expect(server.throttling).toEqual(['began', 'ended', 'began']);
  });

  it('spends no credit on silent sockets', async () => {
    await using server = await overloaded(options);
    await server.arrive('');
    server.grant();
    for (let i = 0; i < GRANT_CREDITS; i++) await server.arrive('');
    const received = server.received(1);
    await server.arrive(connectOf('a'));
    expect(await received).toEqual([connectOf('a')]);
  });

  it('keeps the message of a client that closes without waiting for CONNACK', async () => {
    await using server = await overloaded(options);
    (await server.arrive(connectOf('a') + PUBLISH)).end();
    await server.arrive('');
    const received = server.received(1);
    server.grant();
    expect(await received).toEqual([connectOf('a') + PUBLISH]);
  });

  it('closes an idle socket at the connect timeout, and a waiting one later, without a response', async () => {
    await using server = await overloaded(options);
    const idle = await server.arrive('');
    const waiting = await server.arrive(connectOf('a'));
    server.clock.advance(10_000);
    await idle.whenClosed;
    expect(server.refusals).toEqual([expect.stringContaining('its CONNECT was not complete in time')]);
    server.clock.advance(51_000);
    await waiting.whenClosed;
    expect([server.refusals[1], waiting.bytesRead]).toEqual([expect.stringContaining('too many logins are queued'), 0]);
  });

  it('closes the waiting sockets with its listener', async () => {
    await using server = await overloaded(options);
    const waiting = await server.arrive(connectOf('a'));
    await Promise.all([server.listener.close(), waiting.whenClosed]);
    expect([server.sockets.size, server.clock.pendingTimers]).toEqual([0, 0]);
  });
});

it('Under overload, a WebSocket request is answered at its turn', async () => {
  await using server = await overloaded({ kind: 'ws' });
  const socket = await server.arrive(
    'GET /mqtt HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
      'Sec-WebSocket-Protocol: mqtt\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n',
  );
  expect(socket.bytesRead).toBe(0);
  server.grant();
  expect(String(await once(socket, 'data'))).toMatch(/^HTTP\/1.1 101/);
});
