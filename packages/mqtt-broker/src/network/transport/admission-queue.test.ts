import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { LoginBackpressure } from '../../limits/login-backpressure.js';
import { CREDITS_MAX, LoginAllowance } from '../../limits/login-pacer.js';
import {
  ABANDONED_MAX,
  AcceptThrottle,
  BACKLOG,
  RECOVERY_MS,
  SHARED_GRACE_MS,
  SHARED_PERIOD_MS,
  THROTTLED_BACKLOG,
} from './accept-throttle.js';
import { AdmissionQueue } from './admission-queue.js';
import { type HoldSocketDeps, holdSocket } from './hold-socket.js';

function setUp(logins: 'congested' | 'clear' | 'no credits', { isPortShared = false } = {}) {
  const [clock, backpressure] = [new ManualClock(), new LoginBackpressure()];
  const [started, refusals]: [string[], string[]] = [[], []];
  if (logins === 'congested') backpressure.report(clock, { isCongested: true });
  const grants: (() => void)[] = [];
  const allowance = logins === 'no credits' ? new LoginAllowance((grant) => grants.push(grant)) : undefined;
  for (let i = 0; i < CREDITS_MAX; i++) allowance?.take();
  const events: string[] = [];
  const listening = { isPaused: false, backlog: BACKLOG };
  const throttle = new AcceptThrottle(
    clock,
    () => ({
      pause: () => Object.assign(listening, { isPaused: true }),
      resume: () => Object.assign(listening, { isPaused: false }),
      setBacklog: (backlog) => Object.assign(listening, { backlog }),
    }),
    { isPortShared, onThrottle: (event) => events.push(event) },
  );
  const queue = new AdmissionQueue({
    throttle,
    clock,
    backpressure,
    allowance,
    timeoutMs: 100,
    yieldAfterMs: 70,
    acceptingMsMax: 5,
    awaited: 'its TLS handshake',
  });
  const arrive = (hello?: string, protocol: HoldSocketDeps<unknown>['protocol'] = 'mqtt') => {
    const socket = new PassThrough();
    holdSocket(socket, {
      queue,
      protocol,
      start: () => started.push(String(socket.read())),
      onRefused: (_, why) => refusals.push(why),
    });
    if (hello !== undefined) socket.write(hello);
    return socket;
  };
  const clear = () => backpressure.report(clock, { isCongested: false });
  const grant = () => grants.shift()?.();
  return { backpressure, events, grant, clock, queue, throttle, listening, started, refusals, arrive, clear };
}

async function settle() {
  for (let turn = 0; turn < 5; turn++) await nextTurn();
}

it('starts a handshake only after its first bytes, and leaves them in the socket', async () => {
  const { arrive, started, clock } = setUp('clear');
  const socket = arrive();
  await settle();
  expect(started).toEqual([]);
  socket.write('hello');
  await settle();
  expect(started).toEqual(['hello']);
  expect(clock.pendingTimers).toBe(0);
});

it('accepts a storm faster than it starts handshakes, so that it can drop the clients that have left', async () => {
  const { arrive, started, clock } = setUp('clear');
  const accept = async (sockets: number) => {
    const accepted = [];
    for (let i = 0; i < sockets; i++) {
      accepted.push(arrive('hello'));
      await nextTurn();
    }
    return accepted;
  };
  const [gone] = await accept(10);
  expect(started).toEqual([]);
  gone?.end();
  clock.advance(5);
  await accept(3);
  expect(started).toHaveLength(8);
  await settle();
  expect(started).toHaveLength(12);
});

it('closes a silent socket at the timeout, and does not report a health check', async () => {
  const { arrive, refusals, clock } = setUp('clear');
  const silent = arrive();
  arrive().end();
  await settle();
  await clock.advance(100);
  expect(silent.destroyed).toBe(true);
  expect(refusals).toEqual([expect.stringContaining('its TLS handshake')]);
});

it('holds handshakes under backpressure, skips clients that gave up, and serves the long-waiting ones last', async () => {
  const { arrive, started, clock, clear } = setUp('congested');
  arrive('old');
  await settle();
  await clock.advance(80);
  const [split, gone] = [arrive('fir'), arrive('gone'), arrive('second')];
  await settle();
  split.write('st');
  gone.end();
  await settle();
  expect(started).toEqual([]);
  clear();
  await settle();
  expect(started).toEqual(['first', 'second', 'old']);
});

it('starts a few handshakes under lasting backpressure, and bounds the wait of the others', async () => {
  const { arrive, started, refusals, clock } = setUp('congested');
  for (let i = 0; i < 20; i++) arrive('hello');
  await settle();
  await clock.advance(250);
  await settle();
  expect(started).toHaveLength(8);
  for (let i = 0; i < 2000; i++) arrive('hello');
  await settle();
  await clock.advance(61_000);
  await settle();
  expect(refusals[0]).toMatch(/too many logins are queued/);
  expect(started.length + refusals.length).toBe(2020);
});

const PORTS = [{ isPortShared: false }, { isPortShared: true }];

it.each(PORTS)('throttles from when a client gives up after it has yielded, until none waits: %j', async (port) => {
  const { arrive, listening, clock, grant, events } = setUp('no credits', port);
  arrive('early').end();
  await settle();
  await clock.advance(SHARED_GRACE_MS);
  const idle = arrive();
  const late = arrive('late');
  await settle();
  await clock.advance(80);
  idle.end();
  arrive('recent');
  await settle();
  expect(listening).toEqual({ isPaused: false, backlog: BACKLOG });
  late.end();
  await settle();
  expect(listening).toEqual({ isPaused: port.isPortShared, backlog: THROTTLED_BACKLOG });
  await clock.advance(RECOVERY_MS - 1);
  arrive('prolongs the throttling');
  await settle();
  grant();
  await settle();
  await clock.advance(RECOVERY_MS - 1);
  arrive('served without a wait');
  await settle();
  expect(listening).toEqual({ isPaused: false, backlog: THROTTLED_BACKLOG });
  await clock.advance(1);
  expect(listening).toEqual({ isPaused: false, backlog: BACKLOG });
  expect([events, clock.pendingTimers]).toEqual([['began', 'ended'], 0]);
});

it('does not throttle a shared port for the first clients that give up in each storm', () => {
  const { throttle, clock, events } = setUp('no credits', { isPortShared: true });
  for (let storm = 0; storm < 2; storm++) {
    for (let i = 0; i < ABANDONED_MAX; i++) throttle.onAbandoned({ hasYielded: true });
    clock.advance(SHARED_GRACE_MS - 1);
    throttle.onAbandoned({ hasYielded: true });
    expect(events).toEqual([]);
    clock.advance(1);
    throttle.onAbandoned({ hasYielded: false });
    clock.advance(SHARED_PERIOD_MS);
    expect(events.splice(0)).toEqual(['began', 'ended']);
  }
});

it.each(PORTS)('does not throttle for clients that give up while passwords are queued: %j', async (port) => {
  const { arrive, clock, events } = setUp('congested', port);
  const sockets = Array.from({ length: 2 * ABANDONED_MAX }, () => arrive('hello'));
  await settle();
  for (const socket of sockets.splice(ABANDONED_MAX)) socket.end();
  await settle();
  clock.advance(SHARED_GRACE_MS);
  for (const socket of sockets) socket.end();
  await settle();
  expect(events).toEqual([]);
});

it.each(PORTS)('ends a throttling although sockets wait for passwords: %j', async (port) => {
  const { arrive, clock, throttle, backpressure, listening, events } = setUp('no credits', port);
  throttle.onOverload();
  arrive('hello');
  await settle();
  backpressure.report(clock, { isCongested: true });
  for (let half = 0; half < 2; half++) {
    arrive('hello');
    await settle();
    expect(listening.isPaused).toBe(false);
    await clock.advance(RECOVERY_MS / 2);
  }
  expect(events).toEqual(['began', 'ended']);
});

it('throttles while passwords are queued if it cannot even keep up with accepting', async () => {
  const { arrive, listening } = setUp('congested');
  for (let i = 0; i < THROTTLED_BACKLOG + ABANDONED_MAX; i++) {
    arrive('gone').end();
    await nextTurn();
  }
  expect(listening).toEqual({ isPaused: false, backlog: THROTTLED_BACKLOG });
});

it('reports once that it cannot throttle', () => {
  const events: string[] = [];
  const throttle = new AcceptThrottle(new ManualClock(), () => undefined, {
    onThrottle: (event) => events.push(event),
  });
  throttle.onOverload();
  throttle.onOverload();
  throttle.stop();
  expect(events).toEqual(['unsupported']);
});

it('throttles accept() while many clients have given up in the kernel, but not for health checks', async () => {
  const { arrive, listening, clock } = setUp('no credits');
  const abandon = async (sockets: number, hello?: string) => {
    for (let i = 0; i < sockets; i++) arrive(hello).end();
    await settle();
  };
  await abandon(ABANDONED_MAX - 1, 'hello');
  await clock.advance(RECOVERY_MS);
  await abandon(ABANDONED_MAX - 1, 'hello');
  await abandon(ABANDONED_MAX);
  expect(listening.backlog).toBe(BACKLOG);
  await abandon(1, 'hello');
  expect(listening.backlog).toBe(THROTTLED_BACKLOG);
  await clock.advance(RECOVERY_MS);
  expect(listening).toEqual({ isPaused: false, backlog: BACKLOG });
});

it('starts no socket that arrives closed while the listener is behind, and throttles accept()', async () => {
  const { arrive, queue, started, listening, clock } = setUp('clear');
  for (let i = 0; i < THROTTLED_BACKLOG; i++) {
    expect(queue.admitsAtOnce()).toBe(true);
    await nextTurn();
  }
  expect(queue.admitsAtOnce()).toBe(false);
  for (let i = 0; i < ABANDONED_MAX; i++) {
    const socket = arrive('gone');
    await new Promise(process.nextTick);
    clock.advance(5); // each iteration is slow enough to start a batch
    await nextTurn();
    socket.end();
  }
  arrive('waiting');
  await settle();
  expect([started, listening.backlog]).toEqual([['waiting'], THROTTLED_BACKLOG]);
  expect(queue.admitsAtOnce()).toBe(true);
});

it('prolongs the throttling while each event-loop iteration accepts a socket, but does not start it', async () => {
  const { arrive, throttle, listening, clock } = setUp('clear');
  const acceptSlowly = async () => {
    for (let i = 0; i < 2 * THROTTLED_BACKLOG; i++) {
      arrive('hello');
      clock.advance(RECOVERY_MS / 20);
      await nextTurn();
    }
    await settle();
  };
  await acceptSlowly();
  expect(listening.backlog).toBe(BACKLOG);
  throttle.onOverload();
  await acceptSlowly();
  expect(listening.backlog).toBe(THROTTLED_BACKLOG);
  clock.advance(RECOVERY_MS);
  expect(listening).toEqual({ isPaused: false, backlog: BACKLOG });
});

/** A CONNECT and a PUBLISH, as far as the queue reads them. */
const withPublish = (payload: string) => `\x10\x01a\x30\x01${payload}`;

it('starts one socket per event-loop iteration if its client has published without waiting for CONNACK', async () => {
  const { arrive, started } = setUp('clear');
  const sent = [withPublish('1'), withPublish('2').replace('\x10', '\x12'), withPublish('3')]; // MQTT 3.1 ignores flags
  for (const bytes of sent) arrive(bytes);
  await new Promise(process.nextTick);
  for (let count = 1; count <= sent.length; count++) {
    await nextTurn();
    expect(started).toEqual(sent.slice(0, count));
  }
});

it.each([
  ['a ClientHello', 'tls', '\x16\x03\x01\x00\x02\x30\x00'],
  ['a ClientHello', 'mqtt', '\x16\x03\x01\x00\x02\x30\x00'],
  ['a WebSocket request', 'http', `GET /${'0'.repeat(200)}`],
  ['a WebSocket request', 'mqtt', `GET /${'0'.repeat(200)}`],
  ['a PROXY header of version 1', 'mqtt', `PROXY UNKNOWN ${'0'.repeat(90)}\r\n`],
  ['a PROXY header of version 2', 'mqtt', `\r\n\r\n\0\r\nQUIT\n\x20\0\0\x01${'0'.repeat(9)}`],
  ['plain MQTT', 'tls', withPublish('1')],
  ['plain MQTT', 'http', withPublish('1')],
] as const)('finds no PUBLISH in %s on a port for %s', async (_, protocol, bytes) => {
  const { arrive, started, clock } = setUp('congested');
  for (let i = 0; i < 8; i++) arrive(bytes, protocol);
  await settle();
  await clock.advance(250);
  await settle();
  expect(started).toHaveLength(8);
});

it('lets no socket pass an earlier one with a PUBLISH, however long that has waited', async () => {
  const { arrive, started, clock, clear } = setUp('congested');
  for (const bytes of [withPublish('1'), 'yields', withPublish('2')]) arrive(bytes);
  await settle();
  await clock.advance(80);
  for (const bytes of ['recent', withPublish('3')]) arrive(bytes);
  await settle();
  clear();
  await settle();
  await settle();
  expect(started).toEqual([withPublish('1'), withPublish('2'), 'recent', withPublish('3'), 'yields']);
});

it('starts a socket that has yielded before newer ones once its PUBLISH arrives', async () => {
  const { arrive, started, clock, clear } = setUp('congested');
  const late = arrive(withPublish('1').slice(0, 3));
  await settle();
  await clock.advance(200);
  for (let i = 0; i < 9; i++) arrive('recent');
  await settle();
  await clock.advance(50);
  await settle();
  expect(started).toEqual(Array(8).fill('recent'));
  late.write(withPublish('1').slice(3));
  arrive(withPublish('2'));
  await settle();
  clear();
  await settle();
  expect(started.slice(8)).toEqual([withPublish('1'), 'recent', withPublish('2')]);
});

it('throttles accept() until the sockets with a PUBLISH have started, if they have waited for long', async () => {
  const { arrive, started, listening, clock, grant } = setUp('no credits', { isPortShared: true });
  for (const payload of '123') arrive(withPublish(payload));
  await settle();
  await clock.advance(250);
  grant();
  expect([started.length, listening]).toEqual([1, { isPaused: true, backlog: THROTTLED_BACKLOG }]);
  await settle();
  await clock.advance(RECOVERY_MS);
  expect([started.length, listening]).toEqual([3, { isPaused: false, backlog: BACKLOG }]);
});
